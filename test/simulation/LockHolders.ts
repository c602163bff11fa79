/**
 * Clients that compete for one lock in a simulated cluster. Like a program that uses the real client, each
 * retries through elections and fails over to another node.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import * as FailureMeaning from "../../src/domain/api/FailureMeaning.ts"
import { LeaderLost, NotLeader } from "../../src/domain/engine/Errors.ts"
import type { Revision } from "../../src/domain/Ids.ts"
import * as LockQueue from "../../src/layers/locks/LockQueue.ts"
import { KvStore } from "../../src/services/requests/KvStore.ts"
import { Leases } from "../../src/services/requests/Leases.ts"
import { Watch, type WatchOptions } from "../../src/services/requests/Watch.ts"
import type { NodeServices } from "../support/TestCluster.ts"
import { isDefinite, tagOf } from "./ClusterCalls.ts"
import { mark } from "./invariants/ChangesTold.ts"
import { OneHolder } from "./invariants/OneHolder.ts"
import { clockRateMax, drawLeaseId, ttlMillis } from "./LeaseHolders.ts"
import { heardFrom, isWatchable } from "./Watchers.ts"
import type { World } from "./World.ts"

const attemptsMax = 20
const holdMillisMax = 60

export class LockHolders {
  private readonly world: World
  private readonly isStale: boolean
  private readonly restMillis: number
  private readonly checker: OneHolder

  /** `isStale` makes the clients read the lock's queue with stale reads. */
  constructor(world: World, isStale: boolean, restMillis = 100) {
    this.restMillis = restMillis
    this.world = world
    this.isStale = isStale
    this.checker = new OneHolder(world.findings)
  }

  get all(): ReadonlyArray<Effect.Effect<void>> {
    return ["a", "b", "c"].map((name) => this.contender(name))
  }

  private contender(name: string): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { findings, sim } = this.world
      const line = yield* LockQueue.make({ ttlMillis }, () => drawLeaseId(sim.numbers))
      while (!this.world.isOver) {
        yield* Effect.sleep(sim.numbers.below(this.restMillis))
        const leader = this.world.cluster.readyLeader()
        if (leader === undefined || !isWatchable(this.world, leader)) continue
        const held = line.atFront(`${mark}k`, "value of a holder", ({ fencing }) =>
          Effect.sync(() => this.checker.takes(name, fencing)).pipe(
            Effect.andThen(Effect.sleep(sim.numbers.below(holdMillisMax))),
            Effect.ensuring(Effect.sync(() => this.checker.leaves()))
          )
        )
        const exit = yield* Effect.exit(held)
        findings.reach(Exit.isSuccess(exit) ? "lockTaken" : "lockNotTaken")
      }
    }).pipe(
      Effect.scoped,
      Effect.provideService(KvStore, this.store),
      Effect.provideService(Leases, this.leases),
      Effect.provideService(Watch, this.watch)
    )
  }

  private get store(): KvStore["Service"] {
    const send = <A, E>(
      call: (store: KvStore["Service"]) => Effect.Effect<A, E>,
      isAnywhere = false
    ) => this.callWithRetries(Effect.flatMap(KvStore, call), isAnywhere) as Effect.Effect<A, E>
    const stale = this.isStale ? { stale: true } : {}
    return KvStore.of({
      put: (...args) => send((store) => store.put(...args)),
      delete: (...args) => send((store) => store.delete(...args)),
      get: (key) => send((store) => store.get(key, stale)),
      range: (options) => send((store) => store.range({ ...options, ...stale }), this.isStale),
      txn: (...args) => send((store) => store.txn(...args)),
      openSession: (...args) => send((store) => store.openSession(...args)),
      closeSession: (...args) => send((store) => store.closeSession(...args))
    })
  }

  /** Locks assume that clocks run at the same rate. Simulated clocks drift, so leases get a longer TTL. */
  private get leases(): Leases["Service"] {
    const send = <A, E>(call: (leases: Leases["Service"]) => Effect.Effect<A, E>) =>
      this.callWithRetries(Effect.flatMap(Leases, call)) as Effect.Effect<A, E>
    return Leases.of({
      grant: ({ leaseId, ttlMillis: own }) =>
        send((leases) => leases.grant({ leaseId, ttlMillis: Math.ceil(own * clockRateMax) })),
      keepAlive: (leaseId) => send((leases) => leases.keepAlive(leaseId)),
      revoke: (leaseId) => send((leases) => leases.revoke(leaseId)),
      list: send((leases) => leases.list)
    })
  }

  private get watch(): Watch["Service"] {
    const next = (options: WatchOptions, from: Revision | undefined) =>
      Effect.gen({ self: this }, function* () {
        const { cluster } = this.world
        const name = this.world.pick(cluster.openNames)
        if (name === undefined || !isWatchable(this.world, name)) {
          yield* Effect.sleep(20)
          return [[], from] as const
        }
        const request = { ...options, from, marks: true, millis: 200 }
        const result = yield* heardFrom(this.world, name, request)
        if (result?.refusal?._tag === "Compacted") return yield* result.refusal
        // A halted node fails immediately, so wait before the next attempt.
        if (result === undefined || result.refusal !== undefined) yield* Effect.sleep(20)
        const last = result?.sets.at(-1)
        return [
          result?.sets ?? [],
          last === undefined ? from : ((last.revision + 1) as Revision)
        ] as const
      })
    return Watch.of({
      changes: (options) =>
        Stream.paginate(options.from, (from) =>
          Effect.map(next(options, from), ([sets, then]) => [sets, Option.some(then)] as const)
        ),
      keep: () => Effect.die("this node keeps no history")
    })
  }

  /** Calls the leader, or any node. Retries only after transient failures that cannot have been applied. */
  private callWithRetries<A, E>(
    effect: Effect.Effect<A, E, NodeServices>,
    isAnywhere = false
  ): Effect.Effect<A, unknown> {
    return Effect.gen({ self: this }, function* () {
      for (let attempt = 0; attempt < attemptsMax; attempt++) {
        const { cluster } = this.world
        const name = isAnywhere ? this.world.pick(cluster.openNames) : cluster.readyLeader()
        const answer = name === undefined ? undefined : yield* this.world.call(name, effect)
        if (answer === "lost") return yield* new LeaderLost({ leader: 0, cause: "no answer" })
        if (answer !== undefined) {
          if (Exit.isSuccess(answer)) return answer.value
          const isTransient = FailureMeaning.isTemporary({ _tag: tagOf(answer.cause) })
          if (!isTransient || !isDefinite(answer.cause)) {
            return yield* Effect.fail(Cause.squash(answer.cause))
          }
        }
        yield* Effect.sleep(20)
      }
      return yield* new NotLeader({ leader: undefined })
    })
  }
}
