/**
 * One run with operators. Two operators run procedures at any node at the same time, while a client writes
 * and faults strike at the procedures' steps. Afterwards every procedure must end, and every member restart.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Level from "../../../src/domain/level/Level.ts"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import * as KvStoreClient from "../../../src/layers/client/KvStoreClient.ts"
import { KvStore } from "../../../src/services/requests/KvStore.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import { isDefinite } from "../ClusterCalls.ts"
import * as Planted from "../Planted.ts"
import * as Program from "../Program.ts"
import type { Run } from "../Search.ts"
import type { Observer } from "../SimulatedRpc.ts"
import { World } from "../World.ts"
import { ClaimsHold } from "./ClaimsHold.ts"
import { ClusterHistory, keysInUse, namesOf, slotsOf, votersOf } from "./ClusterHistory.ts"
import * as Directed from "./Directed.ts"
import * as Ending from "./Ending.ts"
import * as Erasure from "./Erasure.ts"
import { claims as operationClaims } from "./OperationClaims.ts"
import { StepFaults } from "./StepFaults.ts"
import { type Stage, type Task, tasks, themes } from "./Tasks.ts"

export interface Report {
  readonly violation: string | undefined
  readonly traceHash: number
  readonly reached: ReadonlyArray<string>
  /** Every task, reply, fault and change, with its time. */
  readonly log: ReadonlyArray<string>
}

const themeOf = (seed: number): (typeof themes)[number] =>
  Erasure.isSeed(seed) ? Erasure.theme : themes[seed % themes.length]!

const taskCount = 5
const stepsMax = 3_000_000
/** An operator gives up on a command after this time. */
const taskMillisMax = 20_000

export function programOf({ schedule, seed }: Run): Program.Program {
  const { below } = seededNumbers(seed ^ 0x09e7)
  const { pace } = Program.drawn(seed, 3)
  const theme = themeOf(seed)
  const levelLimit = below(2) === 0 && !Erasure.isSeed(seed) ? Level.newest - 1 : Level.newest
  const level = theme.includes("upgrade") && below(3) === 0 ? Level.commonToPinned : levelLimit
  const isSealed = !theme.includes("encrypt") || below(Erasure.isSeed(seed) ? 2 : 4) === 0
  return {
    seed,
    schedule,
    founders: 3,
    spares: 1,
    mode: "safety",
    pace: { ...pace, preVote: true, messageBytesMax: 1 << 20 },
    faults: [],
    isCopied: false,
    founding: Directed.situationOf(seed)?.founding ?? { isSealed, level, levelLimit }
  }
}

export function simulate({ schedule, seed }: Run): Report {
  const world = new World(programOf({ seed, schedule }), Planted.none)
  return reportOf(world, run(world))
}

export function reportOf(world: World, running: Effect.Effect<void, unknown>): Report {
  const { findings, sim } = world
  const log: Array<string> = []
  world.log = (text) =>
    void log.push(`${sim.currentTimeMillisUnsafe().toFixed(0).padStart(6)} ms  ${text}`)
  world.cluster.network.isConnected = (from, to) => world.network.isLinked(from, to)
  sim.stepsMax = stepsMax
  try {
    const exit = sim.runUnlessHalted(running)
    if (exit === undefined) findings.violated("steps", `still at work after ${stepsMax} turns`)
    else if (Exit.isFailure(exit)) findings.violated("run", Cause.pretty(exit.cause))
  } catch (error) {
    findings.violated("run", Cause.pretty(Cause.die(error)))
  }
  world.alarms.report(findings)
  return {
    violation: findings.violation,
    traceHash: sim.traceHash,
    reached: [...findings.reached.keys()],
    log
  }
}

/** Starts the founders, and waits for a leader. */
export const found: (world: World) => Effect.Effect<Stage> = Effect.fnUntraced(function* (
  world: World
) {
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
    joiners: new Map(),
    compromised: new Map(),
    removedPlainly: new Set()
  }
  return stage
})

