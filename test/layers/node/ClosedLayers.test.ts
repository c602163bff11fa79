/**
 * Closing a node or a client ends the calls that outlive its layer. Leases and the deadlines of clients last
 * an hour here, so a call that waits for one fails its test.
 */

import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as PersistedQueue from "effect/persistence/PersistedQueue"
import * as Schema from "effect/Schema"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { LeaseId, NodeName } from "../../../src/domain/Ids.ts"
import * as FailureMeaning from "../../../src/domain/server/api/FailureMeaning.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import * as SealogPersistedQueue from "../../../src/layers/library/effect-cluster/SealogPersistedQueue.ts"
import * as LocksLive from "../../../src/layers/library/locks/LocksLive.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import * as KvValues from "../../../src/layers/library/values/KvValues.ts"
import * as Member from "../../../src/layers/node/Member.ts"
import * as NodeProcedures from "../../../src/layers/node/NodeProcedures.ts"
import * as Sealog from "../../../src/layers/node/Sealog.ts"
import * as ClientProcedures from "../../../src/layers/procedures/ClientProcedures.ts"
import { run as runProcedure } from "../../../src/layers/procedures/Procedure.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { Cutover } from "../../../src/services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../../src/services/encryption/EncryptionAdmin.ts"
import { Elections } from "../../../src/services/library/Elections.ts"
import { Locks } from "../../../src/services/library/Locks.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { Leadership } from "../../../src/services/membership/Leadership.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { start } from "../../support/Fibers.ts"
import { kek } from "../../support/MemoryNode.ts"
import { places } from "../../support/ProcessCluster.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { servedNode, serving } from "../../support/ServedNode.ts"
import * as Sockets from "../../support/Sockets.ts"
import * as WaiterKeys from "../../support/WaiterKeys.ts"

const hour = 3_600_000
const settings = { proposalTimeoutMillis: hour, readTimeoutMillis: hour }

type Helpers = Elections | Locks | PersistedQueue.PersistedQueueStore
type Call = Effect.Effect<unknown, unknown, Helpers | Scope.Scope | SealogClient.Services>

const helpers = Layer.mergeAll(
  LocksLive.layer({ ttl: hour }),
  LocksLive.elections({ ttl: hour }),
  SealogPersistedQueue.layer()
)

/** Builds a layer that the test closes early. */
const open = Effect.fnUntraced(function* <A, E>(layer: Layer.Layer<A, E>) {
  const scope = yield* Scope.fork(yield* Effect.scope)
  const context = yield* Layer.buildWithScope(Layer.provideMerge(helpers, layer as never), scope)
  return {
    context: context as Context.Context<A | Helpers>,
    close: Scope.close(scope, Exit.void)
  }
})

const node = Effect.gen(function* () {
  const options = { directory: yield* temporaryDirectory, nodeName: NodeName.make("n1"), settings }
  const layer = Layer.provide(Sealog.layerKv({ ...options, beginSealed: true }), kek())
  const opened = yield* open(layer)
  const purge = Stream.provideContext(NodeProcedures.purge({ graceMillis: hour }), opened.context)
  return { ...opened, purge, survivor: Layer.build(layer) }
})

const follower = Effect.gen(function* () {
  const all = yield* places(2)
  const bootstrap = Object.fromEntries(all.map(({ nodeName, peer }) => [nodeName, peer]))
  const openMember = ({ directory, nodeName }: (typeof all)[number]) => {
    const options = { directory, nodeName: NodeName.make(nodeName), bootstrap, beginSealed: true }
    return open(Layer.provide(Member.layerKv(options), kek()))
  }
  const members = yield* Effect.forEach(all, openMember, { concurrency: 2 })
  const isLeader = ({ context }: (typeof members)[number]) =>
    Context.get(context, Leadership).current().isHere
  yield* Sockets.until(() => members.some(isLeader))
  const opened = members.find((member) => !isLeader(member))!
  const purge = Stream.provideContext(NodeProcedures.purge({ graceMillis: hour }), opened.context)
  return { ...opened, purge, survivor: Effect.succeed(members.find(isLeader)!.context) }
})

const clientOf = Effect.fnUntraced(function* (endpointCount: 1 | 2) {
  const { address, node } = yield* servedNode
  const endpoints = endpointCount === 1 ? [address] : [address, (yield* serving(node)).address]
  const opened = yield* open(SealogClient.layer({ endpoints, deadline: hour }))
  const purge = Stream.provideContext(ClientProcedures.purge({ graceMillis: hour }), opened.context)
  return { ...opened, purge, survivor: Effect.succeed(node) }
})

interface Opened {
  readonly context: Context.Context<Helpers | SealogClient.Services>
  readonly close: Effect.Effect<void>
  readonly purge: Stream.Stream<unknown, unknown>
  /** A store that shows the data after the close. */
  readonly survivor: Effect.Effect<Context.Context<KvStore>, unknown, Scope.Scope>
}

