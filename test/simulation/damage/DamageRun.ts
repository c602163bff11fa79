/**
 * One run with damaged disks, and with the shipped scan, comparison and rebuild (SPEC §26). In the end every
 * member must be healthy, and must have every acknowledged write. Proof: `Damage.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Result from "effect/Result"
import { SealedValueStore } from "../../../src/domain/apply/SealedValueStore.ts"
import * as Level from "../../../src/domain/level/Level.ts"
import { KvStore } from "../../../src/services/requests/KvStore.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import * as SmallNameNodes from "../../support/SmallNameNodes.ts"
import * as OperatorRun from "../operators/OperatorRun.ts"
import * as Planted from "../Planted.ts"
import { patched } from "../PlantedServices.ts"
import type { Run } from "../Search.ts"
import { World } from "../World.ts"
import { busyKeys, quietKeys, Scene } from "./Scene.ts"
import { type Name, stories, turns } from "./Stories.ts"

/** A program's own machine can catch the error of a damaged row. The node must halt all the same. */
const catchingMachine = patched<SealedValueStore["get"]>(
  SealedValueStore,
  "get",
  (get) =>
    function (this: SealedValueStore, key) {
      return Result.getOrUndefined(Result.try(() => get.call(this, key)))
    }
)

function worldOf({ schedule, seed }: Run, story: Name): World {
  const { below } = seededNumbers(seed ^ 0xda3a6e)
  const isMixed = story === "mixedFormats"
  const founding = {
    isSealed:
      isMixed || ["otherNonce", "strayRow", "undecryptableEntry"].includes(story) || below(2) === 0,
    level: isMixed ? Level.rowChecksums - 1 : Level.newest,
    levelLimit: Level.newest
  }
  const settings = {
    // A comparison would give checksums to all members.
    scanDelayMillis: isMixed ? 60_000 : 100 + below(2_000),
    checkIntervalMillis: 500 + below(2_000),
    // A snapshot may copy a stale row, which is a stated limit, or another nonce, which I6 would report.
    ...((story === "staleRows" || story === "otherNonce") && { compactionEntries: 10_000 })
  }
  const rebuild = { intervalMillis: 0, retryMillis: 1_000, waitMillis: 2_000 }
  const founders = below(5) === 0 ? 5 : 3
  return new World(
    { ...OperatorRun.programOf({ seed, schedule }), founders, founding, rebuild },
    { ...Planted.none, settings }
  )
}

export function simulate({ schedule, seed }: Run): OperatorRun.Report {
  const story = turns[seed % turns.length]!
  const world = worldOf({ seed, schedule }, story)
  const restoreSizes = SmallNameNodes.use({ nodeBytesMax: 256, sweepCount: 2 })
  try {
    const { during } = seed % 2 === 0 ? catchingMachine : Planted.none
    return during(() => OperatorRun.reportOf(world, run(world, story)))
  } finally {
    restoreSizes()
  }
}

const run = Effect.fnUntraced(function* (world: World, story: Name) {
  const stage = yield* OperatorRun.found(world)
  stage.faults.isOver = true
  const playing = KvStore.use((store) => play(new Scene(stage, store), story))
  yield* Effect.provide(playing, OperatorRun.clientOf(world))
})

const play = Effect.fnUntraced(function* (scene: Scene, story: Name) {
  const { stage, world } = scene
  const keys = [...busyKeys, ...quietKeys]
  yield* Effect.sleep(200)
  yield* scene.ask("n1", (client) => client.call("WatchKeep", { isRenewed: false }))
  for (const key of keys) yield* scene.write(key)
  yield* scene.caughtUp
  yield* Effect.forkChild(scene.supervisor)
  const client = yield* Effect.forkChild(scene.client)
  world.log(`story: ${story}`)
  yield* stories[story](scene)
  stage.faults.isOver = true
  scene.crashCount = 0
  while (world.calmAtMillis > world.sim.currentTimeMillisUnsafe())
    yield* world.sleepUntil(world.calmAtMillis)
  yield* scene.repaired
  world.isOver = true
  yield* Fiber.join(client)
  const eventually = Effect.fnUntraced(function* (what: string, attempt: Effect.Effect<unknown>) {
    for (let count = 0; !(yield* attempt); count++) {
      if (count === 20) world.findings.violated("repair", `there is no ${what}`)
      yield* Effect.sleep(500)
    }
  })
  yield* eventually(
    "clean check",
    Effect.map(scene.check(), (result) => result?.isClean)
  )
  // I6 and the check have shown that the members are equal.
  for (const key of keys) {
    yield* eventually(
      `read of ${key}`,
      Effect.suspend(() => scene.read(world.pick(scene.members)!, key))
    )
  }
  world.findings.reach(story)
})
