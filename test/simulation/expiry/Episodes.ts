/** Episodes in which keys expire under wrong clocks and other faults (SPEC §28). Proof: `Expiry.test.ts`. */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Random from "effect/Random"
import { SpaceLow } from "../../../src/domain/replication/engine/Errors.ts"
import type { Client } from "../../../src/layers/procedures/ProcedureClient.ts"
import type { Scene } from "../damage/Scene.ts"
import { rewrite, tasks } from "../operators/Tasks.ts"
import * as Callers from "./Callers.ts"
import { Lifetimes, livesOn } from "./Lifetimes.ts"
import type { WallClocks } from "./WallClocks.ts"

const hour = 3_600_000
const day = 24 * hour
const episodeMillis = 7_000

/** `names` lists the members, with the leader first. */
type Episode = (clocks: WallClocks, names: ReadonlyArray<string>, scene: Scene) => void

/** Beside other parts, removals could turn two members into a majority. */
const minorityOf = (names: ReadonlyArray<string>, from: number, isAlone: boolean) =>
  names.slice(from, from + (isAlone ? (names.length - 1) / 2 : 1))

/** No majority ever agrees on a time in the future, which would lose keys by design. */
const episodes: ReadonlyArray<Episode> = [
  (clocks, names, { isAlone, world }) =>
    clocks.shift(minorityOf(names, 0, isAlone), world.pick([1_900, 9_000, day])!),
  (clocks, names, { isAlone, world }) =>
    clocks.shift(
      minorityOf(names, world.pick([0, 1])!, isAlone),
      -world.pick([1_900, 9_000, day])!
    ),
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

/** Returns the clients, the faults and the closing check of this part of the story. */
export const prepare = Effect.fnUntraced(function* (scene: Scene, clocks: WallClocks) {
  const { world } = scene
  const parts = { world, clocks, lifetimes: new Lifetimes(world, clocks) }
  yield* Callers.put(parts, "lasting", hour)
  const isSwept = (name: string) =>
    livesOn(world.disk(name)).every(({ expiresAt }) => expiresAt > clocks.trueMillis + hour / 2)
  const patience = { invariant: "sweep", millisMax: Callers.ttlMillisMax + 15_000 }
  const names = scene.isAlone ? scene.members : scene.stage.keepers
  return {
    callers: Effect.forEach(names, (name) => Callers.run(parts, name), {
      concurrency: "unbounded"
    }),
    faults: Effect.all([play(scene, parts), scene.isAlone ? operate(scene) : Effect.void], {
      concurrency: 2
    }),
    swept: world.until(() => scene.members.every(isSwept), "every due key is deleted", patience)
  }
})

const play = Effect.fnUntraced(function* (scene: Scene, parts: Callers.Parts) {
  const { stage, world } = scene
  const { clocks } = parts
  const { below } = world.sim.numbers
  // A single voter has to trust its clock.
  const possible = world.program.founders === 1 ? episodes.slice(-1) : episodes
  const all = [...(yield* Random.shuffle(possible)), allBack]
  for (const episode of scene.isAlone ? all : [world.pick(all)!]) {
    // The rest also keeps one poll from seeing the wrong clocks of two episodes.
    yield* Effect.sleep(2_500)
    yield* Effect.timeoutOption(Callers.addBacklog(parts), 500)
    const { members } = scene
    const leader = world.cluster.leader() ?? members[0]!
    episode(clocks, [leader, ...members.filter((name) => name !== leader)], scene)
    const kind = world.pick(["crash", "pause", "isolation", "cut", "lateMessages"] as const)!
    world.endsAfter(below(episodeMillis), () =>
      stage.faults.strike(kind, world.pick([leader, ...members])!, 50 + below(episodeMillis))
    )
    yield* Effect.sleep(episodeMillis)
    clocks.correct()
  }
})

/** Cuts over unless the cluster began sealed, rewrites all values, and makes a member rebuild its state. */
const operate = Effect.fnUntraced(function* (scene: Scene) {
  const { members, stage, world } = scene
  const rest = Effect.suspend(() => Effect.sleep(world.sim.numbers.below(10_000)))
  const insist = Effect.fnUntraced(function* (
    what: string,
    task: (client: Client) => Effect.Effect<unknown, unknown>
  ) {
    let failure: unknown
    for (let count = 0; count < 20; count++) {
      yield* rest
      const exit = yield* scene.ask(world.pick(members)!, task)
      failure = Exit.isSuccess(exit) ? undefined : Cause.squash(exit.cause)
      world.log(`${what} ends: ${failure ?? "done"}`)
      if (Exit.isSuccess(exit)) {
        world.findings.reach(what)
        return true
      }
    }
    // The clients keep adding data, so a small quota rightly refuses a cutover that faults have delayed.
    if (failure instanceof SpaceLow && failure.quota?.isEstimate)
      world.findings.reach(`${what} refused by the quota`)
    else world.findings.violated("liveness", `no ${what} succeeds: ${failure}`)
    return false
  })
  const isSealed =
    world.program.founding?.isSealed ||
    (yield* insist("cutover", (client) => tasks.encrypt(stage, client)))
  if (isSealed)
    yield* insist("rewrite", (client) =>
      Effect.andThen(client.call("RotateDek", { purpose: "storage" }), rewrite(client))
    )
  yield* rest
  if (members.length > 1) yield* scene.loseFile(world.pick(members)!)
})
