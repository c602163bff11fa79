/**
 * Who uses the cluster of an episode beside the clients that ask for keys: some watch the store, some hold
 * leases, some take a lock in turn.
 *
 * They need the newest level, which not every episode has (`Founding`).
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import type * as Scope from "effect/Scope"
import * as Limits from "../../src/domain/Limits.ts"
import type * as SealogClient from "../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../src/services/requests/KvStore.ts"
import { Leases } from "../../src/services/requests/Leases.ts"
import { answered } from "../processes/Asking.ts"
import { hangMillis } from "../processes/HangGuard.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"
import type { Cluster } from "./Founding.ts"
import * as Healing from "./Healing.ts"
import * as LeaseHolders from "./LeaseHolders.ts"
import * as LockHolders from "./LockHolders.ts"
import type { Recorder } from "./Recorder.ts"
import * as ServiceClient from "./ServiceClient.ts"
import * as Watchers from "./Watchers.ts"
import { type Leased, leasePrefix, type Notes, type Witnessed } from "./Witnessed.ts"

export interface Options extends Pick<Cluster, "nodes" | "operator" | "isUpgraded"> {
  readonly recorder: Recorder
  readonly witnessed: Notes
  readonly seed: number
}

type Failure = Healing.NotHealed | SealogClient.StartFailure

export interface Witnesses {
  /** Leases and locks are left, now that nothing stands in the way of their end. */
  readonly healed: Effect.Effect<void, Failure, Scope.Scope>
  /** Returns once no lease is left: nothing is written by itself any more. */
  readonly settled: Effect.Effect<void, Healing.NotHealed>
  /** The store stays at that revision. Every node tells the same, from the first revision on. */
  readonly ended: (revision: number) => Effect.Effect<void, Failure, Scope.Scope>
}

const none: Witnesses = { healed: Effect.void, settled: Effect.void, ended: () => Effect.void }
const all = { concurrency: "unbounded" } as const

/** Nothing is written before the watchers have begun, so that all of it is told. */
export const begin = (options: Options) =>
  options.isUpgraded ? begun(options) : Effect.succeed(none)

const begun = Effect.fnUntraced(function* (options: Options) {
  const { nodes, witnessed } = options
  const watchers = yield* watching(options)
  const holders = yield* Effect.forkScoped(holding(options))
  const hasEnded = yield* Deferred.make<NonNullable<Witnessed["healed"]>, Healing.NotHealed>()
  const witnesses: Witnesses = {
    healed: Effect.gen(function* () {
      const [at, term] = [performance.now(), yield* newestTerm(options)]
      yield* Fiber.interrupt(holders)
      const exit = yield* Fiber.await(holders)
      if (Exit.isFailure(exit) && !Cause.hasInterruptsOnly(exit.cause)) yield* exit
      yield* leasesEnded(nodes.endpoints(), witnessed.leased).pipe(
        Healing.within("leases do not end"),
        Effect.andThen(newestTerm(options)),
        Effect.map((newest) => ({ at, elections: newest - term })),
        Deferred.into(hasEnded),
        Effect.forkScoped
      )
    }),
    settled: Effect.asVoid(Deferred.await(hasEnded)),
    ended: Effect.fnUntraced(function* (revision) {
      const watched = [...watchers, ...(yield* reading(options))]
      yield* Effect.forEach(
        watched.filter(({ knows }) => knows(nodes.clientEndpoints())),
        ({ caughtUp }) => caughtUp(revision),
        { ...all, discard: true }
      )
      witnessed.healed = yield* Deferred.await(hasEnded)
    })
  }
  return witnesses
})

/** Until it is interrupted. */
const holding = ({ nodes, recorder, seed, witnessed: { leased, turns, watched } }: Options) => {
  const ofHolder = (id: number) => ({
    ...{ recorder, endpoints: nodes.clientEndpoints },
    numbers: seededNumbers(seed * 100 + 50 + id)
  })
  return Effect.all(
    [
      Watchers.returning("who comes back", nodes.clientEndpoints, watched),
      ...numbered(LeaseHolders.holderCount, (id) => LeaseHolders.run(id, ofHolder(id), leased)),
      ...numbered(LockHolders.holderCount, (id) => LockHolders.run(id, ofHolder(10 + id), turns))
    ],
    { ...all, discard: true }
  )
}

const numbered = <A>(count: number, make: (id: number) => A): ReadonlyArray<A> =>
  Array.from({ length: count }, (_, id) => make(id))

const watching = ({ nodes, seed, witnessed: { watched } }: Options) => {
  const endpoints = nodes.clientEndpoints()
  const one = endpoints[seed % endpoints.length]!
  return Effect.all(
    [
      Watchers.begin({ watcher: "who watches one node", endpoints: [one] }, watched),
      Watchers.begin({ watcher: "who watches all nodes", endpoints }, watched)
    ],
    all
  )
}

const reading = ({ nodes, witnessed: { watched } }: Options) =>
  Effect.forEach(
    nodes.names(),
    (name, at) => {
      const watcher = `who asks ${name} in the end`
      const endpoints = [nodes.clientEndpoints()[at]!]
      return Watchers.begin({ watcher, from: 1, endpoints }, watched)
    },
    all
  )

/** As every node says it. */
const newestTerm = ({ nodes, operator }: Options) =>
  answered(
    Effect.map(operator.statuses, (all) =>
      all.length < nodes.names().length ? undefined : Math.max(...all.map(({ term }) => term))
    )
  ).pipe(Healing.within("not every node tells its term"))

/** Asks until there are none, and notes which keys were still there. */
const leasesEnded = (endpoints: ReturnType<Options["nodes"]["endpoints"]>, leased: Array<Leased>) =>
  Effect.gen(function* () {
    const client = yield* ServiceClient.make(endpoints, hangMillis)
    const { range } = Context.get(client, KvStore)
    const { list } = Context.get(client, Leases)
    const prefix = new TextEncoder().encode(leasePrefix)
    const span = { _tag: "Prefix", prefix } as const
    const left = Effect.gen(function* () {
      const askedAt = performance.now()
      const { entries } = yield* range({ span, limit: Limits.rangeEntriesMax })
      const keys = new Set(entries.map(({ key }) => Buffer.from(key).toString()))
      for (const [at, lease] of leased.entries()) {
        if (keys.has(lease.key)) leased[at] = { ...lease, thereAt: askedAt }
      }
      return (yield* list).length
    })
    yield* Effect.repeat(Effect.delay(left, askMillis), { until: (count) => count === 0 })
  }).pipe(Effect.scoped, Effect.orDie)

const askMillis = 100
