/** One run in which keys expire under wrong clocks and other faults (SPEC §28). Proof: `Expiry.test.ts`. */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Random from "effect/Random"
import * as Level from "../../../src/domain/level/Level.ts"
import type { Client } from "../../../src/layers/operations/ProcedureClient.ts"
import { KvStore } from "../../../src/services/requests/KvStore.ts"
import { Scene } from "../damage/Scene.ts"
import * as OperatorRun from "../operators/OperatorRun.ts"
import { tasks } from "../operators/Tasks.ts"
import * as Planted from "../Planted.ts"
import type { Run } from "../Search.ts"
import { World } from "../World.ts"
import * as Callers from "./Callers.ts"
import { Lifetimes, livesOn } from "./Lifetimes.ts"
import { WallClocks } from "./WallClocks.ts"

const hour = 3_600_000
const day = 24 * hour
const episodeMillis = 7_000

/** `names` lists the members, with the leader first. */
type Episode = (clocks: WallClocks, names: ReadonlyArray<string>, scene: Scene) => void

const minorityOf = (names: ReadonlyArray<string>, from: number) =>
  names.slice(from, from + (names.length - 1) / 2)

/** No majority ever agrees on a time in the future, which would lose keys by design. */
const episodes: ReadonlyArray<Episode> = [
  (clocks, names, { world }) =>
    clocks.shift(minorityOf(names, 0), world.pick([1_900, 9_000, day])!),
  (clocks, names, { world }) =>
    clocks.shift(minorityOf(names, world.pick([0, 1])!), -world.pick([1_900, 9_000, day])!),
  // Only one follower keeps the right time.
  (clocks, names, { world }) => {
    for (const [at, name] of names.slice(0, -1).entries())
      clocks.shift([name], (at + 1) * world.pick([day, day, -day])!)
  },
  (_, names, scene) => {
    scene.world.log("fault: all lose power")
    for (const name of names) scene.world.outside.fork(scene.whileDown(name, Effect.sleep(5_000)))
  }
]

/** This episode comes last, because it leaves the agreed time far behind. */
const allBack: Episode = (clocks, names, { world }) =>
  clocks.shift(names, -world.pick([4_000, day])!)

export function simulate({ schedule, seed }: Run): OperatorRun.Report {
  const world = new World(
    {
      ...OperatorRun.programOf({ seed, schedule }),
      founders: seed % 5 === 0 ? 5 : 3,
      founding: { isSealed: seed % 2 === 0, level: Level.newest, levelLimit: Level.newest },
      rebuild: { intervalMillis: 0, retryMillis: 1_000, waitMillis: 2_000 }
    },
    // With a small limit, the sweep needs several entries.
    {
      ...Planted.none,
      settings: { checkIntervalMillis: 10_000, expiryKeysMax: seed % 3 === 0 ? 2 : 1_024 }
    }
  )
  const clocks = new WallClocks(world)
  const run = Effect.flatMap(OperatorRun.found(world), (stage) => {
    stage.faults.isOver = true
    const playing = KvStore.use((store) => play(new Scene(stage, store), clocks))
    return Effect.provide(playing, OperatorRun.clientOf(world))
  })
  return OperatorRun.reportOf(world, run)
}

const play = Effect.fnUntraced(function* (scene: Scene, clocks: WallClocks) {
  const { members, stage, world } = scene
  const { below } = world.sim.numbers
  const parts = { world, clocks, lifetimes: new Lifetimes(world, clocks) }
  yield* Callers.put(parts, "lasting", hour)
  yield* scene.caughtUp
  yield* Effect.forkChild(scene.supervisor)
  const callers = members.map((name) => Callers.run(parts, name))
  const work = yield* Effect.forkChild(
    Effect.all([operate(scene), ...callers], { concurrency: "unbounded" })
  )
  for (const episode of [...(yield* Random.shuffle(episodes)), allBack]) {
    // The rest also keeps one poll from seeing the wrong clocks of two episodes.
    yield* Effect.sleep(2_500)
    yield* Effect.timeoutOption(Callers.addBacklog(parts), 500)
    const leader = world.cluster.leader() ?? members[0]!
    episode(clocks, [leader, ...members.filter((name) => name !== leader)], scene)
    const kind = world.pick(["crash", "pause", "isolation", "cut", "lateMessages"] as const)!
    world.endsAfter(below(episodeMillis), () =>
      stage.faults.strike(kind, world.pick([leader, ...members])!, 50 + below(episodeMillis))
    )
    yield* Effect.sleep(episodeMillis)
    clocks.correct()
  }
  world.isOver = true
  yield* world.sleepUntil(world.calmAtMillis)
  yield* Fiber.join(work)
  yield* scene.repaired
  const isSwept = (name: string) =>
    livesOn(world.disk(name)).every(({ expiresAt }) => expiresAt > clocks.trueMillis + hour / 2)
  const patience = { invariant: "sweep", millisMax: Callers.ttlMillisMax + 15_000 }
  yield* world.until(() => members.every(isSwept), "every due key is deleted", patience)
})

/** Cuts over unless the cluster began sealed, rewrites all values, and makes a member rebuild its state. */
const operate = Effect.fnUntraced(function* (scene: Scene) {
  const { members, stage, world } = scene
  const rest = Effect.suspend(() => Effect.sleep(world.sim.numbers.below(10_000)))
  const insist = Effect.fnUntraced(function* (
    what: string,
    task: (client: Client) => Effect.Effect<unknown, unknown>
  ) {
    for (let count = 0; count < 20; count++) {
      yield* rest
      const exit = yield* scene.ask(world.pick(members)!, task)
      world.log(`${what} ends: ${exit._tag}`)
      if (Exit.isSuccess(exit)) return world.findings.reach(what)
    }
    world.findings.violated("liveness", `no ${what} succeeds`)
  })
  if (!world.program.founding?.isSealed)
    yield* insist("cutover", (client) => tasks.encrypt(stage, client))
  yield* insist("rewrite", (client) =>
    Effect.andThen(client.rotateDek({ purpose: "storage" }), client.rewrite)
  )
  yield* rest
  yield* scene.loseFile(world.pick(members)!)
})
