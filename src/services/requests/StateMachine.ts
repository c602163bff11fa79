/**
 * What applied requests mean. The KV machine is one; an embedder brings its own.
 *
 * **Invariants** (1) deterministic: no clock, randomness or I/O, and no state of its own: everything
 * follows from the arguments, because every replica runs it, at its own time and again after a crash;
 * (2) refusals are results; (3) a throw stops the node at that entry, and every start after it, until
 * a release that can apply it (SPEC §11). That is `ApplyFailed`, with the index; what was thrown is its
 * cause, unless it is `Malformed` or `ValueCorrupted`, which have reasons of their own. So decode what
 * you have encoded yourself, and refuse what a user may have got wrong before you propose it; or implement
 * `canApply`.
 */
import * as Context from "effect/Context"
import type { ValueReader, ValueStore } from "../../domain/machine/ValueStore.ts"

export class StateMachine extends Context.Service<
  StateMachine,
  {
    /**
     * Applies one committed request and returns its result, which its proposer gets. Synchronous:
     * called per request. All it writes is one revision, and is stored whole or not at all.
     */
    readonly apply: (request: Uint8Array, store: ValueStore) => Uint8Array
    /**
     * Optional: whether `apply` can read this request. The node asks before it proposes one, and proposes
     * nothing if the answer is `false`. It depends on the arguments alone; `level` is the cluster's, which
     * matters only to formats of Sealog itself.
     */
    readonly canApply?: (request: Uint8Array, level: number) => boolean
    /**
     * Answers a query without changing anything. What it throws is its caller's, and not fatal: a failure
     * if it is `Malformed` or `ValueCorrupted`, anything else a defect.
     */
    readonly read: (query: Uint8Array, store: ValueReader) => Uint8Array
  }
>()("sealog/StateMachine") {}
