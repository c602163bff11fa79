/**
 * Defines the effect of each request. The key-value machine is built in, and an embedder can supply another
 * state machine.
 */
import * as Context from "effect/Context"
import type { ValueReader, ValueStore } from "../../domain/store/machine/ValueStore.ts"

/**
 * Your code that applies requests and answers queries. Provide it to `Sealog.layer` or `Member.layer`, and
 * call it through `Replica`. `SchemaMachine.make` builds a state machine from schemas.
 *
 * **Invariants**
 * 1. The machine is deterministic: no clock, randomness, I/O or state of its own. Its results and writes must
 *    depend only on the arguments, because each replica applies a request at a different time, and may apply
 *    it again after a crash.
 * 2. To reject a request, return a result that says so. Do not throw.
 * 3. An exception halts the node at that entry (SPEC §11). The node halts again at every start, until you
 *    deploy code that can apply the entry. The error is `ApplyFailed`, which holds the entry's index and has
 *    the exception as its cause. The exceptions `Malformed`, `ValueCorrupted` and `RecordCorrupted` set the
 *    error's `reason` to `malformed`, `valueCorrupted` and `recordCorrupted`, respectively.
 *
 * To avoid a halt, decode only what you encoded yourself. Validate user input before you propose it, or
 * implement `canApply`.
 */
export class StateMachine extends Context.Service<
  StateMachine,
  {
    /**
     * Applies one committed request, synchronously, and returns the result for the caller that proposed the
     * request. All writes of one request share one revision, and are stored atomically.
     */
    readonly apply: (request: Uint8Array, store: ValueStore) => Uint8Array
    /**
     * Optional. Returns whether `apply` can decode this request. The node calls this before proposing, and
     * does not propose the request if `canApply` returns `false`. The answer must depend only on the
     * arguments. `level` is the cluster's level, which matters only to Sealog's own formats.
     */
    readonly canApply?: (request: Uint8Array, level: number) => boolean
    /**
     * Answers a query without changing anything. An exception goes to the caller and does not halt the node.
     * `Malformed` and `ValueCorrupted` become failures. Any other exception becomes a defect.
     */
    readonly read: (query: Uint8Array, store: ValueReader) => Uint8Array
  }
>()("sealog/StateMachine") {}
