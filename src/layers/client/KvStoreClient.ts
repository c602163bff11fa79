/**
 * Implements a node's `KvStore` service for a remote client.
 *
 * Small calls are sent in batches, called frames (`Writes`, `Gets`). A range read is sent as a separate
 * request, and so is a transaction that reads values.
 * Proof: `test/layers/client/KvStoreClient.test.ts`, which runs the suite shared by all `KvStore` layers.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { LeaderLost, NotLeader } from "../../domain/engine/Errors.ts"
import * as Command from "../../domain/kv/Command.ts"
import { ValueCorrupted } from "../../domain/kv/Errors.ts"
import * as Txn from "../../domain/kv/Txn.ts"
import * as Limits from "../../domain/Limits.ts"
import type { StoredValue } from "../../domain/machine/ValueStore.ts"
import { UpgradeUnfinished } from "../../domain/watch/Errors.ts"
import { KvStore, type Room } from "../../services/requests/KvStore.ts"
import * as Connection from "../wire/Connection.ts"
import * as ReadPayloads from "../wire/ReadPayloads.ts"
import * as Calls from "./Calls.ts"
import * as ClientFailure from "./ClientFailure.ts"
import { ClientTransport } from "./ClientTransport.ts"
import * as Gets from "./Gets.ts"
import * as Idempotent from "./Idempotent.ts"
import * as KeyWrites from "./KeyWrites.ts"

const make = Effect.gen(function* () {
  const { deadlineMillis, way, leaderWay = way } = yield* ClientTransport
  const call = Calls.make(way)
  const writes = yield* KeyWrites.make(leaderWay, { deadlineMillis, isPatient: true })
  const getLatest = yield* Gets.make(leaderWay, { deadlineMillis, stale: false })
  const getStale = yield* Gets.make(way, { deadlineMillis, stale: true })
  /** Runs a read. It changes nothing, so it is retried after any temporary failure. */
  const retryRead = <A, E extends { readonly _tag: string }>(request: Effect.Effect<A, E>) =>
    Effect.mapError(Idempotent.ask(request, { deadlineMillis }), ClientFailure.ofQuestion)
  const range: KvStore["Service"]["range"] = (options) =>
    KeyWrites.unlessRefused(Command.rangeRefusalOf({ continuation: undefined, ...options }), () => {
      const page = retryRead(call("KvRange", ReadPayloads.ofRange(options)))
      return inRoom(options.room, Limits.answerBytesMax, page, ({ entries }) =>
        entries.reduce((bytes, { key, value }) => bytes + key.length + value.length, 0)
      )
    })

  return KvStore.of({
    put: (key, value, options) => Effect.mapError(writes.put(key, value, options), toWriteFailure),
    delete: (key, options) => Effect.mapError(writes.delete(key, options), toWriteFailure),
    get: (key, { room, stale, withExpiry } = {}) =>
      KeyWrites.unlessRefused(Txn.keyRefusalOf(key), (): ReturnType<KvStore["Service"]["get"]> => {
        // The answers in a frame have a stored format, which has no field for a lease or a deadline.
        const lookup: ReturnType<KvStore["Service"]["get"]> =
          withExpiry === true
            ? Effect.map(
                retryRead(call("KvGet", ReadPayloads.ofGet(key, { stale, withExpiry }))),
                ({ found }) => found && copyOf(found)
              )
            : (stale === true ? getStale : getLatest)(key).pipe(
                Effect.flatMap(KeyWrites.answered("Found", "NotFound")),
                Effect.mapBoth({
                  onSuccess: (result) =>
                    result._tag === "Found" ? copyOf(result.found) : undefined,
                  onFailure: toGetFailure
                })
              )
        return inRoom(room, Limits.valueBytesMax, lookup, (value) => value?.value.length ?? 0)
      }),
    range,
    txn: (options): ReturnType<KvStore["Service"]["txn"]> => {
      const { compares, onFailure, onSuccess } = options
      const txn = { _tag: "Txn", compares, onSuccess, onFailure } as const
      return Txn.isReadOnly(txn)
        ? KeyWrites.unlessRefused(Command.txnRefusalOf(txn), () =>
            retryRead(call("KvTxn", { compares, onSuccess, onFailure }))
          )
        : Effect.mapError(writes.txn(options), ClientFailure.ofWrite)
    },
    txnExpiring: (options) => Effect.mapError(writes.txnExpiring(options), ClientFailure.ofWrite),
    raiseRevision: raiseRevisionBy(call, { deadlineMillis }),
    openSession: (sessionId) =>
      Effect.mapError(call("KvOpenSession", { sessionId }), ClientFailure.ofWrite),
    closeSession: (sessionId) =>
      Effect.mapError(call("KvCloseSession", { sessionId }), ClientFailure.ofWrite)
  })
})

/** Builds `raiseRevision`. A node of an earlier release counts as an unfinished upgrade. */
export const raiseRevisionBy =
  (call: Calls.Call, options: Idempotent.Options): Required<KvStore["Service"]>["raiseRevision"] =>
  (atLeast) =>
    Idempotent.ask(call("KvRaiseRevision", { atLeast }), options).pipe(
      Effect.mapError((failure) =>
        failure._tag === "RequestDied" && Connection.isUnknownRequest(failure)
          ? new UpgradeUnfinished({})
          : ClientFailure.ofWrite(failure)
      )
    )

/**
 * Copies the value out of the response's buffer. Otherwise a caller that keeps the value would keep the whole
 * buffer in memory.
 */
const copyOf = (stored: StoredValue): StoredValue => ({
  ...stored,
  value: new Uint8Array(stored.value)
})

interface Failure {
  readonly _tag: string
  readonly message: string
}

/**
 * Translates the failure of a put or a deletion. Neither operation reads a value, so `ValueCorrupted` should
 * never occur. If it does, it is reported as `LeaderLost`: the outcome is unknown.
 */
const toWriteFailure = <F extends Failure>(failure: F) => {
  const translated = ClientFailure.ofWrite(failure)
  return translated instanceof ValueCorrupted
    ? new LeaderLost({ leader: 0, cause: translated.message })
    : (translated as Exclude<typeof translated, ValueCorrupted>)
}

/**
 * Translates the failure of a `get`. A `get` has no session, so a session error should never occur. An
 * unexpected session error is reported as `NotLeader`.
 */
const toGetFailure = (failure: Gets.GetFailure) => {
  const translated = ClientFailure.ofQuestion(failure)
  switch (translated._tag) {
    case "SequenceForgotten":
    case "SequenceOutOfRange":
    case "SessionUnknown":
      return new NotLeader({ leader: undefined, detail: translated.message })
    default:
      return translated
  }
}

/**
 * Runs a read within a memory budget, which the parameter `room` tracks. Reserves `bytesMax` bytes before
 * sending the request. Once the response has arrived, releases the part that the response does not need.
 */
const inRoom = <A, E>(
  room: Room | undefined,
  bytesMax: number,
  request: Effect.Effect<A, E>,
  bytesOf: (answer: A) => number
): Effect.Effect<A, E> =>
  room === undefined
    ? request
    : Effect.tap(Effect.andThen(room.take(bytesMax), request), (answer) =>
        Effect.sync(() => room.settle(bytesOf(answer)))
      )

export const layer: Layer.Layer<KvStore, never, ClientTransport> = Layer.effect(KvStore, make)
