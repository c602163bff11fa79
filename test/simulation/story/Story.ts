/**
 * One run of the story. The parts that the plan switches on run at the same time, while clients use the
 * cluster. Afterwards the cluster must become healthy. Proof: `Story.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Random from "effect/Random"
import * as Result from "effect/Result"
import { SealedValueStore } from "../../../src/domain/replication/apply/SealedValueStore.ts"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import * as KvStoreClient from "../../../src/layers/client/KvStoreClient.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import * as SmallNameNodes from "../../support/SmallNameNodes.ts"
import { busyKeys, quietKeys, Scene } from "../damage/Scene.ts"
import { stories, undirected } from "../damage/Stories.ts"
import * as Episodes from "../expiry/Episodes.ts"
import { WallClocks } from "../expiry/WallClocks.ts"
import { LockHolders } from "../LockHolders.ts"
import { ClaimsHold } from "../operators/ClaimsHold.ts"
import { ClusterHistory, keysInUse, slotsOf, votersOf } from "../operators/ClusterHistory.ts"
import * as Erasure from "../operators/Erasure.ts"
import { checker, operator } from "../operators/Operator.ts"
import { StepFaults } from "../operators/StepFaults.ts"
import type { Stage } from "../operators/Tasks.ts"
import * as Planted from "../Planted.ts"
import { patched } from "../PlantedServices.ts"
import type { Run } from "../Search.ts"
import { Watchers } from "../Watchers.ts"
import { World } from "../World.ts"
import * as Ending from "./Ending.ts"
import * as Plan from "./Plan.ts"
import * as Quota from "./Quota.ts"

export interface Report {
  readonly violation: string | undefined
  readonly traceHash: number
  readonly reached: ReadonlyMap<string, number>
  /** Every task, reply, fault and change, with its time. */
  readonly log: ReadonlyArray<string>
}

const stepsMax = 3_000_000
const millisMax = 600_000

/** A program's own machine can catch the error of a damaged row. The node must halt all the same. */
const catchingMachine = patched<SealedValueStore["get"]>(
  SealedValueStore,
  "get",
  (get) =>
    function (this: SealedValueStore, key) {
      return Result.getOrUndefined(Result.try(() => get.call(this, key)))
    }
)

export function simulate(run: Run, selection: Plan.Selection): Report {
  const plan = Plan.of(run, selection)
  const world = new World(plan.program, { ...Planted.none, settings: plan.settings })
  const { findings, sim } = world
  const log = [`nodes ${plan.program.founders}, switches ${[...plan.on]}`]
  world.log = (text) =>
    void log.push(`${sim.currentTimeMillisUnsafe().toFixed(0).padStart(6)} ms  ${text}`)
  world.cluster.network.isConnected = (from, to) => world.network.isLinked(from, to)
  sim.stepsMax = stepsMax
  sim.after(millisMax, () => findings.violated("steps", `still running after ${millisMax} ms`))
  const restoreSizes = plan.damage && SmallNameNodes.use({ nodeBytesMax: 256, sweepCount: 2 })
  const { during } = plan.damage && run.seed % 2 === 0 ? catchingMachine : Planted.none
  try {
    const exit = during(() => sim.runUnlessHalted(begin(world, plan)))
    if (findings.reached.has("stranded")) world.log("no sound member can catch up")
    else if (exit === undefined) findings.violated("steps", `still running after ${stepsMax} turns`)
    else if (Exit.isFailure(exit)) findings.violated("run", Cause.pretty(exit.cause))
  } catch (error) {
    findings.violated("run", Cause.pretty(Cause.die(error)))
  }
  restoreSizes?.()
  world.alarms.report(findings)
  return { violation: findings.violation, traceHash: sim.traceHash, reached: findings.reached, log }
}

/** Starts the founders, and waits for a leader. */
const found = Effect.fnUntraced(function* (world: World, { on }: Plan.Plan) {
  const history = new ClusterHistory(world)
  history.listeners.push((_, state) => {
    const members = [...state.members.byId.values()].map(
      ({ nodeName, pin }) => `${nodeName}:${pin?.slice(0, 4)}`
    )
    const keys = keysInUse(state).map(({ createdIndex }) => createdIndex)
    const slots = slotsOf(state).map(({ name }) => name)
    world.log(
      `entry ${state.applied.index} from ${world.cluster.leader()}: level ${state.members.level}, members ${members}, voters ${votersOf(state)}, slots ${slots}, keys of ${keys}`
    )
  })
  const founders = world.names.slice(0, world.program.founders)
  for (const name of founders) world.start(name)
  yield* world.until(() => world.cluster.readyLeader() !== undefined, "a leader")
  const stage: Stage = {
    world,
    history,
    claims: new ClaimsHold(world, history),
    faults: new StepFaults(world, history),
    keepers:
      on.has("damage") || on.has("expiry") ? (yield* Random.shuffle(founders)).slice(0, 2) : [],
    joiners: new Map(),
    compromised: new Map(),
    removedPlainly: new Set()
  }
  return stage
})

