/**
 * Has the overdue keys of one span deleted, in full entries, so that a range can be read (SPEC §28).
 *
 * The work holds no lock and no memory of an answer. It reads each row of the span at most once.
 * A range first waits for a running pass whose keys it would meet too, so that they are collected only once.
 * Proof: `test/layers/store/expiry/DueKeys.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Result from "effect/Result"
import * as Limits from "../../domain/Limits.ts"
import { type PageQuery, plainBytesOf } from "../../domain/replication/apply/SealedValueStore.ts"
import { unlessDamaged } from "../../domain/replication/integrity/StateScan.ts"
import {
  isBeforeStart,
  type KeyRange,
  type Row,
  restOf
} from "../../domain/storage/StateTransaction.ts"
import * as Value from "../../domain/store/kv/Value.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { KeyExpiry } from "../../services/store/KeyExpiry.ts"
import type { SharedTimeSlice } from "../base/runtime/SharedTimeSlice.ts"
import type * as ReplicaLive from "./ReplicaLive.ts"

/** The limits of one read. The range itself reports a damaged row. */
const page = { limit: 256, bytesMax: Limits.mebibyte, isTolerant: true } as const

export const isOverdue = (lifetime: Value.Lifetime | undefined, cutoffMillis: number): boolean =>
  (lifetime?.expiresAt ?? Number.POSITIVE_INFINITY) <= cutoffMillis

/** One walk over a span. Mutable. */
interface Pass {
  readonly query: PageQuery
  /** The part that is still to be read. */
  rest: PageQuery
}

/** Whether the pass has reached the start of the query, and cannot go beyond its end. */
const isWithin = ({ query: own, rest }: Pass, query: PageQuery): boolean =>
  !own.reverse === !query.reverse &&
  own.limit <= query.limit &&
  (own.reverse ? endsBy(query, own) : Buffer.compare(own.from, query.from) <= 0) &&
  Buffer.compare(query.from, rest.from) <= 0 &&
  endsBy(rest, query)

const endsBy = ({ until }: PageQuery, other: PageQuery): boolean =>
  other.until === undefined || (until !== undefined && Buffer.compare(until, other.until) <= 0)

/** Builds a function that clears a span, until it has passed as many other rows as the query allows. */
export const make = Effect.fnUntraced(function* (
  view: Effect.Success<typeof ReplicaLive.make>["view"],
  thread: SharedTimeSlice
) {
  const { clear } = yield* KeyExpiry
  const store = yield* StateStore
  const read = (range: KeyRange) => unlessDamaged(() => store.reader.range("kv", range))
  /** A read downwards tolerates no damage, so it approaches a damaged row one row at a time. */
  const rowsDown = (rest: PageQuery) =>
    read({ ...rest, ...page, isTolerant: false }) ?? read({ ...rest, limit: 1 })
  const rowsOf = (rest: PageQuery) =>
    thread.run(() => view(() => (rest.reverse ? rowsDown(rest) : read({ ...rest, ...page })) ?? []))
  const walk = Effect.fnUntraced(function* (pass: Pass, cutoffMillis: number) {
    const { bytesMax, limit } = pass.query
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
      const rows = yield* rowsOf(pass.rest)
      const last = rows.every(visit) ? rows.at(-1) : undefined
      // A damaged key can lead back below the start.
      if (last === undefined || isBeforeStart(pass.rest, last.key)) break
      pass.rest = restOf(pass.rest, last.key)
      if (overdue.length >= Limits.expiryKeysMax)
        yield* clear(overdue.splice(0, Limits.expiryKeysMax))
    }
    yield* clear(overdue)
  })
  return withSharedPasses(walk)
})

function withSharedPasses<E>(
  walk: (pass: Pass, cutoffMillis: number) => Effect.Effect<void, E>
): (query: PageQuery, cutoffMillis: number) => Effect.Effect<void, E> {
  const running = new Map<Pass, Deferred.Deferred<void, E>>()
  const clearSpan = (query: PageQuery, cutoffMillis: number): Effect.Effect<void, E> =>
    Effect.uninterruptibleMask((restore) => {
      const pass: Pass = { query, rest: query }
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
