/**
 * Measures many watchers of one prefix on one connection, and compares with etcd. It reports the CPU time
 * that the nodes spend to deliver a change to all watchers, and the memory per watcher.
 */
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { Watch } from "../../src/services/requests/Watch.ts"
import { summaryOf } from "../../test/support/Summary.ts"
import * as Callers from "./Callers.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import * as Footprint from "./Footprint.ts"
import * as ProcessCpu from "./ProcessCpu.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"
import type { Measured } from "./Side.ts"
import * as Turns from "./Turns.ts"

interface Side {
  readonly name: string
  readonly nodePids: ReadonlyArray<number>
  /** Starts all watchers, and returns when they are running. */
  readonly begin: Effect.Effect<unknown, { readonly message: string }>
  /** Makes one change at a time, each after all watchers have received the previous change. */
  readonly change: (seconds: number) => Effect.Effect<Measured>
}

const etcdSide = ({ ask, nodePids }: EtcdCluster.EtcdCluster, watchers: number): Side => ({
  name: "etcd",
  nodePids,
  begin: ask({ operation: "watch", callers: watchers }),
  change: (seconds) =>
    ask({ operation: "change", callers: 1, seconds, valueBytes: Callers.valueBytes })
})

const sealogSide = Effect.fnUntraced(function* (watchers: number) {
  const cluster = yield* SealogCluster.start("members over TLS")
  const scope = yield* Effect.scope
  const client = yield* SealogCluster.clientAt(cluster.endpointOf(cluster.leaderName))
  const span = { _tag: "Prefix", prefix: Buffer.from("watched/") } as const
  const value = Buffer.alloc(Callers.valueBytes, 0x5a)
  let remaining = 0
  let all = Deferred.makeUnsafe<void>()
  const startWatcher = Effect.gen(function* () {
    const hasStarted = yield* Deferred.make<void>()
    const changes = Context.get(client, Watch).changes({ span, marks: true })
    const consume = Stream.runForEach(changes, (set) =>
      Effect.sync(() => {
        Deferred.doneUnsafe(hasStarted, Effect.void)
        remaining -= set.changes.length
        if (set.changes.length > 0 && remaining === 0) Deferred.doneUnsafe(all, Effect.void)
      })
    )
    yield* Effect.forkIn(consume, scope)
    yield* Deferred.await(hasStarted)
  })
  const put = Effect.suspend(() => {
    remaining = watchers
    all = Deferred.makeUnsafe()
    return cluster.store.put(Buffer.from("watched/key"), value)
  })
  const call = Effect.andThen(
    put,
    Effect.suspend(() => Deferred.await(all))
  )
  const side: Side = {
    name: "sealog",
    nodePids: [...cluster.nodes.values()].map(({ pid }) => pid),
    begin: Effect.all(
      Array.from({ length: watchers }, () => startWatcher),
      { concurrency: 64, discard: true }
    ),
    change: (seconds) => Callers.runFor(seconds, { callers: 1, call })
  }
  return side
})

const residentBytes = ({ nodePids }: Side) =>
  nodePids.reduce((sum, pid) => sum + Footprint.residentBytesOf(pid), 0)

const measureChanges = (side: Side, seconds: number) =>
  Effect.gen(function* () {
    const before = ProcessCpu.microsOf(side.nodePids)
    const { calls, errors, p50Millis } = yield* side.change(seconds)
    const nodeCpuMillis = (ProcessCpu.microsOf(side.nodePids) - before) / 1_000 / calls
    return { calls, errors, p50Millis, nodeCpuMillis }
  })

export const run = Effect.fnUntraced(function* (
  { callers: watchers, rounds, seconds, warmSeconds }: Options,
  say: Tell
) {
  const etcd = yield* EtcdCluster.startIfThere
  const sealog = yield* sealogSide(watchers)
  const candidates = etcd === undefined ? [sealog] : [etcdSide(etcd, watchers), sealog]
  const startedSides = yield* Effect.forEach(candidates, (side) =>
    Effect.gen(function* () {
      const before = residentBytes(side)
      yield* side.begin
      return { side, bytes: residentBytes(side) - before }
    })
  )
  const turnsOf = (seconds: number) =>
    startedSides.map(({ side }) => ({ name: side.name, round: measureChanges(side, seconds) }))
  yield* Turns.take(turnsOf(warmSeconds / 2), 1)
  const results = yield* Turns.take(turnsOf(seconds), rounds)
  const sides = results.map(({ name, rounds }, at) => ({
    name,
    watcherBytes: startedSides[at]!.bytes / watchers,
    nodeCpuMillis: summaryOf(rounds.map((round) => round.nodeCpuMillis)).median,
    allToldMillis: summaryOf(rounds.map((round) => round.p50Millis)).median,
    errors: rounds.reduce((sum, { errors }) => sum + errors, 0)
  }))
  yield* say(`${watchers} watchers of one prefix`)
  for (const { allToldMillis, name, nodeCpuMillis, watcherBytes } of sides) {
    const memory = `${(watcherBytes / 1_024).toFixed(1)} KiB of the nodes for each watcher`
    yield* say(
      `  ${name}: a change takes ${nodeCpuMillis.toFixed(0)} ms of CPU, and ${allToldMillis.toFixed(0)} ms until all have heard of it; ${memory}`
    )
  }
  const errors = sides.reduce((sum, side) => sum + side.errors, 0)
  return { sides, errors, firstFailure: errors === 0 ? undefined : "a put was not answered" }
})
