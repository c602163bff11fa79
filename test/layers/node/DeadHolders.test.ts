/** SPEC §23: the start of a single node ends the locks of its earlier runs, and no other lease. */
import { cpSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { PersistedQueueStore } from "effect/persistence/PersistedQueue"
import * as Scope from "effect/Scope"
import * as ProgramRun from "../../../scripts/processes/ProgramRun.ts"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import {
  ClusterAdmin,
  connect,
  Elections,
  KekProviderNone,
  KvStore,
  LeaseId,
  Leases,
  Locks,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  open,
  Sealog,
  SealogLocks
} from "../../../src/index.ts"
import * as SealogPersistedQueue from "../../../src/layers/library/effect-cluster/SealogPersistedQueue.ts"
import * as MovableNode from "../../../src/layers/node/MovableNode.ts"
import * as SharedNode from "../../../src/layers/node/SharedNode.ts"
import { MemoryDatabase } from "../../../src/layers/replication/postgres/MemoryDatabase.ts"
import * as SharedLogMemory from "../../../src/layers/replication/postgres/SharedLogMemory.ts"
import { LogMove } from "../../../src/services/replication/LogMove.ts"
import { inTime } from "../../support/FrontedCluster.ts"

const nodeName = NodeName.make("n1")
const ttl = "1 hour"

const withoutKek = Layer.provide(KekProviderNone.layer)
const inDatabase = () =>
  Layer.provide([
    SharedLogMemory.layer({ database: new MemoryDatabase(), log: "app" }),
    KekProviderNone.layer
  ])

/** Like a program that is killed, these services release nothing. */
const neverReleasing = Layer.merge(
  Layer.effect(
    KvStore,
    KvStore.useSync((store) => ({ ...store, delete: () => Effect.interrupt }))
  ),
  Layer.effect(
    Leases,
    Leases.useSync((leases) => ({ ...leases, revoke: () => Effect.succeed({ wasThere: true }) }))
  )
)

/** Takes the lock `job`, wins the election `boss`, and leaves both behind. */
const die = Effect.gen(function* () {
  yield* (yield* Locks).take("job")
  const isElected = Latch.makeUnsafe()
  const lead = () => Effect.andThen(isElected.open, Effect.never)
  yield* Effect.forkScoped((yield* Elections).campaign("boss", "me", lead))
  yield* isElected.await
}).pipe(
  Effect.scoped,
  Effect.provide(
    Layer.provide(
      Layer.merge(SealogLocks.layer({ ttl }), SealogLocks.elections({ ttl })),
      neverReleasing
    )
  )
)

const look = Effect.gen(function* () {
  const isFree = Option.isSome(yield* SealogLocks.withLockIfAvailable(Effect.void, "job"))
  return { isFree, leader: (yield* (yield* Elections).leader("boss"))?.value }
}).pipe(Effect.provide(Layer.merge(SealogLocks.layer(), SealogLocks.elections())))

const ended = { isFree: true, leader: undefined }
const kept = { isFree: false, leader: "me" }

type Node = Layer.Layer<Sealog.Store, unknown>

describe.each<[string, (directory: string) => Node]>([
  ["Sealog", (directory) => withoutKek(Sealog.layerKv({ directory, nodeName }))],
  ["Member", (directory) => withoutKek(Member.layerKv({ directory, nodeName }))],
  ["MovableNode", (directory) => inDatabase()(MovableNode.layerKv({ directory, nodeName }))],
  ["memory", () => withoutKek(Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName }))]
])("the start of a single node in %s", (_, nodeAt) => {
  it.live("ends the lock and the election of an earlier run, but keeps a granted lease", () =>
    Effect.gen(function* () {
      const onNode = Effect.provide(nodeAt(yield* TemporaryDirectory.make("holders")))
      const lease = { leaseId: yield* LeaseId.random, ttlMillis: 3_600_000 }
      const grant = Leases.use(({ grant }) => grant(lease))
      expect(yield* onNode(Effect.all([grant, die, look]))).toContainEqual(kept)
      expect(yield* onNode(look)).toEqual(ended)
      expect(yield* onNode(Leases.use(({ list }) => list))).toMatchObject([lease])
    })
  )
})

