/**
 * Runs one node under a simulated scheduler, clock and disk. While users write, the operator's cutover calls
 * are cut short at points that the seed draws: by an interrupt, a tiny timeout, a stop or a crash.
 *
 * The barrier is checked after every scheduler step. It must not be open while the marker is unresolved, be
 * open after the marker without the wrap flag, or stay closed for longer than the disk needs. Every answer to
 * the operator must also be true.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { expect } from "vitest"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import {
  Cutover,
  type CutoverDone,
  type CutoverFailure
} from "../../src/services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import { QuiescenceBarrier } from "../../src/services/encryption/QuiescenceBarrier.ts"
import { WrapFlag } from "../../src/services/encryption/WrapFlag.ts"
import { Applier } from "../../src/services/replication/Applier.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { memoryNode } from "../support/MemoryNode.ts"
import { checkSealedLog, firstMarker } from "./SealedLogCheck.ts"
import { Sim } from "./Sim.ts"

export const steps = ["preflight", "draining", "proposed", "durable"] as const
export const ways = ["interrupted", "timed out", "stopped", "crashed"] as const
export type Cell = `${(typeof steps)[number]}, ${(typeof ways)[number]}`

/** The services through which the test inspects a running node. */
type Services = Layer.Success<ReturnType<typeof memoryNode>>
interface Open {
  readonly get: <I extends Services, S>(service: Context.Key<I, S>) => S
  readonly closedMillisMax: number
}

/** Checks the node after every step. */
class WatchingSim extends Sim {
  node: Open | undefined = undefined
  isRivalThere = false
  broken: string | undefined = undefined
  private closedSince: number | undefined = undefined

  override scheduleTask(task: () => void): void {
    super.scheduleTask(() => {
      task()
      if (this.node !== undefined) this.broken ??= this.check(this.node)
    })
  }

  private check({ closedMillisMax, get }: Open): string | undefined {
    const now = this.currentTimeMillisUnsafe()
    const { sidecar } = get(Applier)
    const engine = get(RaftEngine)
    const isCutOver = sidecar.raftEnvelopeCutoverIndex !== 0
    if (get(QuiescenceBarrier).state().isClosed) {
      this.closedSince ??= now
      const closedMillis = now - this.closedSince
      if (get(Cutover).state()._tag === "Idle") return "the barrier is closed without a cutover"
      return closedMillis > closedMillisMax
        ? `the barrier is closed for ${closedMillis} ms`
        : undefined
    }
    this.closedSince = undefined
    if (get(Cutover).state()._tag !== "Idle") return "the barrier is open during a cutover"
    if (isCutOver && !get(WrapFlag).isSet()) return "open after the marker without the flag"
    const isTakingIn = engine.intake()._tag === "Open"
    return isTakingIn && engine.markerCounts() && !isCutOver ? "opened early" : undefined
  }
}

interface World {
  readonly sim: WatchingSim
  readonly disk: MemoryDisk
  /** For each key: the last acknowledged value, and (in `open`) later values that got no answer. */
  readonly acknowledged: Map<string, string>
  readonly open: Map<string, Set<string>>
  readonly cells: Map<Cell, number>
  readonly answers: Map<string, number>
  cutoverIndex: number | undefined
  isCalling: boolean
}

const lives = 4
const writersPerLife = 3
const plainText = "value "

const writer = (world: World, life: number, name: number) =>
  Effect.gen(function* () {
    const store = yield* KvStore
    for (let at = 0; ; at++) {
      const key = `w${name}/${at % 3}`
      const value = `${plainText}${life}/${name}/${at}`
      const open = world.open.get(key) ?? new Set()
      world.open.set(key, open.add(value))
      const exit = yield* Effect.exit(store.put(Buffer.from(key), Buffer.from(value)))
      if (Exit.isSuccess(exit)) {
        world.acknowledged.set(key, value)
        world.open.set(key, new Set())
      }
      yield* Effect.sleep(world.sim.numbers.below(4))
    }
  })

type CutoverExit = Exit.Exit<CutoverDone, CutoverFailure>

/** Returns the current step, derived from the cutover's state and from whether the marker is on disk. */
const stepOf = (world: World, node: Open): (typeof steps)[number] => {
  const state = node.get(Cutover).state()._tag
  if (state === "Idle") return "preflight"
  if (state === "Draining") return "draining"
  return firstMarker(world.disk) === undefined ? "proposed" : "durable"
}

const count = <K>(counts: Map<K, number>, key: K) => counts.set(key, (counts.get(key) ?? 0) + 1)

