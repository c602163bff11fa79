/**
 * The key-value store of a cluster, asked from elsewhere: the same service that a node has in process.
 *
 * Small calls travel in frames (`Writes`, `Gets`), ranges and what reads much by routes of their own. Proof:
 * `test/layers/client/KvStoreClient.test.ts`, with the suite of every such store.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { LeaderLost, NotLeader } from "../../domain/engine/Errors.ts"
import * as Command from "../../domain/kv/Command.ts"
import { ValueCorrupted } from "../../domain/kv/Errors.ts"
import * as Txn from "../../domain/kv/Txn.ts"
import * as Limits from "../../domain/Limits.ts"
import type { StoredValue } from "../../domain/machine/ValueStore.ts"
import { KvStore, type Room } from "../../services/requests/KvStore.ts"
import * as Calls from "./Calls.ts"
import * as ClientFailure from "./ClientFailure.ts"
import { ClientWay } from "./ClientWay.ts"
import * as Gets from "./Gets.ts"
import * as Idempotent from "./Idempotent.ts"
import * as KeyWrites from "./KeyWrites.ts"

const make = Effect.gen(function* () {
  const { deadlineMillis, way } = yield* ClientWay
  const call = Calls.make(way)
  const writes = yield* KeyWrites.make(way, { deadlineMillis, isPatient: true })
  const getLatest = yield* Gets.make(way, { deadlineMillis, stale: false })
  const getStale = yield* Gets.make(way, { deadlineMillis, stale: true })
  /** Changes nothing, so it is repeated whatever became of it. */
  const question = <A, E extends { readonly _tag: string }>(asked: Effect.Effect<A, E>) =>
    Effect.mapError(Idempotent.ask(asked, { deadlineMillis }), ClientFailure.ofQuestion)

  return KvStore.of({
    put: (key, value, options) => Effect.mapError(writes.put(key, value, options), ofKeyWrite),
    delete: (key, options) => Effect.mapError(writes.delete(key, options), ofKeyWrite),
    get: (key, { room, stale } = {}) =>
      KeyWrites.unlessRefused(Txn.keyRefusalOf(key), () => {
        const found = (stale === true ? getStale : getLatest)(key).pipe(
          Effect.flatMap(KeyWrites.answered("Found", "NotFound")),
          Effect.mapBoth({
            onSuccess: (result) => (result._tag === "Found" ? copyOf(result.found) : undefined),
            onFailure: ofGet
          })
        )
        return inRoom(room, Limits.valueBytesMax, found, (value) => value?.value.length ?? 0)
      }),
    range: ({ continuation, limit, room, span, stale = false }) =>
      KeyWrites.unlessRefused(Command.rangeRefusalOf({ span, limit, continuation }), () => {
        const query = { span, limit, stale, ...(continuation && { continuation }) }
        const page = question(call("KvRange", query))
        return inRoom(room, Limits.answerBytesMax, page, ({ entries }) =>
          entries.reduce((bytes, { key, value }) => bytes + key.length + value.length, 0)
        )
      }),
    txn: (options): ReturnType<KvStore["Service"]["txn"]> => {
      const { compares, onFailure, onSuccess } = options
      const txn = { _tag: "Txn", compares, onSuccess, onFailure } as const
      return Txn.isReadOnly(txn)
        ? KeyWrites.unlessRefused(Command.txnRefusalOf(txn), () =>
            question(call("KvTxn", { compares, onSuccess, onFailure }))
          )
        : Effect.mapError(writes.txn(options), ClientFailure.ofWrite)
    },
    openSession: (sessionId) =>
      Effect.mapError(call("KvOpenSession", { sessionId }), ClientFailure.ofWrite),
    closeSession: (sessionId) =>
      Effect.mapError(call("KvCloseSession", { sessionId }), ClientFailure.ofWrite)
  })
})

/** Whoever keeps a small value does not keep the message that it came in. */
const copyOf = (found: StoredValue): StoredValue => ({
  ...found,
  value: new Uint8Array(found.value)
})

interface Failed {
  readonly _tag: string
  readonly message: string
}

/** Of a put or a deletion, which reads no value. */
const ofKeyWrite = <F extends Failed>(failure: F) => {
  const told = ClientFailure.ofWrite(failure)
  return told instanceof ValueCorrupted
    ? new LeaderLost({ leader: 0, cause: told.message })
    : (told as Exclude<typeof told, ValueCorrupted>)
}

/** A get has no session. */
const ofGet = (failure: Gets.GetFailure) => {
  const told = ClientFailure.ofQuestion(failure)
  switch (told._tag) {
    case "SequenceForgotten":
    case "SequenceOutOfRange":
    case "SessionUnknown":
      return new NotLeader({ leader: undefined, detail: told.message })
    default:
      return told
  }
}

/** Takes room before anything is asked, and gives back what the answer does not need. */
const inRoom = <A, E>(
  room: Room | undefined,
  bytesMax: number,
  asked: Effect.Effect<A, E>,
  bytesOf: (answer: A) => number
): Effect.Effect<A, E> =>
  room === undefined
    ? asked
    : Effect.tap(Effect.andThen(room.take(bytesMax), asked), (answer) =>
        Effect.sync(() => room.settle(bytesOf(answer)))
      )

export const layer: Layer.Layer<KvStore, never, ClientWay> = Layer.effect(KvStore, make)
