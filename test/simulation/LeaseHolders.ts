/**
 * The lease holders of a simulated cluster. Each attaches a key to its lease and renews the lease for a
 * while. It then either revokes the lease or lets it expire.
 *
 * A node's clock may run fast, so a holder relies on less than the TTL that it was granted.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { LeaseId } from "../../src/domain/Ids.ts"
import * as LeaseRecord from "../../src/domain/store/lease/LeaseRecord.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { Leases } from "../../src/services/store/Leases.ts"
import type { SeededNumbers } from "../support/SeededNumbers.ts"
import { mark } from "./invariants/ChangesTold.ts"
import { LeasesKept } from "./invariants/LeasesKept.ts"
import { isWatchable } from "./Watchers.ts"
import type { World } from "./World.ts"

export const ttlMillis = 1_000
/** The fastest rate of any node's clock (`Program.ts`). */
export const clockRateMax = 1.4
/** The final wait for expiry: the TTL on the slowest clock, again after a leader change, plus the entry. */
const endMillisMax = 6_000

/** Lease ids come from the seed, because the state orders its rows by key and runs must be reproducible. */
export const drawLeaseId = (numbers: SeededNumbers): LeaseId =>
  LeaseId.make(Array.from({ length: 32 }, () => numbers.below(16).toString(16)).join(""))

export class LeaseHolders {
  private readonly world: World
  private readonly checker: LeasesKept

  constructor(world: World) {
    this.world = world
    this.checker = new LeasesKept(world.findings)
  }

  get all(): ReadonlyArray<Effect.Effect<void>> {
    return [this.holder("l0"), this.holder("l1")]
  }

  /** Checks that all leases expire once renewals stop, and that their keys are deleted. */
  get end(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { cluster, findings } = this.world
      const tablesOf = (name: string) => cluster.disk(name).tables
      const isOver = () => {
        const leader = cluster.readyLeader()
        return (
          leader !== undefined &&
          tablesOf(leader).leases.range({ from: LeaseRecord.leasesFrom, limit: 1 }).length === 0
        )
      }
      yield* this.world.until(isOver, "every lease has ended", {
        invariant: "lease",
        millisMax: endMillisMax
      })
      const leader = cluster.readyLeader()
      if (leader === undefined) return
      for (const key of this.checker.keys) {
        const exists = tablesOf(leader).kv.get(Buffer.from(key).toString("latin1")) !== undefined
        findings.expect(!exists, "lease", () => `${key} outlives its lease`)
      }
    })
  }

  private holder(name: string): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { findings, sim } = this.world
      for (let number = 0; !this.world.isOver; number++) {
        yield* Effect.sleep(sim.numbers.below(200))
        const key = `${mark}${name}.${number}`
        const leaseId = yield* this.grant(key)
        if (leaseId === undefined) continue
        findings.reach("leaseGranted")
        for (
          let renewalsLeft = sim.numbers.below(8);
          renewalsLeft > 0 && !this.world.isOver;
          renewalsLeft--
        ) {
          yield* Effect.sleep(sim.numbers.below(300))
          yield* this.keepAlive(leaseId, key)
          yield* this.checkKey(key)
        }
        if (sim.numbers.below(3) > 0) continue
        const answer = yield* this.callLeader(
          Effect.flatMap(Leases, (leases) => leases.revoke(leaseId))
        )
        if (answer === undefined) continue
        this.checker.ends(key)
        yield* this.checkKey(key)
      }
    })
  }

  /** Grants a lease and attaches `key` to it. */
  private grant(key: string): Effect.Effect<LeaseId | undefined> {
    return Effect.gen({ self: this }, function* () {
      const leaseId = drawLeaseId(this.world.sim.numbers)
      const until = this.validUntil
      const granting = Effect.flatMap(Leases, (leases) => leases.grant({ leaseId, ttlMillis }))
      if ((yield* this.callLeader(granting)) === undefined) return undefined
      const value = Buffer.from("value of a holder")
      const putting = Effect.flatMap(KvStore, (store) =>
        store.put(Buffer.from(key), value, { lease: leaseId })
      )
      if ((yield* this.callLeader(putting)) === undefined) return undefined
      this.checker.keeps(key, until)
      return leaseId
    })
  }

  private keepAlive(leaseId: LeaseId, key: string): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const until = this.validUntil
      const renewal = yield* this.callLeader(Effect.flatMap(Leases, (it) => it.keepAlive(leaseId)))
      if (renewal !== undefined) this.checker.keeps(key, until)
    })
  }

  /** The time until which a holder can rely on a lease that it grants or renews now. */
  private get validUntil(): number {
    return this.world.sim.currentTimeMillisUnsafe() + ttlMillis / clockRateMax
  }

  private checkKey(key: string): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const name = this.world.pick(this.world.cluster.openNames)
      if (name === undefined) return
      const get = Effect.flatMap(KvStore, (store) => store.get(Buffer.from(key)))
      const answer = yield* this.world.call(name, get, 700)
      if (answer === "lost" || Exit.isFailure(answer)) return
      this.checker.seen(key, answer.value !== undefined, this.world.sim.currentTimeMillisUnsafe())
    })
  }

  /** Calls the leader once. Returns `undefined` unless the call is known to have succeeded. */
  private callLeader<A, E>(
    effect: Parameters<typeof this.world.call<A, E>>[1]
  ): Effect.Effect<A | undefined> {
    return Effect.gen({ self: this }, function* () {
      const name = this.world.cluster.readyLeader()
      if (name === undefined || !isWatchable(this.world, name)) return undefined
      const answer = yield* this.world.call(name, effect)
      return answer !== "lost" && Exit.isSuccess(answer) ? answer.value : undefined
    })
  }
}
