/**
 * The key-value state machine, which executes KV requests (SPEC §7).
 *
 * The state machine is deterministic and synchronous. It is unaware of encryption, because a
 * {@link ValueStore} supplies plaintext values. A transaction is atomic. Its conditions and `get` operations
 * see the store as it was before the transaction.
 * Proof: `KvMachine.test.ts`, which compares the results with a plain map.
 */
import * as Outcome from "effect/Result"
import type { LeaseId } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import type { KeyRevisions, StoredValue, ValueReader, ValueStore } from "../machine/ValueStore.ts"
import * as Command from "./Command.ts"
import type * as KvResult from "./Result.ts"
import { encode } from "./Result.ts"
import * as Span from "./Span.ts"
import type { AnyOperation, Compare, Operator, Txn } from "./Txn.ts"
import { deadlineOf } from "./Txn.ts"

/** The store of a node. A program's own state machine cannot set deadlines, so `ValueStore` omits that. */
interface Store extends ValueStore {
  readonly putExpiring?: (key: Uint8Array, value: Uint8Array, expiresAt: number) => void
}

/**
 * Applies one request. Throws `Malformed` if this release cannot read the request. The caller must then halt
 * the node.
 */
export function apply(request: Uint8Array, store: Store): Uint8Array {
  const command = Outcome.getOrThrow(Command.decode(request))
  switch (command._tag) {
    case "Put": {
      const { key, lease, value } = command
      const refusal = leaseRefusalOf([command], store)
      return encode(refusal ?? { _tag: "Written", revision: store.put(key, value, lease) })
    }
    case "Delete": {
      const deleted = store.remove(command.key)
      return encode({ _tag: "Deleted", revision: store.revision, deleted })
    }
    case "Txn":
      return encode(
        transact(command, store, {
          refusalOf: (branch) => leaseRefusalOf(branch, store),
          change: (operation) => change(operation, store)
        })
      )
    default:
      return encode(answer(command, store))
  }
}

/**
 * Answers a read-only request. Passing any other request is a bug. The function throws `Malformed` if it
 * cannot decode the request.
 */
export function read(query: Uint8Array, store: ValueReader): Uint8Array {
  const command = Outcome.getOrThrow(Command.decode(query))
  switch (command._tag) {
    case "Get":
    case "Range":
      return encode(answer(command, store))
    default:
      invariant(command._tag === "Txn" && Command.isReadOnly(command), "a query changes nothing")
      return encode(transact(command, store, { refusalOf: () => undefined, change: () => false }))
  }
}

function answer(command: Command.Get | Command.Range, store: ValueReader): KvResult.KvResult {
  if (command._tag === "Get") return get(command.key, store)
  const { continuation, limit, span } = command
  const bounds = Span.boundsOf(span, continuation)
  const page = store.range({ ...bounds, limit, bytesMax: Limits.answerBytesMax })
  return { _tag: "Entries", revision: store.revision, ...page }
}

function get(key: Uint8Array, store: Pick<ValueReader, "get">): KvResult.KeyResult {
  const stored = store.get(key)
  return stored === undefined ? { _tag: "NotFound" } : { _tag: "Found", found: stored }
}

interface Mutations {
  /**
   * Returns a refusal if a `put` in the branch uses a lease that is unknown or full. Called before any write.
   */
  readonly refusalOf: (branch: ReadonlyArray<AnyOperation>) => KvResult.LeaseRefused | undefined
  /** Applies the operation, and returns whether it changed the store. */
  readonly change: (operation: AnyOperation) => boolean
}

/** Checks the leases that the `put` operations use. Each lease must exist and have room for the keys. */
function leaseRefusalOf(
  operations: ReadonlyArray<AnyOperation>,
  store: ValueStore
): KvResult.LeaseRefused | undefined {
  const keys = new Map<LeaseId, Array<Uint8Array>>()
  for (const operation of operations) {
    if (operation._tag !== "Put" || operation.lease === undefined) continue
    const others = keys.get(operation.lease)
    if (others === undefined) keys.set(operation.lease, [operation.key])
    else others.push(operation.key)
  }
  for (const [leaseId, leaseKeys] of keys) {
    const problem =
      store.leaseProblem === undefined ? "unknown" : store.leaseProblem(leaseId, leaseKeys)
    if (problem !== undefined) {
      return { _tag: problem === "full" ? "LeaseFull" : "LeaseUnknown", leaseId }
    }
  }
  return undefined
}

