/**
 * The shipped client keeps writing through outages that last longer than its deadline (SPEC §7). Every write
 * has a key of its own, so the final state shows which writes took effect. Proof: `Outages.test.ts`.
 */

import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Record from "effect/Record"
import * as Stream from "effect/Stream"
import * as Failure from "../../../src/domain/server/api/Failure.ts"
import type { PayloadOf } from "../../../src/domain/server/api/Operations.ts"
import * as Expiry from "../../../src/domain/store/expiry/Expiry.ts"
import type { Rpc } from "../../../src/layers/base/wire/Connection.ts"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import type { Sender } from "../../../src/layers/client/Endpoints.ts"
import * as KvStoreClient from "../../../src/layers/client/KvStoreClient.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { KvOperation } from "../../../src/layers/library/values/KvParts.ts"
import * as Planted from "../Planted.ts"
import * as Program from "../Program.ts"
import { World } from "../World.ts"

const deadlineMillis = 1_000
/** A node holds an attempt for longer than the deadline, as with the shipped settings. */
const settings = { proposalTimeoutMillis: 2_500, tickMillis: 20 }
/** An answer reaches the client a moment before its caller. */
const toleranceMillis = 50

interface Write {
  readonly startedAt: number
  isSent: boolean
  outcome?: "applied" | "notApplied" | "unknown"
}

class History {
  readonly writes = new Map<string, Write>()
  servedAt = 0
}

export function simulate(seed: number): World["findings"] {
  const program = { ...Program.drawn(seed, 3), upgrade: undefined, faults: [] }
  const world = new World(program, { ...Planted.none, settings })
  world.cluster.network.isConnected = (from, to) => world.network.isLinked(from, to)
  const exit = world.sim.runUnlessHalted(Effect.scoped(run(world)))
  if (exit === undefined) world.findings.violated("steps", "the run did not end")
  else if (Exit.isFailure(exit)) world.findings.violated("run", Cause.pretty(exit.cause))
  return world.findings
}

const run = Effect.fnUntraced(function* (world: World) {
  const names = world.names.slice(0, 3)
  for (const name of names) world.start(name)
  const recovery = world.until(
    () => world.up.length === 3 && world.cluster.readyLeader() !== undefined,
    "a leader"
  )
  yield* recovery
  const history = new History()
  const endpoints = world.program.seed % 3 === 0 ? [world.pick(names)!] : names
  const way = observed(yield* world.rpc.wayTo(endpoints), world, history)
  const transport = Layer.succeed(ClientTransport, { way, deadlineMillis })
  yield* Effect.gen(function* () {
    const writing = yield* Effect.forkChild(keepWriting(world, history))
    for (let count = 0; count < 2; count++) {
      yield* Effect.sleep(300 + world.sim.numbers.below(300))
      yield* outage(world, names)
      yield* recovery
    }
    yield* Effect.sleep(500)
    world.isOver = true
    yield* Fiber.join(writing)
    // A node may still hold an attempt that its client has given up.
    yield* Effect.sleep(3 * settings.proposalTimeoutMillis)
    const stored = new Map(yield* Stream.runCollect(Kv.entries()))
    for (const [key, { isSent, outcome }] of history.writes) {
      world.findings.reach(isSent ? `${outcome}` : `unsent, ${outcome}`)
      if (outcome === "notApplied" && stored.has(key))
        world.findings.violated("refused", `${key} was reported as not applied, and is stored`)
      if (outcome === "applied" && !stored.has(key)) world.findings.violated("lost", key)
    }
  }).pipe(Effect.provide(Layer.provide(KvStoreClient.layer, transport)))
})

/** Crashes or freezes a majority, or all nodes, for 1.5 to 5 deadlines. */
const outage = Effect.fnUntraced(function* (world: World, names: ReadonlyArray<string>) {
  const { below } = world.sim.numbers
  const spared = world.pick([...names, undefined])
  const victims = names.filter((name) => name !== spared)
  const isCrash = below(2) === 0
  if (isCrash) yield* world.crash(victims, below(2))
  else for (const name of victims) world.node(name).processor.pause()
  yield* Effect.sleep(1.5 * deadlineMillis + below(3.5 * deadlineMillis))
  for (const name of victims) {
    if (isCrash) world.start(name)
    else world.node(name).processor.resume()
  }
})

/** Starts writes at a steady rate, whether or not the earlier writes have ended. */
const keepWriting = Effect.fnUntraced(function* (world: World, history: History) {
  const { sim } = world
  const write = Effect.fnUntraced(function* (key: string) {
    const record: Write = { startedAt: sim.currentTimeMillisUnsafe(), isSent: false }
    history.writes.set(key, record)
    const gets = sim.numbers.below(2) === 0 ? [KvOperation.get("k0")] : []
    const result = yield* Effect.result(
      sim.numbers.below(2) === 0
        ? Effect.asVoid(Kv.put(key, "value 1"))
        : Effect.asVoid(Kv.txn({ onSuccess: [KvOperation.put(key, "value 1"), ...gets] }))
    )
    if (result._tag === "Failure") {
      record.outcome = Failure.isOpen(result.failure) ? "unknown" : "notApplied"
    } else {
      record.outcome = "applied"
      history.servedAt = sim.currentTimeMillisUnsafe()
    }
  })
  const fibers = []
  while (!world.isOver) {
    fibers.push(yield* Effect.forkChild(write(`k${fibers.length + 1}`)))
    yield* Effect.sleep(sim.numbers.below(40))
  }
  yield* Fiber.joinAll(fibers)
})

/** Checks each write when it first leaves the client. */
function observed(way: Sender, { findings, sim }: World, history: History): Sender {
  const leaves = (key: Uint8Array) => {
    const write = history.writes.get(Buffer.from(key).toString())!
    const millis = sim.currentTimeMillisUnsafe() - Math.max(write.startedAt, history.servedAt)
    if (!write.isSent && millis > deadlineMillis + toleranceMillis)
      findings.violated("late", `${Buffer.from(key)} is first sent after ${millis} ms of outage`)
    write.isSent = true
  }
  const over = (node: Rpc) =>
    ({
      ...node,
      KvWriteAll: (payload: PayloadOf<"KvWriteAll">) => {
        for (const { command } of payload.writes) leaves(Expiry.partsOf(command)[0]!.key)
        return node.KvWriteAll(payload)
      },
      KvTxn: (payload: PayloadOf<"KvTxn">) => {
        leaves(payload.onSuccess[0]!.key)
        return node.KvTxn(payload)
      }
    }) as Rpc
  // The simulator runs a call only when it arrives. A call that is lost on its way has left too.
  const ask: Sender["ask"] = (repeat, call) => {
    let destination: Rpc | undefined
    const send = (node: Rpc) => {
      destination = node
      return Effect.suspend(() => {
        destination = undefined
        return call(over(node))
      })
    }
    return Effect.tapError(way.ask(repeat, send), (failure) => {
      const dead = destination && Record.map(destination, () => () => Effect.fail(failure))
      return dead === undefined ? Effect.void : Effect.ignore(call(over(dead as Rpc)))
    })
  }
  return { ...way, ask }
}
