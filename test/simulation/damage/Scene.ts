/**
 * What every run of the story has: a supervisor, clients, checks, and the invariants of a repair (SPEC §26).
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Result from "effect/Result"
import * as HardStateRecord from "../../../src/domain/replication/log/HardStateRecord.ts"
import type { HardState } from "../../../src/domain/replication/raft/HardState.ts"
import type { ClusterCheck } from "../../../src/domain/server/api/CheckApi.ts"
import type { Client } from "../../../src/layers/procedures/ProcedureClient.ts"
import { DamageMark } from "../../../src/services/replication/DamageMark.ts"
import type { KvStore } from "../../../src/services/store/KvStore.ts"
import { isDefinite } from "../ClusterCalls.ts"
import { namesOf } from "../operators/ClusterHistory.ts"
import type { Stage } from "../operators/Tasks.ts"
import { groupId } from "../SimulatedDisk.ts"
import type { World } from "../World.ts"
import { StateFaults } from "./StateFaults.ts"

/** Clients use the busy keys all the time, and read the quiet keys only at the end. */
export const busyKeys: ReadonlyArray<string> = [..."acegik"].map((letter) => `busy/${letter}`)
export const quietKeys: ReadonlyArray<string> = [..."acegik"].map((letter) => `quiet/${letter}`)

const repairMillisMax = 60_000

export class Scene {
  readonly stage: Stage
  readonly world: World
  readonly damage: StateFaults
  /** Whether only one part of the story runs. */
  readonly isAlone: boolean
  /** The nodes that the supervisor leaves alone. */
  readonly held = new Set<string>()
  /** How many more writes of a rebuild may be hit by a power loss. */
  crashCount = 0
  /** How far each member had compacted its log when it learned of its damage. */
  private readonly compactedAtMark = new Map<string, number>()
  private readonly store: KvStore["Service"]

  constructor(stage: Stage, store: KvStore["Service"], isAlone: boolean) {
    this.isAlone = isAlone
    this.stage = stage
    this.store = store
    this.world = stage.world
    this.damage = new StateFaults(stage.world)
    for (const name of this.world.names) this.watchLog(name)
    this.world.alarms.onMark = (name, reason) => {
      this.world.log(`${name} has the mark ${reason}`)
      const { beginsAfter, mark } = this.world.disk(name)
      if (mark === undefined) this.compactedAtMark.set(name, beginsAfter)
      this.world.findings.reach(`mark ${reason}`)
    }
  }

  get members(): ReadonlyArray<string> {
    return namesOf(this.stage.history.now)
  }

  /** Restarts each member that has halted, or has failed to start. */
  get supervisor(): Effect.Effect<never> {
    return Effect.gen({ self: this }, function* () {
      yield* Effect.sleep(100 + this.world.sim.numbers.below(600))
      this.endIfStranded()
      for (const name of this.members) {
        const isDue =
          this.world.node(name).phase === "halted" || this.world.disk(name).isStateDamaged
        if (isDue && !this.held.has(name)) yield* this.world.revive(name)
      }
    }).pipe(Effect.forever)
  }

