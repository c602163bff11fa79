/**
 * Makes each result the property of the program that receives it: the program may change it or pass it on.
 *
 * Inside a node, small values are views of Node's buffer pool, and all watchers share one set of changes.
 * The node's own server needs no copies, so it must not see these wrappers.
 *
 * All bytes become a `Buffer`, even those from another member, because programs call `toString` on them.
 * Proof: `test/layers/node/GoodGuest.test.ts`, `test/layers/base/calls/OwnResults.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as UnpooledBytes from "../../../domain/base/bytes/UnpooledBytes.ts"
import * as RowChecksum from "../../../domain/encryption/names/RowChecksum.ts"
import type { LostKeys } from "../../../domain/store/kv/LostKeys.ts"
import * as KvResult from "../../../domain/store/kv/Result.ts"
import * as Value from "../../../domain/store/kv/Value.ts"
import type { Change, ChangeSet } from "../../../domain/store/watch/Change.ts"
import { KvStore, type RangePage } from "../../../services/store/KvStore.ts"
import { Replica } from "../../../services/store/Replica.ts"
import { Watch } from "../../../services/store/Watch.ts"

type TxnDone = Omit<KvResult.TxnDone, "_tag">

/** Wraps the services of an assembled node. A node with its own state machine has only `Replica`. */
export const ofNode = <A, E, R>(node: Layer.Layer<A, E, R>): Layer.Layer<A, E, R> =>
  Layer.flatMap(node, (services) =>
    Layer.succeedContext(
      services.pipe(wrapping(KvStore, kvStore), wrapping(Watch, watch), wrapping(Replica, replica))
    )
  )

const wrapping =
  <Id, Service>(key: Context.Key<Id, Service>, wrap: (service: Service) => Service) =>
  <A>(services: Context.Context<A>): Context.Context<A> => {
    const service = Context.getOrUndefined(services, key)
    return service === undefined ? services : Context.add(services, key, wrap(service))
  }

const kvStore = (store: KvStore["Service"]): KvStore["Service"] => ({
  ...store,
  get: (key, options) =>
    Effect.map(
      store.get(key, options),
      (found) => found && { ...found, value: ofRow(found.value) }
    ),
  range: (options) => Effect.map(store.range(options), ofPage),
  txn: (options) => Effect.map(store.txn(options), options?.session ? ofTxn : ofUnkeptTxn),
  ...(store.txnExpiring && {
    txnExpiring: (options) => Effect.map(store.txnExpiring!(options), ofTxn)
  })
})

const watch = (service: Watch["Service"]): Watch["Service"] => ({
  ...service,
  changes: (options) => Stream.map(service.changes(options), ofChangeSet)
})

const replica = (service: Replica["Service"]): Replica["Service"] => ({
  ...service,
  propose: (...request) => Effect.map(service.propose(...request), ofAnswer),
  proposeOnce: (...request) => Effect.map(service.proposeOnce(...request), ofAnswer),
  read: (...query) => Effect.map(service.read(...query), ofAnswer)
})

const { copyOf, heapBytesMax } = UnpooledBytes

/** A state machine without type checking may answer with something other than bytes. */
const ofAnswer = (answer: Uint8Array): Uint8Array =>
  answer instanceof Uint8Array ? copyOf(answer) : answer

const rowOverheadBytesMax = Value.headerBytesMax + RowChecksum.overheadBytes

/** Every get copies or decrypts its row. So a value whose buffer holds only its row needs no copy. */
const hasOwnRow = (value: Uint8Array): boolean =>
  value.length > heapBytesMax &&
  Buffer.isBuffer(value) &&
  value.buffer.byteLength - value.length <= rowOverheadBytesMax

const ofRow = (value: Uint8Array): Uint8Array => (hasOwnRow(value) ? value : copyOf(value))

/** A client copies its pages and its transactions in the same way. */
export const ofPage = (page: RangePage): RangePage => ({
  ...page,
  entries: ofEntries(page.entries),
  ...(page.continuation && { continuation: copyOf(page.continuation) }),
  ...(page.lost && { lost: page.lost.map(ofLost) })
})

/** Copies every value, because the node may keep it for later ranges. */
function ofEntries(entries: RangePage["entries"]): RangePage["entries"] {
  const values = UnpooledBytes.allocateAll(entries.map(({ value }) => value.length))
  return entries.map((entry, at) => {
    const value = values[at]!
    value.set(entry.value)
    return { ...entry, key: copyOf(entry.key), value }
  })
}

const ofLost = ({ after, before, key }: LostKeys): LostKeys => ({
  ...(key && { key: copyOf(key) }),
  ...(after && { after: copyOf(after) }),
  ...(before && { before: copyOf(before) })
})

/** Always copies, because a session keeps the result for a retry, and a frame holds several results. */
export const ofTxn = (done: TxnDone): TxnDone => ({
  ...done,
  results: done.results.map((result) =>
    result._tag === "Found"
      ? { ...result, found: { ...result.found, value: copyOf(result.found.value) } }
      : result
  )
})

/** Without the caller's session, no other call can receive this result. A large one has its own buffer. */
function ofUnkeptTxn(done: TxnDone): TxnDone {
  const size = KvResult.bytesOf({ _tag: "TxnDone", ...done })
  const isOwn = (result: KvResult.KeyResult): boolean =>
    result._tag !== "Found" ||
    (Buffer.isBuffer(result.found.value) && result.found.value.buffer.byteLength === size)
  return done.results.every(isOwn) ? done : ofTxn(done)
}

export const ofChangeSet = ({ changes, revision }: ChangeSet): ChangeSet => ({
  revision,
  changes: changes.map(ofChange)
})

const ofChange = (change: Change): Change =>
  change._tag === "Put"
    ? { ...change, key: copyOf(change.key), value: copyOf(change.value) }
    : { ...change, key: copyOf(change.key) }
