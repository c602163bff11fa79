/**
 * Slows deletes down while the disk is too full for other writes (SPEC §8).
 *
 * A delete copies the pages that it changes, and LMDB reuses the old pages only after a commit. So many
 * deletes in one commit could use up the remaining space. Proof: `test/layers/store/FullStore.test.ts`.
 */
import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import type { Command } from "../../domain/store/kv/Command.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import * as WriteDeadline from "../base/runtime/WriteDeadline.ts"

/** The most keys that are deleted between two flushes. */
export const keysMax = 1_024

export interface DeletePace {
  /** Runs a write that deletes up to `keyCount` keys. */
  readonly run: <A, E>(keyCount: number, write: Effect.Effect<A, E>) => Effect.Effect<A, E>
  /** Like `run`, for a list of writes. On a full disk, `write` receives the list in parts, in order. */
  readonly runAll: <Write extends { readonly command: Command }, A>(
    writes: ReadonlyArray<Write>,
    write: (part: ReadonlyArray<Write>) => Effect.Effect<ReadonlyArray<A>>
  ) => Effect.Effect<ReadonlyArray<A>>
}

/** Returns how many keys the command can delete, or 0 if it can also store a value or a large result. */
export function keyCountOf(command: Command): number {
  if (command._tag !== "Txn") return Number(command._tag === "Delete")
  const { onFailure, onSuccess } = command
  return onSuccess.every(isDelete) && onFailure.every(isDelete)
    ? Math.max(onSuccess.length, onFailure.length)
    : 0
}

const isDelete = ({ _tag }: { readonly _tag: string }): boolean => _tag === "Delete"

export const make: Effect.Effect<DeletePace, never, FreeSpace | StateStore> = Effect.gen(
  function* () {
    const { isLow } = yield* FreeSpace
    const { flush } = yield* StateStore
    const keys = Semaphore.makeUnsafe(keysMax)
    const turnOf = (keyCount: number) =>
      Effect.acquireRelease(keys.take(keyCount), () => keys.release(keyCount), {
        interruptible: true
      })
    // The engine reports a failed flush.
    const flushed = Effect.ignore(WriteDeadline.limit(flush))
    const run: DeletePace["run"] = (keyCount, write) =>
      keyCount > 0 && isLow()
        ? Effect.scoped(
            Effect.andThen(
              // A write that has waited until its deadline goes on, and fails as not proposed.
              Effect.ignore(WriteDeadline.limit(turnOf(keyCount))),
              Effect.tap(write, flushed)
            )
          )
        : write
    const runAll: DeletePace["runAll"] = (writes, write) => {
      const largest = writes.reduce((count, { command }) => Math.max(count, keyCountOf(command)), 0)
      if (largest === 0 || !isLow()) return write(writes)
      const parts = Arr.chunksOf(writes, Math.floor(keysMax / largest))
      return Effect.map(
        Effect.forEach(parts, (part) => run(largest * part.length, write(part))),
        Arr.flatten
      )
    }
    return { run, runAll }
  }
)
