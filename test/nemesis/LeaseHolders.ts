/**
 * The lease holders of an episode. Each takes a lease, puts a key under it and renews it for a while. It
 * then revokes the lease or, more often, lets it expire, and takes the next one.
 *
 * A renewal is recorded only if it was acknowledged.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Endpoint from "../../src/domain/Endpoint.ts"
import type { LeaseId } from "../../src/domain/Ids.ts"
import { LeaseUnknown } from "../../src/domain/store/lease/Errors.ts"
import * as HeldLease from "../../src/layers/library/locks/HeldLease.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { Leases } from "../../src/services/store/Leases.ts"
import type { SeededNumbers } from "../support/SeededNumbers.ts"
import * as Calls from "./Calls.ts"
import type { Recorder } from "./Recorder.ts"
import * as ServiceClient from "./ServiceClient.ts"
import { type Leased, leasePrefix } from "./Witnessed.ts"

export interface Options {
  readonly recorder: Recorder
  readonly numbers: SeededNumbers
  readonly endpoints: () => ReadonlyArray<Endpoint.Endpoint>
}

export const holderCount = 3
/** A lease's TTL is between this and twice this. */
const ttlMillisMin = 1_000
/** The number of renewals per TTL. */
const renewalsPerTtl = 3
/** How many leases in ten are revoked instead of left to expire. */
const revokedOfTen = 2
const refusedPauseMillis = 50
/** How long the put of a lease's key is retried: as long as a session write. */
const putMillisMax = 12_000

/** Mutable: a `Leased` record that its holder fills in. */
type LeaseRecord = { -readonly [Field in keyof Leased]: Leased[Field] } & { keptAt: Array<number> }

/** Runs until it is interrupted, and then leaves its current lease to expire. */
export const run = (id: number, options: Options, leased: Array<Leased>) => {
  let count = 0
  const next = Effect.suspend(() => {
    count += 1
    return Effect.scoped(holdLease(`holder-${id}`, count, options, leased))
  })
  return Effect.forever(Effect.catch(next, () => Effect.sleep(refusedPauseMillis)))
}

/** Holds one lease, from its grant until it is given up. Fails if the grant fails. */
const holdLease = Effect.fnUntraced(function* (
  holder: string,
  count: number,
  { endpoints, numbers, recorder }: Options,
  leased: Array<Leased>
) {
  const ttlMillis = ttlMillisMin + numbers.below(ttlMillisMin)
  const renewalCount = 1 + numbers.below(3 * renewalsPerTtl)
  const isRevoked = numbers.below(10) < revokedOfTen
  const client = yield* ServiceClient.make(endpoints(), putMillisMax)
  const leases = Context.get(client, Leases)
  const sentAt = performance.now()
  const newId = HeldLease.drawId()
  const { leaseId } = yield* leases.grant({ leaseId: newId, ttlMillis })
  const key = `${leasePrefix}${holder}.${count}`
  const lease: LeaseRecord = { holder, key, ttlMillis, keptAt: [sentAt] }
  leased.push(lease)
  yield* Effect.gen(function* () {
    yield* putUnder(leaseId, { key, holder, recorder }, Context.get(client, KvStore))
    for (let renewal = 0; renewal < renewalCount; renewal++) {
      yield* Effect.sleep(ttlMillis / renewalsPerTtl)
      const sentAt = performance.now()
      const answer = yield* Effect.result(Effect.timeout(leases.keepAlive(leaseId), ttlMillis))
      if (answer._tag === "Success") lease.keptAt.push(sentAt)
      else if (answer.failure instanceof LeaseUnknown) {
        lease.unknownAt = performance.now()
        return
      }
    }
    if (!isRevoked) return
    lease.revokedAt = performance.now()
    yield* Effect.ignore(leases.revoke(leaseId))
  }).pipe(
    Effect.ensuring(
      Effect.sync(() => {
        lease.givenUpAt = performance.now()
      })
    )
  )
})

const putUnder = (
  leaseId: LeaseId,
  {
    holder,
    key,
    recorder
  }: { readonly key: string; readonly holder: string } & Pick<Options, "recorder">,
  store: KvStore["Service"]
) => {
  const bytesOf = (text: string) => new TextEncoder().encode(text)
  const put = (to: string, value: string) =>
    store.put(bytesOf(to), bytesOf(value), { lease: leaseId })
  const writes = [{ _tag: "Put", key, value: leaseId } as const]
  return recorder.run(
    { client: holder, writes, isInSession: false },
    Calls.put({ put }, key, leaseId)
  )
}