const ways: Readonly<Record<string, Effect.Effect<Opened, unknown, Scope.Scope>>> = {
  "a single node": node,
  "a follower": follower,
  "a client": clientOf(1),
  "a client with two endpoints": clientOf(2)
}

const newLease = () => LeaseId.make(crypto.randomUUID().replaceAll("-", ""))
const takeOptions = { name: "jobs", maxAttempts: 1, retryDelay: () => Effect.die("nothing fails") }

/** Calls that never end by themselves, once {@link occupy} has run. */
const waits: Readonly<Record<string, Call>> = {
  watch: Watch.use(({ changes }) => Stream.runDrain(changes({ span: Span.all }))),
  view: Effect.flatMap(KvValues.make({ prefix: "v/", value: Schema.Int }), (view) =>
    Stream.runDrain(view.changes())
  ),
  lock: Locks.use((locks) => locks.withLock("foreign", () => Effect.void)),
  lockBehindOwnHolder: Locks.use((locks) => locks.withLock("own", () => Effect.void)),
  campaign: Elections.use(({ campaign }) => campaign("foreign", "", () => Effect.void)),
  leaders: Elections.use(({ leaders }) => Stream.runDrain(leaders("foreign"))),
  queue: PersistedQueue.PersistedQueueStore.use(({ take }) => take(takeOptions))
}

/** Takes one lock for another program, and one for this program. */
const occupy = Effect.gen(function* () {
  const lease = newLease()
  yield* Leases.use(({ grant }) => grant({ leaseId: lease, ttlMillis: hour }))
  yield* Kv.put(`foreign/${lease}`, "", { lease })
  // This holder never leaves the line, and ignores the loss of its lock.
  const take = Locks.use((locks) => Scope.provide(locks.take("own"), Scope.makeUnsafe()))
  yield* Fiber.join(yield* Effect.forkDetach(take))
})

const requests: Readonly<Record<string, Call>> = {
  get: Kv.getText("key"),
  count: Kv.count({ prefix: "key" }),
  pastChanges: Stream.runDrain(Kv.pastChanges({ key: "key" })),
  grant: Leases.use(({ grant }) => grant({ leaseId: newLease(), ttlMillis: hour })),
  leases: Leases.use(({ list }) => list),
  keep: Watch.use(({ keep }) => keep({ isRenewed: true })),
  freeLock: Locks.use((locks) => locks.withLock("free", () => Effect.void)),
  lockIfAvailable: LocksLive.withLockIfAvailable(Effect.void, "available"),
  dryRun: Cutover.use(({ dryRun }) => dryRun),
  members: ClusterAdmin.use(({ readMembers }) => readMembers),
  encryption: EncryptionAdmin.status,
  lastEncryption: EncryptionAdmin.useSync(({ status }) => status())
}

const startAll = (calls: Readonly<Record<string, Call>>, { context }: Pick<Opened, "context">) =>
  Effect.forEach(Object.entries(calls), ([name, call]) =>
    Effect.map(start(Effect.provideContext(Effect.scoped(call), context)), (fiber) => ({
      name,
      fiber
    }))
  )

/** Waits for the calls. Returns each name with "succeeded", "failed", or the cause of its death. */
const endsOf = Effect.fnUntraced(function* (calls: Effect.Success<ReturnType<typeof startAll>>) {
  const running = () => calls.filter(({ fiber }) => fiber.pollUnsafe() === undefined)
  yield* Effect.onInterrupt(Fiber.awaitAll(calls.map(({ fiber }) => fiber)), () =>
    Effect.logError(`still waiting: ${running().map(({ name }) => name)}`)
  )
  const endOf = (exit: Exit.Exit<unknown, unknown>) => {
    if (Exit.isSuccess(exit)) return "succeeded"
    return exit.cause.reasons.every(Cause.isFailReason) ? "failed" : Cause.pretty(exit.cause)
  }
  return calls.map(({ fiber, name }) => `${name} ${endOf(fiber.pollUnsafe()!)}`)
})

const allFailed = (calls: object) => Object.keys(calls).map((name) => `${name} failed`)
const isOrderly = (end: string) => /^\w+ (succeeded|failed)$/.test(end)

