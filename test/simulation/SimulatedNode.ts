/** The simulator's view of a node: its processor, its phase, and whether it can take part in encryption. */
import type * as Fiber from "effect/Fiber"
import type { Struck } from "./Findings.ts"
import type { Sim } from "./Sim.ts"
import { SimProcessor } from "./SimProcessor.ts"
import type { Watch, Watched } from "./Watch.ts"

export class SimulatedNode {
  readonly name: string
  readonly processor: SimProcessor
  phase: "down" | "starting" | "up" | "halted" | "crashing" = "down"
  watched: Watched | undefined = undefined
  /** True once a fault has given the node a reason to stop. */
  mayHalt = false
  /** A removed node does not get a new KEK, so it may refuse to start. */
  hasOldKek = false
  /** The KEK that the node uses from its next start on. */
  kek: "right" | "wrong" | "missing" = "right"
  /** Called when the node rejects a request for lack of space. `undefined` if its disk was never filled. */
  refusesForSpace: Struck | undefined = undefined
  /** Whether a power loss also drops the node's messages that are still in flight. */
  losesSent = false
  /** Counts the node's starts and crashes. */
  life = 0
  /** The simulator's step at which the node last had a turn. */
  ranAt = 0
  /** Runs after each turn of the node. */
  checkTasks = (): void => {}
  private inability: string | undefined = "is down"
  opening: Fiber.Fiber<void, unknown> | undefined = undefined

  constructor(name: string, sim: Sim, watch: Watch) {
    this.name = name
    this.processor = new SimProcessor(sim, () => {
      if (!this.isOff) this.ranAt = sim.steps
      if (!this.isOff) this.checkTasks()
      if (this.watched !== undefined) watch.turned(this.watched)
    })
  }

  /** True while the node has no power. */
  get isOff(): boolean {
    return this.phase === "down" || this.phase === "crashing"
  }

  /** Returns whether the messages that the node sent in that life are lost. */
  hasLost(life: number): boolean {
    return this.losesSent && life !== this.life
  }

  /** Why the node cannot take part in encryption, or `undefined` if it can. The text differs in each life. */
  get unable(): string | undefined {
    return this.inability === undefined ? undefined : `${this.inability} (life ${this.life})`
  }

  /** Records a start or a crash. */
  lives(inability: string | undefined): void {
    this.life += 1
    this.checkTasks = () => {}
    this.inability = inability
  }
}
