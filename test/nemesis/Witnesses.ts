/**
 * Runs the watchers, lease holders and lock holders of an episode, alongside the key-value clients.
 *
 * They need the newest cluster level, which only some episodes have (`Founding`).
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import type * as Scope from "effect/Scope"
import { answered } from "../../scripts/processes/Asking.ts"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as Limits from "../../src/domain/Limits.ts"
import type * as SealogClient from "../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { Leases } from "../../src/services/store/Leases.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"
import type { Cluster } from "./Founding.ts"
import * as Healing from "./Healing.ts"
import * as LeaseHolders from "./LeaseHolders.ts"
import * as LockHolders from "./LockHolders.ts"
import { until } from "./Operator.ts"
import type { Recorder } from "./Recorder.ts"
import * as ServiceClient from "./ServiceClient.ts"
import * as Watchers from "./Watchers.ts"
import { isEnough, type Leased, leasePrefix, type Notes, type Witnessed } from "./Witnessed.ts"

export interface Options extends Pick<Cluster, "nodes" | "operator" | "isUpgraded"> {
  readonly recorder: Recorder
  readonly witnessed: Notes
  readonly seed: number
}

type Failure = Healing.NotHealed | SealogClient.StartFailure

export interface Witnesses {
  /** Stops the lease and lock holders. Run it after healing, when nothing can delay the leases' expiry. */
  readonly healed: Effect.Effect<void, Failure, Scope.Scope>
  /** Waits until no lease is left. After that the cluster writes nothing on its own. */
  readonly settled: Effect.Effect<void, Healing.NotHealed>
  /** Waits until the watchers, and a new watch from revision 1 at each node, reach the final revision. */
  readonly ended: (revision: number) => Effect.Effect<void, Failure, Scope.Scope>
}

const none: Witnesses = { healed: Effect.void, settled: Effect.void, ended: () => Effect.void }
const all = { concurrency: "unbounded" } as const

/** Returns once the watchers have begun. Call it before the first write, so that they see every change. */
export const begin = (options: Options) =>
  options.isUpgraded ? start(options) : Effect.succeed(none)

const start = Effect.fnUntraced(function* (options: Options) {
  const { nodes, witnessed } = options
  const watchers = yield* startWatchers(options)
  const holders = yield* Effect.forkScoped(runHolders(options))
  const leasesEnd = yield* Deferred.make<NonNullable<Witnessed["healed"]>, Healing.NotHealed>()
  const witnesses: Witnesses = {
    healed: Effect.gen(function* () {
      yield* until(Effect.sync(() => isEnough(witnessed))).pipe(
        Healing.within("the holders get no lease or no turns at the lock")
      )
      const [at, term] = [performance.now(), yield* newestTerm(options)]
      yield* Fiber.interrupt(holders)
      const exit = yield* Fiber.await(holders)
      if (Exit.isFailure(exit) && !Cause.hasInterruptsOnly(exit.cause)) yield* exit
      yield* awaitLeaseExpiry(nodes.endpoints(), witnessed.leased).pipe(
        Healing.within("leases do not end"),
        Effect.andThen(newestTerm(options)),
        Effect.map((newest) => ({ at, elections: newest - term })),
        Deferred.into(leasesEnd),
        Effect.forkScoped
      )
    }),
    settled: Effect.asVoid(Deferred.await(leasesEnd)),
    ended: Effect.fnUntraced(function* (revision) {
      const watched = [...watchers, ...(yield* watchEachNode(options))]
      yield* Effect.forEach(
        watched.filter(({ knows }) => knows(nodes.clientEndpoints())),
        ({ caughtUp }) => caughtUp(revision),
        { ...all, discard: true }
      )
      witnessed.healed = yield* Deferred.await(leasesEnd)
    })
  }
  return witnesses
})

/** Runs the returning watcher and the lease and lock holders until it is interrupted. */
const runHolders = ({ nodes, recorder, seed, witnessed: { leased, turns, watched } }: Options) => {
  const holderOptions = (id: number) => ({
    ...{ recorder, endpoints: nodes.clientEndpoints },
    numbers: seededNumbers(seed * 100 + 50 + id)
  })
  return Effect.all(
    [
      Watchers.returning("the resuming watcher", nodes.clientEndpoints, watched),
      ...numbered(LeaseHolders.holderCount, (id) =>
        LeaseHolders.run(id, holderOptions(id), leased)
      ),
      ...numbered(LockHolders.holderCount, (id) =>
        LockHolders.run(id, holderOptions(10 + id), turns)
      )
    ],
    { ...all, discard: true }
  )
}

const numbered = <A>(count: number, make: (id: number) => A): ReadonlyArray<A> =>
  Array.from({ length: count }, (_, id) => make(id))

const startWatchers = ({ nodes, seed, witnessed: { watched } }: Options) => {
  const endpoints = nodes.clientEndpoints()
  const endpoint = endpoints[seed % endpoints.length]!
  return Effect.all(
    [
      Watchers.begin({ watcher: "the watcher of one node", endpoints: [endpoint] }, watched),
      Watchers.begin({ watcher: "the watcher of all nodes", endpoints }, watched)
    ],
    all
  )
}

const watchEachNode = ({ nodes, witnessed: { watched } }: Options) =>
  Effect.forEach(
    nodes.names(),
    (name, at) => {
      const watcher = `the final watcher of ${name}`
      const endpoints = [nodes.clientEndpoints()[at]!]
      return Watchers.begin({ watcher, from: 1, endpoints }, watched)
    },
    all
  )

/** Waits until every node reports its status, and returns the highest term. */
const newestTerm = ({ nodes, operator }: Options) =>
  answered(
    Effect.map(operator.statuses, (all) =>
      all.length < nodes.names().length ? undefined : Math.max(...all.map(({ term }) => term))
    )
  ).pipe(Healing.within("not every node reports its term"))

/** Polls until no lease is left, and records when each leased key was last seen. */
const awaitLeaseExpiry = (
  endpoints: ReturnType<Options["nodes"]["endpoints"]>,
  leased: Array<Leased>
) =>
  Effect.gen(function* () {
    const client = yield* ServiceClient.make(endpoints, hangMillis)
    const { range } = Context.get(client, KvStore)
    const { list } = Context.get(client, Leases)
    const prefix = new TextEncoder().encode(leasePrefix)
    const span = { _tag: "Prefix", prefix } as const
    const countLeases = Effect.gen(function* () {
      const sentAt = performance.now()
      const { entries } = yield* range({ span, limit: Limits.rangeEntriesMax })
      const keys = new Set(entries.map(({ key }) => Buffer.from(key).toString()))
      for (const [at, lease] of leased.entries()) {
        if (keys.has(lease.key)) leased[at] = { ...lease, thereAt: sentAt }
      }
      return (yield* list).length
    })
    yield* Effect.repeat(Effect.delay(countLeases, pollMillis), { until: (count) => count === 0 })
  }).pipe(Effect.scoped, Effect.orDie)

const pollMillis = 100
