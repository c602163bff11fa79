/** Sets the wall clocks of the nodes, and knows the true time. */
import type { World } from "../World.ts"

const epochMillis = Date.UTC(2030, 0)
/** The limits of SPEC §28: for the delay of an answer, and for the distance of clocks that agree. */
const delayMillisMax = 1_000
const toleranceMillis = 2_000
const spreadMillisMax = 60_000

export class WallClocks {
  /** How far the agreed time may be behind the true time, after the faults so far. */
  lagMillisMax: number = delayMillisMax
  /** While a voter is silent, a wrong clock may prolong keys: by a later deadline, or by a later deletion. */
  readonly spreadMillis = { ahead: 0, behind: 0 }
  private readonly world: World
  private readonly behindUntil = new Map<string, number>()

  constructor(world: World) {
    this.world = world
    this.correct()
  }

  get trueMillis(): number {
    return epochMillis + this.world.sim.currentTimeMillisUnsafe()
  }

  wasBehind(name: string, sinceMillis: number): boolean {
    return (this.behindUntil.get(name) ?? 0) >= sinceMillis
  }

  /** Makes these clocks wrong by the same amount. */
  shift(names: ReadonlyArray<string>, millis: number): void {
    this.world.log(`clock: ${names} off by ${millis} ms`)
    for (const name of names)
      this.world.node(name).processor.wallOffsetMillis = epochMillis + millis
    if (Math.abs(millis) <= spreadMillisMax && 2 * names.length < this.world.program.founders)
      this.spreadMillis[millis > 0 ? "ahead" : "behind"] = Math.abs(millis)
    if (millis >= 0) return
    for (const name of names) this.behindUntil.set(name, Number.POSITIVE_INFINITY)
    const canWin = -millis <= toleranceMillis || 2 * names.length > this.world.program.founders
    if (canWin) this.lagMillisMax = Math.max(this.lagMillisMax, delayMillisMax - millis)
  }

  correct(): void {
    this.shift(this.world.names, 0)
    for (const [name, millis] of this.behindUntil)
      this.behindUntil.set(name, Math.min(millis, this.trueMillis))
  }
}
