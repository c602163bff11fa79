/**
 * Copies all disks of a running cluster at one instant. Each copy then runs as a cluster, and finally members
 * of different copies are mixed into one cluster. Everything that they seal goes into the original cluster's
 * nonce table (SPEC §6, §19: I9).
 *
 * Each disk must also keep the invariant `names`. Nothing else is checked, because the histories of the
 * copies diverge. The members of a copy do not remember each other's openings, so they accept mixtures that
 * real members would refuse.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { SessionId } from "../../src/domain/replication/log/Request.ts"
import { clusterId } from "../support/TestCluster.ts"
import { SealedInAnyLife } from "./invariants/SealedInAnyLife.ts"
import { keks } from "./Keks.ts"
import { Life } from "./Life.ts"
import { restores } from "./Restores.ts"
import { Sim } from "./Sim.ts"
import { SimulatedDisk } from "./SimulatedDisk.ts"
import type { World } from "./World.ts"

type Disks = ReadonlyArray<SimulatedDisk>

/** Labels that make each copy write different values. */
const lives = ["first copy", "second copy"] as const
const writes = 4
/** Several times the usual number of turns. The members of a mixture may exchange messages forever. */
const stepsMax = 40_000

export class Copies {
  private readonly world: World
  private readonly sim: Sim
  private readonly watch: SealedInAnyLife
  private names: ReadonlyArray<string> = []
  private copies: ReadonlyArray<Disks> = []

  constructor(world: World) {
    this.world = world
    // A separate simulation, so that the original cluster runs as if there were no copies.
    this.sim = new Sim(world.program.seed ^ 0xc09135)
    this.watch = new SealedInAnyLife(world.findings, world.watch.nonces, { clusterId, keks })
  }

  /** Copies all disks now, whatever the nodes are doing. */
  take(): void {
    this.names = [...this.world.nameOf.values()]
    this.copies = lives.map(() => this.freshCopy)
  }

  /** Runs the copies. Call it after the original cluster's last write. */
  live(): void {
    const { findings } = this.world
    this.sim.stepsMax = stepsMax
    const exit = this.sim.runUnlessHalted(this.program)
    if (exit !== undefined && Exit.isFailure(exit))
      findings.violated("copies", Cause.pretty(exit.cause))
    this.world.note(`${this.sim.traceHash}`)
  }

  private get program(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const original = this.freshCopy
      for (const disk of original) this.watch.begins(disk)
      for (const [at, disks] of this.copies.entries()) {
        if (yield* this.runCluster(disks, lives[at]!)) this.world.findings.reach("copyLivedOn")
      }
      if (this.watch.files.reached.has("sealedFile")) this.world.findings.reach("sealedCopy")
      yield* this.restoreFromSurvivor
      const mixture = this.mixtureOf([original, ...this.copies])
      if (yield* this.runCluster(mixture, "mixture")) this.world.findings.reach("copiesMixed")
    })
  }

  /** Restores a cluster from the undamaged disk of a single surviving member. */
  private get restoreFromSurvivor(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { findings, program } = this.world
      const survivor = this.freshCopy[this.sim.numbers.below(this.names.length)]!
      if (survivor.isDamaged || survivor.local === undefined) return
      const disk = new SimulatedDisk("new", this.watch)
      const restoring = restores({ left: survivor, disk, seed: program.seed * 10 + 7 })
      // `NeverAMember`: the node was admitted, but had not received any entry yet.
      const exit = yield* Effect.exit(Effect.catchTag(restoring, "NeverAMember", () => Effect.void))
      if (Exit.isFailure(exit)) return findings.violated("restore", Cause.pretty(exit.cause))
      if (exit.value !== undefined) return findings.violated("restore", exit.value)
      disk.inspect("the run")
      findings.reach("restored")
    })
  }

  /** Runs a cluster on these disks. Returns true if it cut over and accepted all writes. */
  private runCluster(disks: Disks, label: string): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function* () {
      // Copies sometimes share their random bytes, as they would if their memory had been copied too.
      const seed = this.world.program.seed * 10 + this.sim.numbers.below(3)
      const life = new Life({ disks, seed })
      const session = { sessionId: SessionId.make("5e".repeat(16)), sequence: 1 }
      let isAccepted = (yield* life.start) && (yield* life.cutsOver)
      for (let at = 0; at < writes && isAccepted; at++) {
        const [key, value] = [`w${at % 3}`, `value ${at} of the ${label}`]
        isAccepted = yield* life.put(key, value)
        const once = { ...session, sequence: session.sequence + at }
        isAccepted &&= yield* life.putOnce(once, { key: "last", read: key, value })
      }
      yield* life.stop
      for (const disk of disks) disk.inspect("the run")
      return isAccepted
    })
  }

  /** Picks each member's disk from one of the copies, using at least two different copies. */
  private mixtureOf(all: ReadonlyArray<Disks>): Disks {
    const first = this.sim.numbers.below(all.length)
    return this.names.map((_, at) => {
      const life = at < 2 ? first + at : this.sim.numbers.below(all.length)
      return all[life % all.length]![at]!
    })
  }

  private get freshCopy(): Disks {
    return this.names.map((name) => this.world.disk(name).copy(this.watch))
  }
}
