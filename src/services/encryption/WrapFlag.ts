/**
 * The in-process switch that decides whether new proposals are sealed (SPEC §13).
 *
 * The flag is set when the node applies the cutover marker. It is also set when the node loads a state or
 * installs a snapshot that dates from after the cutover. The flag is never reset.
 *
 * Proof: `test/layers/node/NodeParts.test.ts`.
 */
import * as Context from "effect/Context"

/** The event that set the flag. */
export type WrapFlagCause = "startUp" | "markerApplied" | "snapshotInstalled" | "cutoverProgram"

/**
 * The switch that decides whether this node encrypts new proposals (SPEC §13). It is never reset.
 *
 * **What a replacement must guarantee**
 * 1. `isSet` returns false until the first `set`, and true immediately afterwards.
 * 2. Both methods are synchronous and never throw.
 *
 * Even if a replacement returns the wrong value, no plaintext reaches the log after the cutover marker. The
 * append guard checks each write against the log itself. After the marker, the guard refuses plaintext
 * writes. Before the marker, it refuses encrypted writes.
 */
export class WrapFlag extends Context.Service<
  WrapFlag,
  {
    /** Returns whether new proposals must be encrypted. */
    readonly isSet: () => boolean
    /** Turns the flag on. Idempotent. The default layer ignores `cause`. */
    readonly set: (cause: WrapFlagCause) => void
  }
>()("sealog/WrapFlag") {}