/** Waits for a random time, or until the cutover reaches a random step, with a time limit. */
const moment = (world: World, node: Open, millisMax: number) =>
  Effect.gen(function* () {
    const { numbers } = world.sim
    const millis = numbers.below(millisMax)
    if (numbers.below(3) === 0) return yield* Effect.sleep(millis)
    const step = steps[numbers.below(steps.length)]!
    const isAtStep = () => world.isCalling && stepOf(world, node) === step
    for (let waited = 0; waited < 2 * millisMax && !isAtStep(); waited++) yield* Effect.sleep(1)
    yield* Effect.sleep(numbers.below(4) / 2)
  })

/** Makes one cutover call and, if `isInterrupted`, interrupts it at a random moment. */
const call = Effect.fnUntraced(function* (world: World, node: Open, isInterrupted: boolean) {
  const before = firstMarker(world.disk)
  const wasInFlight = node.get(Cutover).state()._tag !== "Idle"
  world.sim.isRivalThere = false
  world.isCalling = true
  const fiber = yield* Effect.forkChild(node.get(Cutover).enableRaftEnvelope)
  if (isInterrupted) {
    yield* moment(world, node, 20)
    const isPending = fiber.pollUnsafe() === undefined
    const step = stepOf(world, node)
    yield* Fiber.interrupt(fiber)
    const exit = fiber.pollUnsafe()
    const isHit = isPending && exit !== undefined && Exit.hasInterrupts(exit)
    if (isHit && !wasInFlight && !world.sim.isRivalThere) {
      count(world.cells, `${step}, interrupted`)
    }
  }
  const exit = yield* Fiber.await(fiber)
  world.isCalling = false
  if (!Exit.hasInterrupts(exit)) checkAnswer(world, node, { exit, before })
})

/** Checks that the answer to the caller is true (SPEC §12). */
function checkAnswer(
  world: World,
  node: Open,
  { before, exit }: { readonly exit: CutoverExit; readonly before: number | undefined }
): void {
  const after = firstMarker(world.disk)
  const state = node.get(Cutover).state()._tag
  if (Exit.isSuccess(exit)) {
    const { cutoverIndex } = exit.value
    count(world.answers, exit.value.wasAlreadyActive ? "already active" : "cut over")
    expect(world.cutoverIndex ?? cutoverIndex).toBe(cutoverIndex)
    expect(after).toBe(cutoverIndex)
    world.cutoverIndex = cutoverIndex
    return
  }
  const failure = Exit.findErrorOption(exit)
  const tag = failure._tag === "Some" ? failure.value._tag : "a bug"
  count(world.answers, tag)
  if (Exit.isFailure(exit) && tag === "a bug") throw new Error(Cause.pretty(exit.cause))
  if (tag === "CutoverInFlight") return
  if (tag === "CutoverOutcomeUnknown") {
    const step = after === undefined ? "proposed" : "durable"
    if (node.get(RaftEngine).intake()._tag === "Open") count(world.cells, `${step}, timed out`)
    return
  }
  if (world.sim.isRivalThere) return
  expect(after, `${tag}, and there is a marker that was not there before`).toBe(before)
  if (tag === "DrainTimedOut") count(world.cells, "draining, timed out")
  if (tag === "LeaderNotReady" && state === "Idle") count(world.cells, "preflight, timed out")
}

/** Polls with a sleep: simulated time passes only while no fibre is runnable, so a busy loop would hang. */
const ready = Effect.flatMap(RaftEngine, (engine) =>
  Effect.repeat(Effect.sleep(1), { while: () => engine.intake()._tag === "Shut" })
)

/** A second operator that calls while a cutover is running. Its calls must not disturb that cutover. */
const rival = (world: World, node: Open) =>
  Effect.gen(function* () {
    const { numbers } = world.sim
    for (;;) {
      yield* Effect.sleep(1 + numbers.below(30))
      if (node.get(Cutover).state()._tag === "Idle") continue
      world.sim.isRivalThere = true
      yield* Effect.exit(node.get(Cutover).enableRaftEnvelope)
    }
  })

const operator = (world: World, node: Open) =>
  Effect.gen(function* () {
    const { numbers } = world.sim
    yield* ready
    yield* Effect.exit(node.get(EncryptionAdmin).enableStorageEnvelope)
    while (node.get(Applier).sidecar.raftEnvelopeCutoverIndex === 0) {
      yield* call(world, node, numbers.below(5) > 0)
      yield* Effect.sleep(numbers.below(6))
    }
  })