it.live("a start returns the queue item that an earlier run has taken", () =>
  Effect.gen(function* () {
    const node = withoutKek(Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName }))
    const queue = SealogPersistedQueue.layer()
    const take = PersistedQueueStore.use(({ take }) =>
      take({ name: "jobs", maxAttempts: 3, retryDelay: () => Effect.succeed(Duration.zero) })
    )
    const offer = PersistedQueueStore.use(({ offer }) =>
      offer({ name: "jobs", id: "a", element: "a", isCustomId: true, deduplicate: "untilExecuted" })
    )
    // This scope never closes, so the item is never settled.
    const abandon = Scope.provide(Effect.andThen(offer, take), Scope.makeUnsafe())
    yield* abandon.pipe(Effect.provide(Layer.provide(queue, neverReleasing)), Effect.provide(node))
    const retake = Effect.provide(Effect.scoped(take), queue)
    const leases = Leases.use(({ list }) => list)
    expect(yield* Effect.provide(Effect.all([leases, retake]), node)).toMatchObject([
      [],
      { id: "a" }
    ])
  })
)

describe("a start keeps the lock", () => {
  it.live("of a log in a database, whose earlier holder may still run", () =>
    Effect.gen(function* () {
      const onNode = Effect.provide(inDatabase()(SharedNode.layerKv()))
      yield* onNode(die)
      expect(yield* onNode(look)).toEqual(kept)
    })
  )

  it.live("once the log has moved to a database", () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("holders")
      const onNode = Effect.provide(inDatabase()(MovableNode.layerKv({ directory, nodeName })))
      const move = LogMove.use(({ move }) => move)
      yield* onNode(Effect.andThen(die, move))
      expect(yield* onNode(look)).toEqual(kept)
    })
  )

  it.effect("while the node has peers, and the lock of a former peer afterwards", () =>
    Effect.gen(function* () {
      const cluster = new MemoryCluster(["n1", "n2"])
      const member = (name: string) =>
        withoutKek(Member.layerKvMemory({ cluster, nodeName: NodeName.make(name) }))
      const onBoth = <A, E>(atPeer: Effect.Effect<A, E, ClusterAdmin | Sealog.Store>) =>
        Effect.all([Layer.build(member("n1")), Layer.build(member("n2"))], { concurrency: 2 }).pipe(
          Effect.flatMap(([own, peer]) =>
            Effect.as(Effect.provideContext(atPeer, peer), Context.get(own, ClusterAdmin))
          )
        )
      yield* inTime(Effect.scoped(onBoth(die)))
      // Without its peer the node has no quorum, and must not wait for one.
      yield* Effect.provide(Effect.void, member("n2"))
      const isKept = Effect.map(look, (seen) => expect(seen).toEqual(kept))
      const shrink = Effect.flatMap(onBoth(isKept), ({ remove }) => remove(NodeName.make("n2")))
      yield* inTime(Effect.scoped(shrink))
      expect(yield* inTime(Effect.provide(look, member("n1")))).toEqual(kept)
    })
  )

  it.live("of a client that is connected through the socket", () =>
    Effect.flatMap(TemporaryDirectory.make("holders"), (directory) =>
      Effect.promise(async () => {
        const first = await open({ directory, plaintext: true })
        await using client = await connect({ endpoints: [join(directory, "SOCKET")], lockTtl: ttl })
        const result = await client.withLock("job", async () => {
          await first.close()
          await using second = await open({ directory, plaintext: true })
          return await second.withLockIfAvailable("job", async () => {})
        })
        expect(result).toEqual({ acquired: false })
      })
    )
  )
})

it.live("open ends the lock of a killed program, also in a copy of its directory", () =>
  Effect.flatMap(TemporaryDirectory.make("holders"), (folder) =>
    Effect.promise(async () => {
      const [directory, copy] = [join(folder, "data"), join(folder, "copy")]
      const program = join(folder, "program.mjs")
      writeFileSync(
        program,
        `import { open } from ${JSON.stringify(import.meta.resolve("../../../src/index.ts"))}
        const store = await open(${JSON.stringify({ directory, plaintext: true, lockTtl: ttl })})
        await store.withLock("job", async () => {
          await store.put("began", "yes")
          process.kill(process.pid, "SIGKILL")
        })`
      )
      await ProgramRun.run(process.execPath, [program], { variables: ProgramRun.keepsCompiled })
      cpSync(directory, copy, { recursive: true, filter: (path) => !path.endsWith("SOCKET") })
      for (const each of [directory, copy]) {
        await using store = await open({ directory: each, plaintext: true })
        const result = await store.withLockIfAvailable("job", () => store.getText("began"))
        expect(result).toEqual({ acquired: true, value: "yes" })
      }
    })
  )
)
