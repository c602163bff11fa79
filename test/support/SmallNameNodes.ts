/**
 * Gives sealed state files tiny nodes and a slow sweep. A few names then fill a deep tree, and a crash can
 * strike while a file carries an earlier key. No client or member can see the difference.
 *
 * Proof: `Simulation.test.ts` and `PowerLoss.test.ts`, which each require such a crash or such a file.
 */
import { type Options, StateFile } from "../../src/domain/encryption/names/StateFile.ts"

/** Applies to every file that is unlocked from now on. Returns a function that restores the real sizes. */
export function use(sizes: Pick<Options, "nodeBytesMax" | "sweepCount">): () => void {
  const { unlock } = StateFile.prototype
  // A file creates its writer only once it is unlocked.
  StateFile.prototype.unlock = function (this: StateFile, ...parts) {
    const file = this as unknown as { options: Options }
    file.options = { ...file.options, ...sizes }
    unlock.apply(this, parts)
  }
  return () => {
    StateFile.prototype.unlock = unlock
  }
}