/** Runs the node from its start to a stop or a crash, while the operator is at work. */
const life = (world: World, number: number) =>
  Effect.gen(function* () {
    const { disk, sim } = world
    const { numbers } = sim
    disk.logWriteMillis = 1 + numbers.below(12)
    const settings = {
      tickMillis: 20,
      drainTimeoutMillis: 2 + numbers.below(40),
      cutoverTimeoutMillis: 1 + numbers.below(12),
      registrationTimeoutMillis: 2 + numbers.below(60)
    }
    const scope = yield* Scope.make()
    const context = yield* Layer.buildWithScope(
      memoryNode({ disk, seed: 100 + number, settings }),
      scope
    )
    // The drain has a timeout. After it, one write may still be in progress, and the marker is another.
    const closedMillisMax = settings.drainTimeoutMillis + 3 * disk.logWriteMillis + 20
    const node: Open = { get: (service) => Context.get(context, service), closedMillisMax }
    const users = [...Array(writersPerLife).keys()].map((name) => writer(world, number, name))
    for (const user of users) yield* Effect.forkIn(Effect.provideContext(user, context), scope)
    yield* Effect.forkIn(rival(world, node), scope)
    sim.node = node
    const operating = yield* Effect.forkChild(Effect.provideContext(operator(world, node), context))
    yield* moment(world, node, 120)

    const isCrash = numbers.below(2) === 0
    if (world.isCalling) {
      count(world.cells, `${stepOf(world, node)}, ${isCrash ? "crashed" : "stopped"}`)
    }
    world.isCalling = false
    sim.node = undefined
    if (isCrash) {
      disk.crash({ keptCommits: numbers.below(disk.unflushedCommits + 1) })
      disk.isOpen = true
    }
    yield* Scope.close(scope, Exit.void)
    disk.isOpen = false
    yield* Fiber.interrupt(operating)
  })

/** Starts the node once more: no acknowledged write is lost, the barrier is open, and a cutover succeeds. */
const verify = (world: World) =>
  Effect.gen(function* () {
    yield* ready
    // Every life can end before the data keys exist, and the node then has nothing to register for.
    if ((yield* Applier).sidecar.active.raft !== 0) yield* (yield* RaftEngine).sealingReady
    expect((yield* QuiescenceBarrier).state().isClosed).toBe(false)
    const wasCutOver = (yield* Applier).sidecar.raftEnvelopeCutoverIndex
    expect(wasCutOver).toBe(firstMarker(world.disk) ?? 0)
    expect((yield* WrapFlag).isSet()).toBe(wasCutOver !== 0)
    const store = yield* KvStore
    for (const [key, value] of world.acknowledged) {
      const entry = yield* store.get(Buffer.from(key))
      const text = entry === undefined ? undefined : Buffer.from(entry.value).toString()
      const allowed = new Set([value, ...(world.open.get(key) ?? [])])
      expect(allowed.has(text ?? "(nothing)"), `${key}: ${text}`).toBe(true)
    }
    yield* (yield* EncryptionAdmin).enableStorageEnvelope
    const done = yield* (yield* Cutover).enableRaftEnvelope
    expect(done.wasAlreadyActive).toBe(wasCutOver !== 0)
    expect(world.cutoverIndex ?? done.cutoverIndex).toBe(done.cutoverIndex)
    world.cutoverIndex = done.cutoverIndex
    yield* store.put(Buffer.from("last"), Buffer.from(`${plainText}last`))
  }).pipe(Effect.provide(memoryNode({ disk: world.disk, seed: 999 })))

/** Runs one seed. Throws at the first violation. */
export function simulate(seed: number): World {
  const sim = new WatchingSim(seed)
  const world: World = {
    sim,
    disk: new MemoryDisk(),
    acknowledged: new Map(),
    open: new Map(),
    cells: new Map(),
    answers: new Map(),
    cutoverIndex: undefined,
    isCalling: false
  }
  const program = Effect.gen(function* () {
    for (let number = 0; number < lives; number++) {
      yield* life(world, number)
      if (sim.broken !== undefined) throw new Error(sim.broken)
    }
    world.disk.logWriteMillis = 0
    yield* verify(world)
  })
  const exit = sim.run(program)
  if (Exit.isFailure(exit)) throw new Error(Cause.pretty(exit.cause))
  checkSealedLog(world.disk, { cutoverIndex: world.cutoverIndex, plainText })
  return world
}
