/**
 * Who holds leases in a simulated cluster, with a key under each: keeps them alive for a while, and revokes
 * them or is not heard of any more.
 *
 * A node's clock may run too fast, so a holder counts on less than it was told.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { LeaseId } from "../../src/domain/Ids.ts"
import * as LeaseRecord from "../../src/domain/lease/LeaseRecord.ts"
import { KvStore } from "../../src/services/requests/KvStore.ts"
import { Leases } from "../../src/services/requests/Leases.ts"
import type { SeededNumbers } from "../support/SeededNumbers.ts"
import { mark } from "./invariants/ChangesTold.ts"
import { LeasesKept } from "./invariants/LeasesKept.ts"
import { isWatchable } from "./Watchers.ts"
import type { World } from "./World.ts"

export const ttlMillis = 1_000
/** No clock of a node is faster (`Program.ts`). */
export const clockRateMax = 1.4
/** In the end: its time by the slowest clock, again by a new leader, and the entry. */
const endMillisMax = 6_000

/** A run is the same again only where also these are: the state has its rows in the order of their keys. */
export const drawLeaseId = (numbers: SeededNumbers): LeaseId =>
  LeaseId.make(Array.from({ length: 32 }, () => numbers.below(16).toString(16)).join(""))

export class LeaseHolders {
  private readonly world: World
  private readonly kept: LeasesKept

  constructor(world: World) {
    this.world = world
    this.kept = new LeasesKept(world.findings)
  }

  get all(): ReadonlyArray<Effect.Effect<void>> {
    return [this.holder("l0"), this.holder("l1")]
  }

  /** Nobody keeps any alive: they end, and their keys with them. */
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
      for (const key of this.kept.keys) {
        const isThere = tablesOf(leader).kv.get(Buffer.from(key).toString("latin1")) !== undefined
        findings.expect(!isThere, "lease", () => `${key} outlives its lease`)
      }
    })
  }

  private holder(name: string): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { findings, sim } = this.world
      for (let number = 0; !this.world.isOver; number++) {
        yield* Effect.sleep(sim.numbers.below(200))
        const key = `${mark}${name}.${number}`
        const leaseId = yield* this.granted(key)
        if (leaseId === undefined) continue
        findings.reach("leaseGranted")
        for (let looks = sim.numbers.below(8); looks > 0 && !this.world.isOver; looks--) {
          yield* Effect.sleep(sim.numbers.below(300))
          yield* this.keepAlive(leaseId, key)
          yield* this.look(key)
        }
        if (sim.numbers.below(3) > 0) continue
        const answer = yield* this.ask(Effect.flatMap(Leases, (leases) => leases.revoke(leaseId)))
        if (answer === undefined) continue
        this.kept.ends(key)
        yield* this.look(key)
      }
    })
  }

  /** With that key under it. */
  private granted(key: string): Effect.Effect<LeaseId | undefined> {
    return Effect.gen({ self: this }, function* () {
      const leaseId = drawLeaseId(this.world.sim.numbers)
      const until = this.promise
      const granting = Effect.flatMap(Leases, (leases) => leases.grant({ leaseId, ttlMillis }))
      if ((yield* this.ask(granting)) === undefined) return undefined
      const value = Buffer.from("value of a holder")
      const putting = Effect.flatMap(KvStore, (store) =>
        store.put(Buffer.from(key), value, { lease: leaseId })
      )
      if ((yield* this.ask(putting)) === undefined) return undefined
      this.kept.keeps(key, until)
      return leaseId
    })
  }

  private keepAlive(leaseId: LeaseId, key: string): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const until = this.promise
      const asked = yield* this.ask(Effect.flatMap(Leases, (it) => it.keepAlive(leaseId)))
      if (asked !== undefined) this.kept.keeps(key, until)
    })
  }

  /** What a holder may count on that asks now. */
  private get promise(): number {
    return this.world.sim.currentTimeMillisUnsafe() + ttlMillis / clockRateMax
  }

  private look(key: string): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const name = this.world.pick(this.world.cluster.openNames)
      if (name === undefined) return
      const get = Effect.flatMap(KvStore, (store) => store.get(Buffer.from(key)))
      const answer = yield* this.world.call(name, get, 700)
      if (answer === "lost" || Exit.isFailure(answer)) return
      this.kept.seen(key, answer.value !== undefined, this.world.sim.currentTimeMillisUnsafe())
    })
  }

  /** Who leads, once; `undefined` if that was no success, as far as is known. */
  private ask<A, E>(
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
