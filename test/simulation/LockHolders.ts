/**
 * Who takes a lock in a simulated cluster, one after the other: as a program does that has a client, which
 * rides out elections and goes on at another node.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import * as FailureMeaning from "../../src/domain/api/FailureMeaning.ts"
import { LeaderLost, NotLeader } from "../../src/domain/engine/Errors.ts"
import type { Revision } from "../../src/domain/Ids.ts"
import * as WaitingLine from "../../src/layers/locks/WaitingLine.ts"
import { KvStore } from "../../src/services/requests/KvStore.ts"
import { Leases } from "../../src/services/requests/Leases.ts"
import { Watch, type WatchOptions } from "../../src/services/requests/Watch.ts"
import type { NodeServices } from "../support/MemoryCluster.ts"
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
  private readonly one: OneHolder

  /** `isStale`: who is in line is read from what a node has applied. */
  constructor(world: World, isStale: boolean) {
    this.world = world
    this.isStale = isStale
    this.one = new OneHolder(world.findings)
  }

  get all(): ReadonlyArray<Effect.Effect<void>> {
    return ["a", "b", "c"].map((name) => this.contender(name))
  }

  private contender(name: string): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { findings, sim } = this.world
      const line = yield* WaitingLine.make({ ttlMillis }, () => drawLeaseId(sim.numbers))
      while (!this.world.isOver) {
        yield* Effect.sleep(sim.numbers.below(100))
        const leader = this.world.cluster.readyLeader()
        if (leader === undefined || !isWatchable(this.world, leader)) continue
        const held = line.atFront(`${mark}k`, "value of a holder", ({ fencing }) =>
          Effect.sync(() => this.one.takes(name, fencing)).pipe(
            Effect.andThen(Effect.sleep(sim.numbers.below(holdMillisMax))),
            Effect.ensuring(Effect.sync(() => this.one.leaves()))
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
    const asked = <A, E>(
      call: (store: KvStore["Service"]) => Effect.Effect<A, E>,
      isAnywhere = false
    ) => this.asked(Effect.flatMap(KvStore, call), isAnywhere) as Effect.Effect<A, E>
    const stale = this.isStale ? { stale: true } : {}
    return KvStore.of({
      put: (...given) => asked((store) => store.put(...given)),
      delete: (...given) => asked((store) => store.delete(...given)),
      get: (key) => asked((store) => store.get(key, stale)),
      range: (options) => asked((store) => store.range({ ...options, ...stale }), this.isStale),
      txn: (...given) => asked((store) => store.txn(...given)),
      openSession: (...given) => asked((store) => store.openSession(...given)),
      closeSession: (...given) => asked((store) => store.closeSession(...given))
    })
  }

  /** Clocks run alike where locks are used; here they do not, so a lease is granted for more. */
  private get leases(): Leases["Service"] {
    const asked = <A, E>(call: (leases: Leases["Service"]) => Effect.Effect<A, E>) =>
      this.asked(Effect.flatMap(Leases, call)) as Effect.Effect<A, E>
    return Leases.of({
      grant: ({ leaseId, ttlMillis: own }) =>
        asked((leases) => leases.grant({ leaseId, ttlMillis: Math.ceil(own * clockRateMax) })),
      keepAlive: (leaseId) => asked((leases) => leases.keepAlive(leaseId)),
      revoke: (leaseId) => asked((leases) => leases.revoke(leaseId)),
      list: asked((leases) => leases.list)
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
        const asked = { ...options, from, marks: true, millis: 200 }
        const heard = yield* heardFrom(this.world, name, asked)
        if (heard?.refusal?._tag === "Compacted") return yield* heard.refusal
        // A node that has halted says so at once.
        if (heard === undefined || heard.refusal !== undefined) yield* Effect.sleep(20)
        const last = heard?.sets.at(-1)
        return [
          heard?.sets ?? [],
          last === undefined ? from : ((last.revision + 1) as Revision)
        ] as const
      })
    return Watch.of({
      changes: (options) =>
        Stream.paginate(options.from, (from) =>
          Effect.map(next(options, from), ([sets, then]) => [sets, Option.some(then)] as const)
        ),
      keep: () => Effect.die("nobody has changes kept here")
    })
  }

  /** Whoever leads, until it has an answer or is open. */
  private asked<A, E>(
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
          const isForNow = FailureMeaning.passes({ _tag: tagOf(answer.cause) })
          if (!isForNow || !isDefinite(answer.cause)) {
            return yield* Effect.fail(Cause.squash(answer.cause))
          }
        }
        yield* Effect.sleep(20)
      }
      return yield* new NotLeader({ leader: undefined })
    })
  }
}
