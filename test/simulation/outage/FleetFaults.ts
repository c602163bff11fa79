/** The faults that strike a fleet's cluster. Clients reach every node that runs. */
import * as Effect from "effect/Effect"
import type { Parts } from "./FleetClient.ts"
import type { Span } from "./FleetHistory.ts"

interface Scene extends Parts {
  readonly leader: string
  readonly followers: ReadonlyArray<string>
  /** The fault begins now, and heals at the end of this span. */
  readonly span: Span
}

interface Fault {
  /** The nodes that form a majority during the fault, if there is one. */
  readonly working: ReadonlyArray<string>
  /** Ends once the fault has healed. */
  readonly run: Effect.Effect<void>
}

const kill = Effect.fnUntraced(function* (scene: Scene, victims: ReadonlyArray<string>) {
  const { sockets, span, world } = scene
  for (const name of victims) sockets.closeAll(name)
  yield* world.crash(victims, world.sim.numbers.below(2))
  yield* world.sleepUntil(span.until)
  for (const name of victims) world.start(name)
})

const freeze = Effect.fnUntraced(function* (scene: Scene, victims: ReadonlyArray<string>) {
  const { history, span, world } = scene
  for (const name of victims) {
    history.freezes.set(name, span)
    world.node(name).processor.pause()
  }
  yield* world.sleepUntil(span.until)
  for (const name of victims) world.node(name).processor.resume()
})

/** Cuts the links between the leader and these followers. */
const cut = Effect.fnUntraced(function* (scene: Scene, followers: ReadonlyArray<string>) {
  const { leader, span, world } = scene
  const { network } = world
  const joins = followers.flatMap((follower) => {
    const [one, other] = [network.idOf(leader)!, network.idOf(follower)!]
    return [network.cut(one, other), network.cut(other, one)]
  })
  yield* world.sleepUntil(span.until)
  for (const join of joins) join()
})

/** The leader's next write to its log takes as long as the fault. */
const stallDisk = Effect.fnUntraced(function* ({ leader, span, world }: Scene) {
  const disk = world.disk(leader)
  const { logWriteMillis } = disk
  disk.logWriteMillis = span.until - span.from
  yield* world.sleepUntil(span.until)
  disk.logWriteMillis = logWriteMillis
})

export const faults = {
  killedLeader: (scene) => ({ working: scene.followers, run: kill(scene, [scene.leader]) }),
  frozenLeader: (scene) => ({ working: scene.followers, run: freeze(scene, [scene.leader]) }),
  cutOffLeader: (scene) => ({ working: scene.followers, run: cut(scene, scene.followers) }),
  stalledDisk: (scene) => ({ working: scene.followers, run: stallDisk(scene) }),
  cutOffFollower: (scene) => ({
    working: [scene.leader, scene.followers[1]!],
    run: cut(scene, [scene.followers[0]!])
  }),
  lostQuorum: (scene) => {
    const { followers, leader, world } = scene
    const spared = world.pick([leader, ...followers])
    const victims = [leader, ...followers].filter((name) => name !== spared)
    return { working: [], run: world.pick([kill, freeze])!(scene, victims) }
  }
} satisfies Record<string, (scene: Scene) => Fault>

export type FaultKind = keyof typeof faults

export const faultKinds = Object.keys(faults) as ReadonlyArray<FaultKind>
