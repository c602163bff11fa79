/**
 * Those who hold leases in an episode: each has one with a key under it, keeps it alive for a while, and
 * gives it up, mostly without a word; then it takes the next one.
 *
 * What must never happen: a lease noted as kept alive that nobody was answered for.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Endpoint from "../../src/domain/Endpoint.ts"
import type { LeaseId } from "../../src/domain/Ids.ts"
import { LeaseUnknown } from "../../src/domain/lease/Errors.ts"
import * as HeldLease from "../../src/layers/locks/HeldLease.ts"
import { KvStore } from "../../src/services/requests/KvStore.ts"
import { Leases } from "../../src/services/requests/Leases.ts"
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
/** And up to twice as long. */
const ttlMillisMin = 1_000
/** How often it is kept alive in its time. */
const timesPerLife = 3
/** Of ten, how many tell the cluster that they need it no more. */
const revokedOfTen = 2
const refusedPauseMillis = 50
/** How long the key of a lease is asked for: as long as a write of a session. */
const putMillisMax = 12_000

/** Mutable: as it is filled in. */
type Noted = { -readonly [Field in keyof Leased]: Leased[Field] } & { keptAt: Array<number> }

/** Goes on until it is interrupted; then it leaves what it has without a word. */
export const run = (id: number, options: Options, leased: Array<Leased>) => {
  let count = 0
  const next = Effect.suspend(() => {
    count += 1
    return Effect.scoped(held(`holder-${id}`, count, options, leased))
  })
  return Effect.forever(Effect.catch(next, () => Effect.sleep(refusedPauseMillis)))
}

/** One lease, from its grant to its end. Fails if it could not be had. */
const held = Effect.fnUntraced(function* (
  holder: string,
  count: number,
  { endpoints, numbers, recorder }: Options,
  leased: Array<Leased>
) {
  const ttlMillis = ttlMillisMin + numbers.below(ttlMillisMin)
  const times = 1 + numbers.below(3 * timesPerLife)
  const isRevoked = numbers.below(10) < revokedOfTen
  const client = yield* ServiceClient.make(endpoints(), putMillisMax)
  const leases = Context.get(client, Leases)
  const askedAt = performance.now()
  const drawn = HeldLease.drawId()
  const { leaseId } = yield* leases.grant({ leaseId: drawn, ttlMillis })
  const key = `${leasePrefix}${holder}.${count}`
  const lease: Noted = { holder, key, ttlMillis, keptAt: [askedAt] }
  leased.push(lease)
  yield* Effect.gen(function* () {
    yield* putUnder(leaseId, { key, holder, recorder }, Context.get(client, KvStore))
    for (let time = 0; time < times; time++) {
      yield* Effect.sleep(ttlMillis / timesPerLife)
      const askedAt = performance.now()
      const answer = yield* Effect.result(Effect.timeout(leases.keepAlive(leaseId), ttlMillis))
      if (answer._tag === "Success") lease.keptAt.push(askedAt)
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
