/**
 * Has the overdue keys of one span deleted, in full entries, so that a range can be read (SPEC §28).
 *
 * The work holds no lock and no memory of an answer. It reads each row of the span at most once.
 * A range first waits for a running pass whose keys it would meet too, so that they are collected only once.
 * Proof: `test/layers/expiry/DueKeys.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Result from "effect/Result"
import { plainBytesOf } from "../../domain/apply/SealedValueStore.ts"
import { unlessDamaged } from "../../domain/integrity/StateScan.ts"
import * as Value from "../../domain/kv/Value.ts"
import * as Limits from "../../domain/Limits.ts"
import type { RangeQuery } from "../../domain/machine/ValueStore.ts"
import { behind, type Row } from "../../domain/state/StateTransaction.ts"
import { KeyExpiry } from "../../services/expiry/KeyExpiry.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import type { SharedTimeSlice } from "../runtime/SharedTimeSlice.ts"
import type * as ReplicaLive from "./ReplicaLive.ts"

/** The limits of one read. The range itself reports a damaged row. */
const page = { limit: 256, bytesMax: Limits.mebibyte, isTolerant: true } as const

export const isOverdue = (lifetime: Value.Lifetime | undefined, cutoffMillis: number): boolean =>
  (lifetime?.expiresAt ?? Number.POSITIVE_INFINITY) <= cutoffMillis

/** One walk over a span. Mutable. */
interface Pass {
  readonly query: RangeQuery
  /** Where the next read begins. */
  from: Uint8Array
}

/** Whether the pass has reached the start of the query, and cannot go beyond its end. */
const isWithin = ({ from, query: own }: Pass, query: RangeQuery): boolean =>
  Buffer.compare(own.from, query.from) <= 0 &&
  Buffer.compare(query.from, from) <= 0 &&
  own.limit <= query.limit &&
  (query.until === undefined ||
    (own.until !== undefined && Buffer.compare(own.until, query.until) <= 0))

/** Builds a function that clears a span, until it has passed as many other rows as the query allows. */
export const make = Effect.fnUntraced(function* (
  view: Effect.Success<typeof ReplicaLive.make>["view"],
  thread: SharedTimeSlice
) {
  const { clear } = yield* KeyExpiry
  const store = yield* StateStore
  const rowsFrom = (from: Uint8Array, until: Uint8Array | undefined) =>
    thread.run(() =>
      view(() => unlessDamaged(() => store.reader.range("kv", { ...page, from, until })) ?? [])
    )
  const walk = Effect.fnUntraced(
    function* (pass: Pass, cutoffMillis: number) {
      const { bytesMax, limit, until } = pass.query
      const overdue: Array<Uint8Array> = []
      const kept = { count: 0, bytes: 0 }
      const hasRoom = (): boolean => kept.count < limit && kept.bytes <= bytesMax
      const visit = ({ key, value }: Row): boolean => {
        const header = Result.getOrUndefined(Value.decode(value))
        if (isOverdue(header, cutoffMillis)) overdue.push(key)
        else if (header !== undefined) {
          kept.count += 1
          kept.bytes += key.length + plainBytesOf(header)
        }
        return hasRoom()
      }
      while (true) {
        const rows = yield* rowsFrom(pass.from, until)
        const last = rows.every(visit) ? rows.at(-1) : undefined
        // A damaged key can lead back below the start.
        if (last === undefined || Buffer.compare(last.key, pass.from) < 0) break
        pass.from = behind(last.key)
        if (overdue.length >= Limits.expiryKeysMax)
          yield* clear(overdue.splice(0, Limits.expiryKeysMax))
      }
      yield* clear(overdue)
    },
    Effect.catchTag("Malformed", Effect.die)
  )
  return withSharedPasses(walk)
})

function withSharedPasses<E>(
  walk: (pass: Pass, cutoffMillis: number) => Effect.Effect<void, E>
): (query: RangeQuery, cutoffMillis: number) => Effect.Effect<void, E> {
  const running = new Map<Pass, Deferred.Deferred<void, E>>()
  const clearSpan = (query: RangeQuery, cutoffMillis: number): Effect.Effect<void, E> =>
    Effect.uninterruptibleMask((restore) => {
      const pass: Pass = { query, from: query.from }
      const own = walk(pass, cutoffMillis)
      for (const [other, end] of running) {
        if (!isWithin(other, query)) continue
        const after = (exit: Exit.Exit<void, E>): Effect.Effect<void, E> =>
          Exit.hasInterrupts(exit) ? clearSpan(query, cutoffMillis) : Effect.andThen(exit, own)
        return restore(Effect.flatMap(Effect.exit(Deferred.await(end)), after))
      }
      const end = Deferred.makeUnsafe<void, E>()
      running.set(pass, end)
      return Effect.onExit(restore(own), (exit) => {
        running.delete(pass)
        return Deferred.done(end, exit)
      })
    })
  return clearSpan
}