describe.for(Object.keys(ways))("closing %s", (name) => {
  const way = ways[name]!

  it.live("fails its watches, its waiters and its procedure, and those that begin later", () =>
    Effect.gen(function* () {
      const opened = yield* way
      const inLayer = Effect.provideContext(opened.context)
      yield* inLayer(occupy)
      const hasBegun = yield* Latch.make(false)
      const calls = { ...waits, purge: Stream.runForEach(opened.purge, () => hasBegun.open) }
      const waiting = yield* startAll(calls, opened)
      yield* hasBegun.await
      yield* inLayer(Effect.repeat(WaiterKeys.under(""), { until: ({ length }) => length === 5 }))
      yield* inLayer(Kv.put("last", "write"))
      expect(
        waiting.flatMap(({ fiber, name }) => (fiber.pollUnsafe() ? [name, fiber.pollUnsafe()] : []))
      ).toEqual([])
      yield* opened.close
      expect(yield* endsOf(waiting)).toEqual(allFailed(calls))
      expect(yield* endsOf(yield* startAll(calls, opened))).toEqual(allFailed(calls))
    })
  )

  it.live(
    "ends every call with a result or a typed error, and reports no stored write as refused",
    () =>
      Effect.gen(function* () {
        for (const turnCount of [0, 2, 8, 50]) {
          yield* Effect.gen(function* () {
            const opened = yield* way
            yield* Effect.provideContext(occupy, opened.context)
            const refusedKeys: Array<string> = []
            const put = Effect.suspend(() => {
              const key = crypto.randomUUID()
              return Effect.tapError(Kv.put(key, "value"), (failure) =>
                Effect.sync(() => FailureMeaning.isOutcomeUnknown(failure) || refusedKeys.push(key))
              )
            })
            const calls = yield* startAll({ ...waits, ...requests, put }, opened)
            yield* Sockets.turns(turnCount)
            const closing = yield* start(opened.close)
            while (closing.pollUnsafe() === undefined && calls.length < 500) {
              calls.push(...(yield* startAll({ ...requests, put }, opened)))
              yield* Sockets.turns(1)
            }
            yield* Fiber.join(closing)
            calls.push(...(yield* startAll({ ...requests, put }, opened)))
            expect((yield* endsOf(calls)).filter((end) => !isOrderly(end))).toEqual([])
            const store = Context.get(yield* opened.survivor, KvStore)
            for (const key of refusedKeys)
              expect(yield* store.get(Buffer.from(key), { stale: true })).toBeUndefined()
          }).pipe(Effect.scoped)
        }
      })
  )
})

it.live("closing a node ends a cutover and the calls that wait for it, at any step", () =>
  Effect.gen(function* () {
    const put = Kv.put("key", "value")
    const calls = {
      cutover: Cutover.use(({ enableRaftEnvelope }) => enableRaftEnvelope),
      rotation: EncryptionAdmin.use(({ rotateDek }) => rotateDek({ purpose: "storage" })),
      level: ClusterAdmin.use(({ raiseLevel }) => raiseLevel),
      rewrite: runProcedure(NodeProcedures.encryptEverything()),
      put
    }
    for (let turnCount = 0; turnCount < 24; turnCount++) {
      const options = { disk: new MemoryDisk(), nodeName: NodeName.make("n1"), settings }
      const opened = yield* open(
        Layer.provide(Sealog.layerKvMemory({ ...options, beginSealed: false }), kek())
      )
      yield* Context.get(opened.context, EncryptionAdmin).enableStorageEnvelope
      const running = yield* startAll(calls, opened)
      yield* Sockets.turns(turnCount)
      running.push(...(yield* startAll({ put }, opened)))
      yield* opened.close
      expect((yield* endsOf(running)).filter((end) => !isOrderly(end))).toEqual([])
    }
  })
)

it.live("closing a client fails a waiter whose Locks layer stays open", () =>
  Effect.gen(function* () {
    const { close, context } = yield* clientOf(1)
    yield* Effect.provideContext(occupy, context)
    const others = yield* Effect.provideContext(Layer.build(Layer.fresh(helpers)), context)
    const calls = { lock: waits.lock!, queue: waits.queue! }
    const waiting = yield* startAll(calls, { context: Context.merge(context, others) })
    const isInLine = Effect.repeat(WaiterKeys.under(""), { until: ({ length }) => length === 3 })
    yield* Effect.provideContext(isInLine, context)
    yield* close
    expect(yield* endsOf(waiting)).toEqual(allFailed(calls))
  })
)

it.live("closing a node ends the stream of its leaders, after a last one that is not here", () =>
  Effect.gen(function* () {
    const { close, context } = yield* node
    const leaders = yield* start(Stream.runCollect(Context.get(context, Leadership).changes))
    yield* Sockets.turns(10)
    yield* close
    expect((yield* Fiber.join(leaders)).map(({ isHere }) => isHere)).toEqual([true, false])
  })
)

it.live("closing a client reports a sent write as unknown, and a later one as not applied", () =>
  Effect.gen(function* () {
    const isSent = yield* Latch.make(false)
    const { node } = yield* servedNode
    const silent = {
      ...Context.get(node, Leases),
      grant: () => Effect.andThen(isSent.open, Effect.never)
    }
    const { address } = yield* serving(Context.add(node, Leases, silent))
    const { close, context } = yield* open(
      SealogClient.layer({ endpoints: [address], deadline: hour })
    )
    const { grant } = Context.get(context, Leases)
    const write = Effect.flip(grant({ leaseId: newLease(), ttlMillis: hour }))
    const sent = yield* start(write)
    yield* isSent.await
    yield* close
    const failures = [yield* Fiber.join(sent), yield* write]
    expect(failures.map(FailureMeaning.isOutcomeUnknown)).toEqual([true, false])
    for (const { message } of failures) expect(message).toContain("this client was closed")
  })
)