const begin = Effect.fnUntraced(function* (world: World, plan: Plan.Plan) {
  const { names, rpc } = world
  const clocks = new WallClocks(world)
  const stage = yield* found(world, plan)
  const quota = plan.on.has("quota") ? new Quota.Filler() : undefined
  const way = yield* plan.on.has("leaderWay")
    ? rpc.wayToLeader(names, quota?.observer)
    : rpc.wayTo(names, quota?.observer)
  const transport = Layer.succeed(ClientTransport, { way, deadlineMillis: 10_000 })
  const playing = KvStore.use((store) =>
    play(new Scene(stage, store, plan.isAlone), plan, { clocks, quota })
  )
  yield* Effect.provide(playing, Layer.provide(KvStoreClient.layer, transport))
}, Effect.scoped)

/** Returns the newest revision that a grant may have dropped, by starting the history again (SPEC §22). */
function hiddenByGrants({ claims, history, world }: Stage): number {
  const grants = ["AccessAdd", "AccessAddSeveral"] as const
  if (!grants.some((tag) => claims.wasSent(tag))) return -1
  if (grants.some((tag) => claims.isOpen(tag))) return Number.POSITIVE_INFINITY
  const states = [
    history.now,
    ...world.cluster.openNames.map((name) => world.cluster.applier(name))
  ]
  return Math.max(...states.map((state) => state.history?.since ?? 0)) - 1
}

type Actor = Effect.Effect<unknown, unknown, KvStore>

const together = (actors: ReadonlyArray<Actor | false | undefined>): Actor =>
  Effect.forEach(actors, (actor) => actor || Effect.void, { concurrency: "unbounded" })

const play = Effect.fnUntraced(function* (
  scene: Scene,
  plan: Plan.Plan,
  { clocks, quota }: { readonly clocks: WallClocks; readonly quota: Quota.Filler | undefined }
) {
  const { stage, world } = scene
  const { damage, on, situation, theme } = plan
  yield* Effect.sleep(200)
  if (damage) yield* scene.ask("n1", (client) => client.call("WatchKeep", { isRenewed: false }))
  for (const key of [...busyKeys, ...quietKeys]) yield* scene.write(key)
  // A long history makes a run several times slower, so only `--purge` has one.
  const purging = on.has("purge") && (yield* Erasure.prepare(stage, theme === Erasure.theme))
  const expiry = on.has("expiry") ? yield* Episodes.prepare(scene, clocks) : undefined
  // This history is so long that only a purge or a grant drops a revision.
  const watchers = new Watchers(world, { bytesKept: 2 ** 24, restMillis: 1_000 })
  watchers.droppedRevision = () =>
    Math.max(stage.history.now.purge?.revision ?? -1, hiddenByGrants(stage))
  yield* scene.caughtUp
  yield* Effect.forkChild(scene.supervisor)
  const clients = yield* Effect.forkChild(
    together([
      scene.client,
      expiry?.callers,
      on.has("operators") && !damage && world.program.seed % 4 === 1 && checker(stage),
      on.has("watchers") ? together(watchers.all) : on.has("locks") && watchers.keeper,
      on.has("locks") && together(new LockHolders(world, { restMillis: 2_000 }).all)
    ])
  )
  if (damage) world.log(`damage: ${damage}`)
  const isUndirected = damage !== undefined && undirected.includes(damage)
  if (damage && !isUndirected) yield* stories[damage](scene)
  if (situation) yield* Effect.scoped(situation.play(stage))
  const operating = on.has("operators") && !situation && operator(stage, theme)
  stage.faults.isOver = !operating && !purging && damage !== "oneMember"
  yield* together([
    operating,
    purging || operating,
    isUndirected && stories[damage](scene),
    expiry?.faults,
    quota?.fill(scene)
  ])
  stage.faults.isOver = true
  scene.crashCount = 0
  while (world.calmAtMillis > world.sim.currentTimeMillisUnsafe())
    yield* world.sleepUntil(world.calmAtMillis)
  yield* scene.repaired
  world.isOver = true
  yield* Fiber.join(clients)
  if (expiry) yield* expiry.swept
  yield* Ending.check(scene, on.has("watchers") ? watchers : undefined)
  if (damage) world.findings.reach(damage)
})