/**
 * Runs a transaction. All reads happen before any write, so the order of the operations in a branch does not
 * matter. A transaction that reads too much is refused before it has changed anything.
 */
function transact(
  txn: Txn,
  store: ValueReader,
  { change, refusalOf }: Mutations
): KvResult.KvResult {
  const reads = new TxnReads(store)
  const succeeded = txn.compares.every((compare) => !reads.isTooLarge && holds(compare, reads))
  const branch = succeeded ? txn.onSuccess : txn.onFailure
  const getResults = readAll(branch, reads)
  if (reads.isTooLarge) return { _tag: "TxnReadTooLarge" }
  const refusal = refusalOf(branch)
  if (refusal !== undefined) return refusal
  const hasChanged = branch.map(change)
  const { revision } = store
  const results = branch.map(({ _tag }, at): KvResult.KeyResult => {
    if (_tag === "Put" || _tag === "ExpiringPut") return { _tag: "Written", revision }
    if (_tag === "Delete") return { _tag: "Deleted", revision, deleted: hasChanged[at] === true }
    return getResults[at] ?? { _tag: "NotFound" }
  })
  return { _tag: "TxnDone", succeeded, revision, results }
}

/**
 * A reader that counts the bytes that a transaction reads. The count is used to limit the size of the
 * transaction's answer and its running time.
 */
class TxnReads implements Pick<ValueReader, "get" | "revisionsOf"> {
  private readonly store: ValueReader
  private bytes = 0

  constructor(store: ValueReader) {
    this.store = store
  }

  get isTooLarge(): boolean {
    return this.bytes > Limits.answerBytesMax
  }

  get(key: Uint8Array): StoredValue | undefined {
    const stored = this.store.get(key)
    if (stored !== undefined) this.bytes += key.length + stored.value.length
    return stored
  }

  revisionsOf(key: Uint8Array): KeyRevisions | undefined {
    return this.store.revisionsOf(key)
  }
}

/**
 * Runs the `get` operations, and returns each result at the position of its operation. Stops reading once the
 * size limit is exceeded.
 */
const readAll = (
  branch: ReadonlyArray<AnyOperation>,
  reads: TxnReads
): ReadonlyArray<KvResult.KeyResult | undefined> =>
  branch.map(({ _tag, key }) => (_tag === "Get" && !reads.isTooLarge ? get(key, reads) : undefined))

/** Applies the operation, and returns whether it changed the store. */
function change(operation: AnyOperation, store: Store): boolean {
  switch (operation._tag) {
    case "Put":
      store.put(operation.key, operation.value, operation.lease)
      return true
    case "ExpiringPut":
      invariant(store.putExpiring !== undefined, "the store can keep a deadline")
      store.putExpiring(operation.key, operation.value, deadlineOf(operation))
      return true
    case "Delete":
      return store.remove(operation.key)
    case "Get":
      return false
  }
}

/**
 * Evaluates one condition of a transaction. A missing key has revision 0. A `Value` condition on a missing
 * key is true only if the operator is `notEqual`.
 */
function holds(compare: Compare, reads: TxnReads): boolean {
  const { _tag, key } = compare
  switch (_tag) {
    case "Exists":
      return (reads.revisionsOf(key) !== undefined) === compare.exists
    case "Revision": {
      const revision = reads.revisionsOf(key)?.revision ?? 0
      return isOrdered(revision - compare.revision, compare.operator)
    }
    case "Value": {
      const stored = reads.get(key)
      if (stored === undefined) return compare.operator === "notEqual"
      return isOrdered(Buffer.compare(stored.value, compare.value), compare.operator)
    }
  }
}

/**
 * Evaluates `operator` on the result of a comparison. `sign` is negative if the stored value is less than the
 * value in the request, zero if they are equal, and positive otherwise.
 */
function isOrdered(sign: number, operator: Operator): boolean {
  switch (operator) {
    case "equal":
      return sign === 0
    case "notEqual":
      return sign !== 0
    case "less":
      return sign < 0
    case "greater":
      return sign > 0
  }
}