  get client(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { world } = this
      while (!world.isOver) {
        yield* this.write(world.pick(busyKeys)!)
        yield* this.read(world.pick(this.members)!, world.pick(busyKeys)!)
        yield* Effect.sleep(world.sim.numbers.below(world.pick([10, 900, 1_500])!))
      }
    })
  }

  ask<A, E>(
    name: string,
    call: (client: Client) => Effect.Effect<A, E>
  ): Effect.Effect<Exit.Exit<A, unknown>> {
    return Effect.flatMap(this.world.rpc.connect([name]), call).pipe(
      Effect.scoped,
      Effect.timeout(15_000),
      Effect.exit
    )
  }

  /** Some writes of a busy key have a condition, so that each member decides on a stored value. */
  write(key: string, hasCondition = false): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { findings, sim, watch } = this.world
      const number = watch.reads.next(key)
      const put = {
        _tag: "Put",
        key: Buffer.from(key),
        value: Buffer.from(`value ${number}`)
      } as const
      const exists = {
        _tag: "Value",
        key: put.key,
        operator: "greater",
        value: Buffer.of(0)
      } as const
      const compares =
        hasCondition || (number > 1 && busyKeys.includes(key) && sim.numbers.below(2) === 0)
          ? [exists]
          : []
      const write: Effect.Effect<{ readonly succeeded: boolean }, unknown> =
        compares.length === 0
          ? Effect.as(this.store.put(put.key, put.value), { succeeded: true })
          : this.store.txn({ compares, onSuccess: [put], onFailure: [] })
      const exit = yield* Effect.exit(write)
      if (Exit.isFailure(exit))
        return watch.reads.ended(key, number, isDefinite(exit.cause) ? "failed" : "open")
      findings.expect(exit.value.succeeded, "I10", () => `a true condition on ${key} has failed`)
      watch.reads.ended(key, number, "acknowledged")
    })
  }

  /** Returns false if the read has failed. */
  read(name: string, key: string): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function* () {
      const { reads } = this.world.watch
      const reading = reads.begin(key)
      const exit = yield* this.ask(name, (client) => client.get(key))
      if (Exit.isFailure(exit)) return false
      reads.end(
        reading,
        exit.value ? Number(Buffer.from(exit.value.value).toString().slice(6)) : 0,
        name
      )
      return true
    })
  }

  /** Runs `sealog check`. It must not pass while a member stays off, or while damage stays in place. */
  check(at?: string): Effect.Effect<ClusterCheck | undefined> {
    return Effect.gen({ self: this }, function* () {
      const { damage, members, world } = this
      const offLives = () =>
        this.members
          .filter((name) => world.node(name).isOff)
          .map((name) => `${name} ${world.node(name).unable}`)
      const [before, off] = [damage.standing, offLives()]
      const exit = yield* this.ask(at ?? world.pick(members)!, (client) =>
        client.call("ClusterCheck")
      )
      if (Exit.isFailure(exit)) return undefined
      world.log(
        `check: ${exit.value.members.map(({ nodeName, result }) => `${nodeName} ${result}`).join(", ")}`
      )
      if (!exit.value.isClean) return exit.value
      const missed = damage.standing.filter(
        (each) => before.includes(each) && this.members.includes(each.name)
      )
      for (const { name, table } of missed)
        world.findings.violated("check", `it misses damage in ${table} of ${name}`)
      for (const life of offLives())
        if (off.includes(life)) world.findings.violated("check", `it passes, but ${life}`)
      return exit.value
    })
  }

  /** Repeats `sealog check` until it passes. */
  get checkedClean(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      for (let count = 0; !(yield* this.check())?.isClean; count++) {
        if (count === 20) this.world.findings.violated("repair", "there is no clean check")
        yield* Effect.sleep(500)
      }
    })
  }

  /** Waits until every member runs, and has neither damage nor a mark. */
  get repaired(): Effect.Effect<void> {
    const { cluster } = this.world
    const isHealthy = (name: string) =>
      this.world.node(name).phase === "up" &&
      Context.get(cluster.services(name), DamageMark).current() === undefined &&
      this.damage.standing.every((damage) => damage.name !== name)
    const patience = { invariant: "repair", millisMax: repairMillisMax }
    return this.world.until(
      () => this.members.every(isHealthy),
      "all members are healthy",
      patience
    )
  }

  /** Waits until every member has applied all that is committed now. */
  get caughtUp(): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { world } = this
      const appliedAt = (name: string) =>
        world.node(name).phase === "up" ? world.cluster.applier(name).position.index : -1
      const newest = Math.max(0, ...this.members.map(appliedAt))
      return world.until(
        () => this.members.every((name) => appliedAt(name) >= newest),
        "all have caught up"
      )
    })
  }

  /** Cuts the node's power, and keeps the node down until `work` has ended. */
  whileDown(name: string, work: Effect.Effect<unknown>): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      this.held.add(name)
      yield* this.world.crash([name], 0)
      yield* work
      this.held.delete(name)
      if (this.members.includes(name)) this.world.start(name)
    })
  }

  loseFile(name: string): Effect.Effect<void> {
    return this.whileDown(
      name,
      Effect.sync(() => this.world.node(name).isOff && this.damage.loseFile(name))
    )
  }

  /**
   * Ends the run at a stated limit: every sound member lacks entries that the others had compacted before
   * they knew of their damage. No repair is possible then.
   */
  private endIfStranded(): void {
    const { members, stage, world } = this
    const isMarked = (name: string) =>
      world.disk(name).isStateDamaged && world.disk(name).mark !== undefined
    const compacted = members.filter(isMarked).map((name) => this.compactedAtMark.get(name) ?? 0)
    const sound = members.filter((name) => !isMarked(name))
    if (compacted.length === 0 || !sound.includes(stage.keepers[0]!)) return
    const lastOf = (name: string) => world.disk(name).beginsAfter + world.disk(name).entries.size
    if (Math.max(...sound.map(lastOf)) >= Math.min(...compacted)) return
    world.findings.reach("stranded")
    world.sim.halt()
  }

  /** Checks that term, vote and commit index never go back, and aims power losses at a rebuild's writes. */
  private watchLog(name: string): void {
    const { world } = this
    const disk = world.disk(name)
    let last: HardState | undefined
    disk.onLogWrite = ({ operation, records }) => {
      if (world.node(name).phase === "starting" && disk.isStateDamaged)
        this.rebuildWrote(name, operation)
      const record = records.find((each) => each.name === "hardState")?.record
      if (record === undefined || disk.isRolledBack) return
      const next = Result.getOrThrow(HardStateRecord.decode(groupId, record))
      const { commit, term, vote = next.vote } = last ?? next
      const isForward =
        next.commit >= commit && (next.term > term || (next.term === term && next.vote === vote))
      world.findings.expect(
        isForward,
        "hardState",
        () => `${name} goes from ${JSON.stringify(last)} to ${JSON.stringify(next)}`
      )
      last = next
    }
  }

  private rebuildWrote(name: string, operation: string): void {
    const { world } = this
    if (operation === "install") {
      world.log(`${name} installs a peer's state`)
      world.findings.reach("rebuilt")
    }
    if (this.crashCount === 0 || world.sim.numbers.below(5) > 0) return
    this.crashCount -= 1
    world.findings.reach(`crash at ${operation}`)
    const crash = () => this.stage.faults.strike("crash", name, 50)
    // A later crash hits the transfer that follows the write.
    if (world.sim.numbers.below(3) === 0) world.endsAfter(world.sim.numbers.below(4), crash)
    else world.sim.afterTurn(crash)
  }
}
