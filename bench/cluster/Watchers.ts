/**
 * Many who watch one prefix, through one connection, beside etcd: what a change costs the nodes when all of
 * them hear of it, and what memory the watchers take.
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
  /** Returns when so many watch. */
  readonly begin: Effect.Effect<unknown, { readonly message: string }>
  /** One change after the other, each when all have heard of the last one. */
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
  let left = 0
  let all = Deferred.makeUnsafe<void>()
  const one = Effect.gen(function* () {
    const begun = yield* Deferred.make<void>()
    const changes = Context.get(client, Watch).changes({ span, marks: true })
    const hearing = Stream.runForEach(changes, (set) =>
      Effect.sync(() => {
        Deferred.doneUnsafe(begun, Effect.void)
        left -= set.changes.length
        if (set.changes.length > 0 && left === 0) Deferred.doneUnsafe(all, Effect.void)
      })
    )
    yield* Effect.forkIn(hearing, scope)
    yield* Deferred.await(begun)
  })
  const put = Effect.suspend(() => {
    left = watchers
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
      Array.from({ length: watchers }, () => one),
      { concurrency: 64, discard: true }
    ),
    change: (seconds) => Callers.runFor(seconds, { callers: 1, call })
  }
  return side
})

const residentBytes = ({ nodePids }: Side) =>
  nodePids.reduce((sum, pid) => sum + Footprint.residentBytesOf(pid), 0)

const changed = (side: Side, seconds: number) =>
  Effect.gen(function* () {
    const before = ProcessCpu.microsOf(side.nodePids)
    const { calls, errors, p50Millis } = yield* side.change(seconds)
    const nodeCpuMillis = (ProcessCpu.microsOf(side.nodePids) - before) / 1_000 / calls
    return { calls, errors, p50Millis, nodeCpuMillis }
  })

export const run = Effect.fnUntraced(function* (
  { callers: watchers, rounds, seconds, warmSeconds }: Options,
  tell: Tell
) {
  const etcd = yield* EtcdCluster.startIfThere
  const sealog = yield* sealogSide(watchers)
  const each = etcd === undefined ? [sealog] : [etcdSide(etcd, watchers), sealog]
  const begun = yield* Effect.forEach(each, (side) =>
    Effect.gen(function* () {
      const before = residentBytes(side)
      yield* side.begin
      return { side, bytes: residentBytes(side) - before }
    })
  )
  const turnsOf = (seconds: number) =>
    begun.map(({ side }) => ({ name: side.name, round: changed(side, seconds) }))
  yield* Turns.take(turnsOf(warmSeconds / 2), 1)
  const found = yield* Turns.take(turnsOf(seconds), rounds)
  const sides = found.map(({ name, rounds }, at) => ({
    name,
    watcherBytes: begun[at]!.bytes / watchers,
    nodeCpuMillis: summaryOf(rounds.map((round) => round.nodeCpuMillis)).median,
    allToldMillis: summaryOf(rounds.map((round) => round.p50Millis)).median,
    errors: rounds.reduce((sum, { errors }) => sum + errors, 0)
  }))
  yield* tell(`${watchers} watchers of one prefix`)
  for (const { allToldMillis, name, nodeCpuMillis, watcherBytes } of sides) {
    const memory = `${(watcherBytes / 1_024).toFixed(1)} KiB of the nodes for each watcher`
    yield* tell(
      `  ${name}: a change takes ${nodeCpuMillis.toFixed(0)} ms of CPU, and ${allToldMillis.toFixed(0)} ms until all have heard of it; ${memory}`
    )
  }
  const errors = sides.reduce((sum, side) => sum + side.errors, 0)
  return { sides, errors, firstFailure: errors === 0 ? undefined : "a put was not answered" }
})
