/**
 * The faults of a run with operators. Each is aimed at a step of a procedure: at the arrival of one of its
 * requests, or at an entry that one of them has caused.
 */
import * as Effect from "effect/Effect"
import type { World } from "../World.ts"
import { type ClusterHistory, namesOf, type State } from "./ClusterHistory.ts"

export const kinds = [
  "crash",
  "pause",
  "isolation",
  "cut",
  "lateMessages",
  "slowKekSource",
  "interruption",
  "slowRequest"
] as const

type Kind = (typeof kinds)[number]

/** The faults that are most dangerous at a step. Half of the runs aim them at that step every time. */
const worstAt: Readonly<Record<string, Kind>> = {
  RewriteByCopy: "lateMessages",
  UpgradeFinish: "pause",
  UpgradeToNewest: "pause",
  AccessRenewKey: "slowRequest",
  SlotsRemove: "interruption",
  MemberAdd: "interruption",
  MemberRemove: "pause",
  levelEntry: "crash",
  learnerEntry: "crash"
}

const stepOf = (before: State, after: State): string => {
  if (after.members.level > before.members.level) return "levelEntry"
  return after.members.byId.size > before.members.byId.size ? "learnerEntry" : "entry"
}

export class StepFaults {
  /** Each function interrupts one running procedure. */
  readonly interrupts = new Set<() => void>()
  /** Also true until the story's faults begin. */
  isOver = true
  private readonly world: World
  private readonly history: ClusterHistory
  /** One in this many steps gets a fault. */
  private readonly rarity: number

  constructor(world: World, history: ClusterHistory) {
    this.world = world
    this.history = history
    this.rarity = world.pick([2, 4, 10])!
    history.listeners.push((before, after) => {
      const step = stepOf(before, after)
      if (world.sim.numbers.below(2) === 0 || this.worstAt(step)) this.aimAt(step, false)
    })
  }

  private worstAt(step: string): Kind | undefined {
    return this.world.program.seed % 2 === 0 ? worstAt[step] : undefined
  }

  /** May start a fault. Returns for how many milliseconds the request is held up. */
  aimAt(step: string, isRequest = true): number {
    const { world } = this
    const { below } = world.sim.numbers
    const worst = this.worstAt(step)
    if (this.isOver || (worst === undefined && below(this.rarity) > 0)) return 0
    const kind = worst ?? world.pick(kinds.filter((kind) => kind !== "slowRequest" || isRequest))!
    const millis = 50 + below(world.pick([500, 3_000, 6_000])!)
    world.findings.reach(`${kind} at ${step}`)
    if (kind === "slowRequest") return millis
    const strike = () => {
      const isAtLeader = worst === undefined ? below(2) === 0 : step === "learnerEntry"
      const leader = isAtLeader ? world.cluster.leader() : undefined
      this.strike(kind, leader ?? world.pick(namesOf(this.history.now))!, millis)
    }
    if (below(2) === 0) {
      world.endsAfter(below(25), strike)
      return 0
    }
    // The fault comes first. A request then arrives before the other members can notice the fault.
    world.sim.afterTurn(strike)
    return below(25)
  }

  strike(kind: Exclude<Kind, "slowRequest">, name: string, millis: number): void {
    const { world } = this
    const { network } = world
    const id = network.idOf(name)
    if (id === undefined) return
    world.log(`fault: ${kind} of ${name} for ${millis} ms`)
    switch (kind) {
      case "interruption":
        return world.pick([...this.interrupts])?.()
      case "crash": {
        world.lasts(millis + 1_000)
        const restart = Effect.sync(
          () => namesOf(this.history.now).includes(name as never) && world.start(name)
        )
        return void world.outside.fork(
          Effect.andThen(
            world.crash([name], world.sim.numbers.below(3) / 2),
            Effect.delay(restart, millis)
          )
        )
      }
      case "pause":
        if (world.node(name).isOff) return
        world.node(name).processor.pause()
        return world.endsAfter(millis, () => world.node(name).processor.resume())
      case "isolation":
        return world.endsAfter(millis, network.isolate(id))
      case "cut":
        return this.cut(name, world.pick(namesOf(this.history.now))!, millis)
      case "lateMessages":
        network.lateMillis.set(id, world.sim.numbers.below(3_000))
        return world.endsAfter(millis, () => network.lateMillis.delete(id))
      case "slowKekSource": {
        const { kekSource } = world.disk(name)
        kekSource.millis = millis
        return world.endsAfter(millis, () => {
          kekSource.millis = 0
        })
      }
    }
  }

  cut(one: string, other: string, millis: number): void {
    const { network } = this.world
    const [from = 0, to = 0] = [network.idOf(one), network.idOf(other)]
    for (const heal of [network.cut(from, to), network.cut(to, from)])
      this.world.endsAfter(millis, heal)
  }
}