const run = Effect.fnUntraced(function* (world: World) {
  const stage = yield* found(world)
  const situation = Directed.situationOf(world.program.seed)
  stage.faults.isOver = situation !== undefined
  if (world.program.seed % 4 === 1) yield* Effect.forkChild(checker(stage))
  const first = Erasure.isSeed(world.program.seed) ? yield* Erasure.prepare(stage) : operator(stage)
  const writing = yield* Effect.forkChild(writer(world))
  yield* Effect.sleep(200)
  if (situation !== undefined) yield* Effect.scoped(situation.play(stage))
  else yield* Effect.all([first, operator(stage)], { concurrency: 2 })
  stage.faults.isOver = true
  while (world.calmAtMillis > world.sim.currentTimeMillisUnsafe())
    yield* world.sleepUntil(world.calmAtMillis)
  world.isOver = true
  yield* Fiber.join(writing)
  yield* Ending.check(stage)
})

const operator = Effect.fnUntraced(function* (stage: Stage) {
  const { claims, faults, history, world } = stage
  const { below } = world.sim.numbers
  const theme = themeOf(world.program.seed)
  const observer: Observer = (request, handling) =>
    Effect.suspend(() => {
      const millis = request.tag in operationClaims ? faults.aimAt(request.tag) : 0
      const { life } = world.node(request.name)
      const observed = Effect.suspend(() =>
        world.node(request.name).life === life ? claims.observer(request, handling) : Effect.never
      )
      return Effect.delay(observed, millis)
    })
  for (let count = 0; count < taskCount; count++) {
    yield* Effect.sleep(below(world.pick([20, 1_500])!))
    const name = world.pick(theme)!
    const entry = world.pick(namesOf(history.now))!
    const others = below(2) === 0 ? [] : namesOf(history.now).filter((other) => other !== entry)
    world.log(`${name} begins at ${[entry, ...others]}`)
    const task: Task = tasks[name]
    const running = yield* world.rpc.connect([entry, ...others], observer).pipe(
      Effect.flatMap((client) => task(stage, client, entry)),
      Effect.scoped,
      Effect.timeout(taskMillisMax),
      Effect.forkChild
    )
    const interrupt = () => running.interruptUnsafe()
    faults.interrupts.add(interrupt)
    const exit = yield* Fiber.await(running)
    faults.interrupts.delete(interrupt)
    world.log(`${name} ends: ${Exit.isSuccess(exit) ? "done" : Cause.squash(exit.cause)}`)
    if (Exit.isSuccess(exit)) world.findings.reach(name)
    else if (Exit.hasDies(exit))
      world.findings.violated("run", `${name}: ${Cause.pretty(exit.cause)}`)
  }
})

/** Runs `sealog check` during the procedures. No disk is damaged, so it must find nothing. */
const checker = Effect.fnUntraced(function* ({ history, world }: Stage) {
  while (!world.isOver) {
    yield* Effect.sleep(world.sim.numbers.below(1_000))
    const members = yield* world.rpc.connect([world.pick(namesOf(history.now))!]).pipe(
      Effect.flatMap((client) => client.call("ClusterCheck")),
      Effect.scoped,
      Effect.match({ onSuccess: (check) => check.members, onFailure: () => [] })
    )
    for (const { findingCount, nodeName, result } of members) {
      if (result === "clean") world.findings.reach("clean check")
      const isQuiet = findingCount === 0 && (result === "clean" || result === "notChecked")
      world.findings.expect(isQuiet, "falseAlarm", () => `a check says ${result} of ${nodeName}`)
    }
  }
})

export function clientOf(world: World): Layer.Layer<KvStore, unknown> {
  const way = Effect.map(world.rpc.wayTo(world.names), (way) => ({ way, deadlineMillis: 10_000 }))
  return Layer.provide(KvStoreClient.layer, Layer.effect(ClientTransport, way))
}

/** Writes through the shipped client, with its sessions and retries. One key is never written again. */
const writer = (world: World) => {
  const { reads } = world.watch
  return Effect.gen(function* () {
    const store = yield* KvStore
    for (let key = "cold"; !world.isOver; key = "warm") {
      const number = reads.next(key)
      const exit = yield* Effect.exit(store.put(Buffer.from(key), Buffer.from(`value ${number}`)))
      reads.ended(
        key,
        number,
        Exit.isSuccess(exit) ? "acknowledged" : isDefinite(exit.cause) ? "failed" : "open"
      )
      yield* Effect.sleep(world.sim.numbers.below(800))
    }
  }).pipe(Effect.provide(clientOf(world)))
}
