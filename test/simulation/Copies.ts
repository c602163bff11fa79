/**
 * Copies of a simulated cluster, taken of all disks in one moment, while it lives on. Each copy lives on
 * too, and then members of different lives are put into one cluster. All that any of them seals goes into
 * the table of nonces of the cluster (SPEC §6, §19: I9).
 *
 * Nothing else is judged: the histories of two lives are not one. The members of a life have not seen each
 * other before. So they accept mixtures that real members, which remember each other's openings, refuse.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { SessionId } from "../../src/domain/log/Request.ts"
import { clusterId } from "../support/MemoryCluster.ts"
import { SealedInAnyLife } from "./invariants/SealedInAnyLife.ts"
import { keks } from "./KekChange.ts"
import { Life } from "./Life.ts"
import { restores } from "./Restores.ts"
import { Sim } from "./Sim.ts"
import { SimulatedDisk } from "./SimulatedDisk.ts"
import type { World } from "./World.ts"

type Disks = ReadonlyArray<SimulatedDisk>

/** Each of them writes other values. */
const lives = ["first copy", "second copy"] as const
const writes = 4
/** Some times what they take; members of a mixture may ask each other for ever. */
const stepsMax = 40_000

export class Copies {
  private readonly world: World
  private readonly sim: Sim
  private readonly watch: SealedInAnyLife
  private names: ReadonlyArray<string> = []
  private copies: ReadonlyArray<Disks> = []

  constructor(world: World) {
    this.world = world
    // Not the one that the cluster runs in, which goes on as if there were no copies.
    this.sim = new Sim(world.program.seed ^ 0xc09135)
    this.watch = new SealedInAnyLife(world.watch.nonces, { clusterId, keks })
  }

  /** Somebody copies all disks, whatever is going on. */
  take(): void {
    this.names = [...this.world.nameOf.values()]
    this.copies = lives.map(() => this.copied)
  }

  /** When the cluster that was copied has written its last. */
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
      const original = this.copied
      for (const disk of original) this.watch.begins(disk)
      for (const [at, disks] of this.copies.entries()) {
        if (yield* this.lives(disks, lives[at]!)) this.world.findings.reach("copyLivedOn")
      }
      yield* this.restored
      const mixture = this.mixtureOf([original, ...this.copies])
      if (yield* this.lives(mixture, "mixture")) this.world.findings.reach("copiesMixed")
    })
  }

  /** One member is left, and its disk is whole. */
  private get restored(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { findings, program } = this.world
      const left = this.copied[this.sim.numbers.below(this.names.length)]!
      if (left.isDamaged || left.local === undefined) return
      const disk = new SimulatedDisk("new", this.watch)
      const restoring = restores({ left, disk, seed: program.seed * 10 + 7 })
      // Let in, and told nothing yet.
      const exit = yield* Effect.exit(Effect.catchTag(restoring, "NeverAMember", () => Effect.void))
      if (Exit.isFailure(exit)) return findings.violated("restore", Cause.pretty(exit.cause))
      if (exit.value !== undefined) return findings.violated("restore", exit.value)
      findings.reach("restored")
    })
  }

  /** True if it has taken all that it was given. */
  private lives(disks: Disks, what: string): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function* () {
      // Now and then the random bytes of one life come again in another, as with a copied memory.
      const seed = this.world.program.seed * 10 + this.sim.numbers.below(3)
      const life = new Life({ disks, seed })
      const session = { sessionId: SessionId.make("5e".repeat(16)), sequence: 1 }
      let isTaken = (yield* life.start) && (yield* life.cutsOver)
      for (let at = 0; at < writes && isTaken; at++) {
        const [key, value] = [`w${at % 3}`, `value ${at} of the ${what}`]
        isTaken = yield* life.put(key, value)
        const once = { ...session, sequence: session.sequence + at }
        isTaken &&= yield* life.putOnce(once, { key: "last", read: key, value })
      }
      yield* life.stop
      return isTaken
    })
  }

  /** Of each member the disk of one life, and not of the same for all. */
  private mixtureOf(all: ReadonlyArray<Disks>): Disks {
    const first = this.sim.numbers.below(all.length)
    return this.names.map((_, at) => {
      const life = at < 2 ? first + at : this.sim.numbers.below(all.length)
      return all[life % all.length]![at]!
    })
  }

  private get copied(): Disks {
    return this.names.map((name) => this.world.disk(name).copy(this.watch))
  }
}
