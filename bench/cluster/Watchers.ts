/**
 * Measures many watchers, and compares with etcd. They share one prefix and one connection, or are spread
 * over many of both. It reports the CPU time that the nodes spend to deliver a change to all its watchers,
 * and the memory per watcher.
 */
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { Watch } from "../../src/services/store/Watch.ts"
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
  /** Makes one change at a time, each after all its watchers have received the previous change. */
  readonly change: (seconds: number) => Effect.Effect<Measured>
}

interface Layout {
  readonly watchers: number
  readonly watchersPerKey: number
  readonly connectionCount: number
}

const etcdSide = ({ ask, nodePids }: EtcdCluster.EtcdCluster, layout: Layout): Side => ({
  name: "etcd",
  nodePids,
  begin: ask({ operation: "watch", callers: layout.watchers, ...layout }),
  change: (seconds) =>
    ask({ operation: "change", callers: 1, seconds, valueBytes: Callers.valueBytes })
})

const sealogSide = Effect.fnUntraced(function* (
  { connectionCount, watchers, watchersPerKey }: Layout,
  program?: string
) {
  const cluster = yield* SealogCluster.start("members over TLS", program)
  const scope = yield* Effect.scope
  const clients = yield* Effect.replicateEffect(
    Effect.suspend(() => SealogCluster.clientAt(cluster.endpointOf(cluster.leaderName))),
    connectionCount
  )
  const value = Buffer.alloc(Callers.valueBytes, 0x5a)
  let remaining = 0
  let changeCount = 0
  let all = Deferred.makeUnsafe<void>()
  const startWatcher = Effect.fnUntraced(function* (at: number) {
    const prefix = Buffer.from(`watched/${Math.floor(at / watchersPerKey)}/`)
    const span = { _tag: "Prefix", prefix } as const
    const hasStarted = yield* Deferred.make<void>()
    const changes = Context.get(clients[at % connectionCount]!, Watch).changes({
      span,
      marks: true
    })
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
    remaining = watchersPerKey
    const key = `watched/${changeCount++ % Math.floor(watchers / watchersPerKey)}/key`
    all = Deferred.makeUnsafe()
    return cluster.store.put(Buffer.from(key), value)
  })
  const call = Effect.andThen(
    put,
    Effect.suspend(() => Deferred.await(all))
  )
  const side: Side = {
    name: program ?? "sealog",
    nodePids: [...cluster.nodes.values()].map(({ pid }) => pid),
    begin: Effect.all(
      Array.from({ length: watchers }, (_, at) => startWatcher(at)),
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

const compare = Effect.fnUntraced(function* (
  layout: Layout,
  { beside, callers: watchers, rounds, seconds, warmSeconds }: Options,
  say: Tell
) {
  const etcd = yield* EtcdCluster.startIfThere
  const sealog = yield* Effect.forEach([undefined, ...beside], (program) =>
    sealogSide(layout, program)
  )
  const candidates = etcd === undefined ? sealog : [etcdSide(etcd, layout), ...sealog]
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
  yield* say(
    `${watchers} watchers, ${layout.watchersPerKey} for each prefix, connections: ${layout.connectionCount}`
  )
  for (const { allToldMillis, name, nodeCpuMillis, watcherBytes } of sides) {
    const ratio = (nodeCpuMillis / sides[0]!.nodeCpuMillis).toFixed(2)
    const memory = `${(watcherBytes / 1_024).toFixed(1)} KiB of node memory for each watcher`
    yield* say(
      `  ${name}: a change takes ${nodeCpuMillis.toFixed(1)} ms of CPU (${ratio}), and ${allToldMillis.toFixed(1)} ms until all watchers have received it; ${memory}`
    )
  }
  const errors = sides.reduce((sum, side) => sum + side.errors, 0)
  return { sides, errors, firstFailure: errors === 0 ? undefined : "a put was not answered" }
})

/** All watchers share one prefix and one connection. */
export const run = (options: Options, say: Tell) =>
  compare(
    { watchers: options.callers, watchersPerKey: options.callers, connectionCount: 1 },
    options,
    say
  )

/** Each prefix has ten watchers, on different connections out of a hundred. */
export const runSpread = (options: Options, say: Tell) => {
  const { callers: watchers } = options
  const [watchersPerKey, connectionCount] = [Math.min(watchers, 10), Math.min(watchers, 100)]
  return compare({ watchers, watchersPerKey, connectionCount }, options, say)
}
