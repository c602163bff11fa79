/** A cluster in a round of slow disks, and the time that its work may take. */
import * as Effect from "effect/Effect"
import type { SocketNetwork } from "../outage/SocketNetwork.ts"
import type { World } from "../World.ts"
import { commitMillisOf, hangMillisOf, hasFastMajority, type Round } from "./Round.ts"

/** The time that some work may take on fast disks, and how many slow commits it may wait for besides. */
export interface Limit {
  readonly invariant: string
  readonly millis: number
  readonly commitCount: number
}

export interface Scene {
  readonly world: World
  readonly sockets: SocketNetwork
  readonly round: Round
  readonly names: ReadonlyArray<string>
  /** The leader before the fault. */
  readonly leader: string
  /** The follower whose disk fails, or that must catch up. A node that is alone stands in for it. */
  readonly follower: string
  readonly victims: ReadonlyArray<string>
  readonly faultAtMillis: number
}

export const hangEndOf = ({ faultAtMillis, round }: Scene): number =>
  faultAtMillis + hangMillisOf(round)

/** A shipped client with default settings. It knows all members, and tries `first` first. */
export const clientAt = ({ names, sockets }: Scene, first: string) =>
  sockets.clientOf([first, ...names.filter((name) => name !== first)], {
    caller: { _tag: "Operator" }
  })

/** Reports work that exceeds its limit. The work needs the failing disks, so a hang does not count. */
export const inTime = <A, E, R>(
  scene: Scene,
  what: string,
  limit: Limit,
  work: Effect.Effect<A, E, R>
) =>
  Effect.suspend(() => {
    const hangMillis = Math.max(0, hangEndOf(scene) - scene.world.sim.currentTimeMillisUnsafe())
    const millis = limit.millis + hangMillis + limit.commitCount * commitMillisOf(scene.round)
    return within(scene, what, { ...limit, millis }, work)
  })

/**
 * `inTime` for a client of `member`. If a majority is fast, a hang excuses no delay, because the client must
 * move. A steadily slow member keeps its clients, so only they may wait for it.
 * Any client can be one of the leader's.
 */
export const servedInTime = <A, E, R>(
  scene: Scene,
  member: string,
  what: string,
  limit: Limit,
  work: Effect.Effect<A, E, R>
) => {
  const { leader, round, victims } = scene
  const isSlowed =
    (victims.includes(member) || victims.includes(leader)) && hangMillisOf(round) === 0
  return (hasFastMajority(round) && !isSlowed ? within : inTime)(
    scene,
    `${what} at ${member}`,
    limit,
    work
  )
}

const within = <A, E, R>(
  { world: { findings, sim } }: Scene,
  what: string,
  { invariant, millis }: Limit,
  work: Effect.Effect<A, E, R>
) =>
  Effect.suspend(() => {
    const text = `not within ${Math.round(millis)} ms: ${what}`
    const cancel = sim.after(millis, () => findings.violated(invariant, text))
    return Effect.ensuring(work, Effect.sync(cancel))
  })

/** Waits until `holds` returns true. */
export const until = Effect.fnUntraced(function* (holds: () => boolean) {
  while (!holds()) yield* Effect.sleep(100)
})
