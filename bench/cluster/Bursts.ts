/** The work of the busy client in `Neighbours`, on Sealog. `neighbours.go` does the same on etcd. */
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { Kv, KvOperation, type KvStore, LeaseId, Leases } from "../../src/client.ts"

export interface Burst {
  readonly call: "leases" | "revocations" | "transactions" | "lifetimes"
  /** The number of leases, transactions or keys. */
  readonly count: number
  /** For a burst that expires: the time to prepare it, and the time between two keys' deadlines. */
  readonly seconds?: number
  readonly gapMillis?: number
}

class PreparedLate extends Data.TaggedError("PreparedLate") {
  override get message() {
    return "the keys began to expire before all were written; stop other programs on this machine"
  }
}

type Work<A> = Effect.Effect<A, { readonly message: string }, KvStore | Leases>

const each = <A>(count: number, concurrency: number, work: (at: number) => Work<A>) =>
  Effect.forEach(Array(count).keys(), work, { concurrency })

const grant = Effect.fnUntraced(function* (ttlMillis: number) {
  const leases = yield* Leases
  return (yield* leases.grant({ leaseId: yield* LeaseId.random, ttlMillis })).leaseId
})

/** Writes what the burst needs, and returns a second before it is due. The result ends with the burst. */
export const prepare = Effect.fnUntraced(function* ({
  call,
  count,
  gapMillis = 0,
  seconds = 0
}: Burst): Effect.fn.Return<Work<unknown>, Effect.Error<Work<void>>, KvStore | Leases> {
  const prefix = `${call}/`
  const putAll = (part: number, size: number, options?: { readonly lease: LeaseId }) =>
    Kv.txn({
      onSuccess: Array.from({ length: size }, (_, at) =>
        KvOperation.put(`${prefix}${part}/${at}`, "1", options)
      )
    })
  if (call === "transactions") return each(count, count, (at) => putAll(at, 128))
  if (call === "revocations") {
    const leaseIds = yield* each(count, 1, () => grant(3_600_000))
    yield* each(10 * count, 8, (part) => putAll(part, 100, { lease: leaseIds[part % count]! }))
    return each(count, count, (at) => Leases.use(({ revoke }) => revoke(leaseIds[at]!)))
  }
  const startAt = performance.now() + 1_000 * seconds
  yield* each(count, 256, (at) => {
    // etcd takes whole seconds.
    const ttl = 1_000 * Math.ceil((startAt + at * gapMillis - performance.now()) / 1_000)
    if (startAt - performance.now() < 1_000) return Effect.fail(new PreparedLate())
    return call === "lifetimes"
      ? Kv.put(`${prefix}${at}/0`, "1", { ttl })
      : Effect.flatMap(grant(ttl), (lease) => Kv.put(`${prefix}${at}/0`, "1", { lease }))
  })
  yield* Effect.sleep(startAt - 1_000 - performance.now())
  return Effect.gen(function* () {
    while ((yield* Kv.page({ prefix, limit: 1 })).entries.length > 0) yield* Effect.sleep(200)
  })
})
