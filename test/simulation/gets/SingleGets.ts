/**
 * Shipped clients send single gets to every member, while members are cut off, paused and crashed (SPEC §9).
 * Each get is checked against the acknowledged writes (I10). Proof: `SingleGets.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import * as KvStoreClient from "../../../src/layers/client/KvStoreClient.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { isDefinite } from "../ClusterCalls.ts"
import * as Planted from "../Planted.ts"
import * as Program from "../Program.ts"
import { World } from "../World.ts"

const keys = ["a", "b"]

export function simulate(seed: number, planted: Planted.Planted = Planted.none) {
  const world = new World({ ...Program.drawn(seed, 3), upgrade: undefined, faults: [] }, planted)
  const { findings, rpc, sim, watch } = world
  const exit = planted.during(() => sim.runUnlessHalted(Effect.scoped(run(world))))
  if (exit === undefined) findings.violated("steps", "the run did not end")
  else if (Exit.isFailure(exit)) findings.violated("run", Cause.pretty(exit.cause))
  return {
    violation: findings.violation,
    getCount: watch.reads.counts.reads,
    shortGetCount: rpc.shortGetCount,
    leaderCount: watch.leaders.count
  }
}

const run = Effect.fnUntraced(function* (world: World) {
  const names = world.names.slice(0, 3)
  for (const name of names) world.start(name)
  const recovery = world.until(
    () => world.up.length === 3 && world.cluster.readyLeader() !== undefined,
    "a leader"
  )
  yield* recovery
  const actors = [
    ...keys.map((key) => keepWriting(world, key)),
    ...[...names, ...names].map((name) => keepReading(world, name))
  ]
  const fibers = yield* Effect.forEach(actors, (actor) => Effect.forkChild(actor))
  for (let count = 0; count < 3; count++) {
    yield* Effect.sleep(100 + world.sim.numbers.below(200))
    yield* strike(world, count === 0 ? world.pick(names)! : world.cluster.leader())
    yield* recovery
  }
  world.isOver = true
  yield* Fiber.joinAll(fibers)
})

/** Cuts off, pauses or crashes a member for longer than an election takes. */
const strike = Effect.fnUntraced(function* (world: World, name: string | undefined) {
  if (name === undefined) return
  const { processor } = world.node(name)
  const kind = world.pick(["cut", "cut", "pause", "crash"])
  const join = kind === "cut" ? world.network.isolate(world.network.idOf(name)!) : undefined
  if (kind === "pause") processor.pause()
  if (kind === "crash") yield* world.crash([name], 0)
  yield* Effect.sleep(400 + world.sim.numbers.below(200))
  join?.()
  processor.resume()
  world.start(name)
})

const keepWriting = Effect.fnUntraced(function* (world: World, key: string) {
  const { reads } = world.watch
  while (!world.isOver) {
    yield* Effect.sleep(1 + world.sim.numbers.below(20))
    const leader = world.cluster.readyLeader()
    if (leader === undefined) continue
    const number = reads.next(key)
    const answer = yield* world.call(leader, Kv.put(key, `value ${number}`), 100)
    if (answer !== "lost" && Exit.isSuccess(answer)) reads.ended(key, number, "acknowledged")
    else if (answer !== "lost" && isDefinite(answer.cause)) reads.ended(key, number, "failed")
  }
})

/** A client of one member. It sends one get at a time, so each frame holds a single get. */
const keepReading = Effect.fnUntraced(function* (world: World, name: string) {
  const { reads } = world.watch
  const way = yield* Effect.orDie(world.rpc.wayTo([name]))
  const transport = Layer.succeed(ClientTransport, { way, deadlineMillis: 1_000 })
  const read = Effect.fnUntraced(function* (key: string) {
    const reading = reads.begin(key)
    const text = (yield* Kv.getText(key)) ?? "value 0"
    reads.end(reading, Number(text.split(" ")[1]), name)
  })
  yield* Effect.gen(function* () {
    while (!world.isOver) {
      yield* Effect.sleep(1 + world.sim.numbers.below(10))
      yield* Effect.ignore(read(world.pick(keys)!))
    }
  }).pipe(Effect.provide(Layer.provide(KvStoreClient.layer, transport)))
})
