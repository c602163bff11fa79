/**
 * Takes one node on LMDB through its life with awkward data, beside a model. Random writes alternate with
 * restarts, the encryption, rotations, scrubs and every kind of copy. A seed decides all calls, but not the
 * timing of the node. Proof: `Life.test.ts`, `DatabaseLife.test.ts`.
 */

import assert from "node:assert/strict"
import { existsSync, rmSync } from "node:fs"
import { join } from "node:path"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { PgClient } from "@effect/sql-pg"
import * as Cause from "effect/Cause"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Redacted from "effect/Redacted"
import * as Scope from "effect/Scope"
import { answered } from "../../scripts/processes/Asking.ts"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import { importKeys, SealogClient } from "../../src/client.ts"
import type { Revision } from "../../src/domain/Ids.ts"
import * as Limits from "../../src/domain/Limits.ts"
import {
  ClusterAdmin,
  EncryptionAdmin,
  KvStore,
  Leases,
  Member,
  NodeName,
  NodeProcedures,
  restoreSnapshot,
  runProcedure,
  Sealog,
  Watch
} from "../../src/index.ts"
import * as KvExport from "../../src/layers/procedures/KvExport.ts"
import { SharedLogSql, SharedNode } from "../../src/shared.ts"
import * as Awkward from "../support/AwkwardData.ts"
import { kek } from "../support/MemoryNode.ts"
import * as Process from "../support/ProcessSealog.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"
import { Model } from "./Model.ts"
import * as Reads from "./Reads.ts"
import * as Writes from "./Writes.ts"

export interface Options {
  readonly seed: number
  /** The node keeps its log in this PostgreSQL. */
  readonly databaseUrl?: string | undefined
}

interface World extends Reads.World, Options {
  readonly pathOf: (name: string) => string
  readonly ports: ReadonlyArray<number>
  /** Stops the node, runs `meanwhile`, and starts the node again. */
  readonly restart: (meanwhile?: () => void) => Effect.Effect<void, unknown, Surroundings>
}

type Surroundings = Layer.Success<typeof surroundings>
type Services = Layer.Success<ReturnType<typeof Sealog.layerKv>>
type Step = (world: World) => Effect.Effect<unknown, unknown, Services | Surroundings | Scope.Scope>

const surroundings = Layer.mergeAll(kek(), NodeFileSystem.layer, Logger.layer([]))
const [n1, n2] = [NodeName.make("n1"), NodeName.make("n2")]
/** A short log makes a second node need a snapshot, and a small cache makes a node decrypt its names. */
const settings = {
  compactionEntries: 64,
  compactionTailEntries: 4,
  nameCacheBytesMax: Limits.mebibyte
}

/** Half of the time, the calls to a member go through a client. */
const open = Effect.fnUntraced(function* ({ databaseUrl, numbers, pathOf, ports, seed }: World) {
  const options = { directory: pathOf("node"), settings, beginSealed: false }
  if (databaseUrl !== undefined) {
    const sql = PgClient.layer({ url: Redacted.make(databaseUrl) })
    const log = Layer.provide(SharedLogSql.layer({ log: `life-${seed}` }), sql)
    return yield* Layer.build(Layer.provide(SharedNode.layerKv(options), log))
  }
  const node = yield* Layer.build(
    Member.layerKv({ ...options, nodeName: n1, peerListen: `127.0.0.1:${ports[0]}` })
  )
  if (numbers.below(2) === 0) return node
  const client = yield* Layer.build(SealogClient.layer({ endpoints: [pathOf("node/SOCKET")] }))
  return Context.merge(node, Context.pick(KvStore, Leases, Watch)(client))
})

const compareCopy = (world: Reads.World) =>
  Effect.all([Reads.compare(world), Writes.flush, Reads.checkSize(world)])

const addMember: Step = Effect.fnUntraced(function* (world) {
  const [admin, { pathOf, ports }] = [yield* ClusterAdmin, world]
  const invitation = yield* Process.succeed(
    "member",
    "invite",
    "--json",
    "--endpoint",
    pathOf("node/SOCKET")
  )
  const options = { directory: pathOf("copy"), nodeName: n2, peerListen: `127.0.0.1:${ports[1]}` }
  const second = yield* Layer.build(
    Member.layerKv({ ...options, join: JSON.parse(invitation).join })
  )
  yield* answered(
    Effect.sync(() =>
      admin.members().find(({ nodeName, role }) => nodeName === n2 && role === "voter")
    )
  )
  yield* Effect.provide(compareCopy(world), second)
  assert.ok(existsSync(pathOf("copy/state/1")), "the new member has installed a snapshot")
  yield* check(world)
  yield* admin.remove(n2)
})

const check: Step = () =>
  Effect.map(runProcedure(NodeProcedures.checkCluster()), (result) =>
    assert.ok(result.isClean, JSON.stringify(result))
  )

const encrypt: Step = () =>
  Effect.map(runProcedure(NodeProcedures.encryptEverything()), (result) =>
    assert.ok(result.isClean, JSON.stringify(result))
  )

const rotate: Step = Effect.fnUntraced(function* ({ numbers }) {
  for (const purpose of ["raft", "storage"] as const) {
    const keyId = yield* (yield* EncryptionAdmin).activeDek(purpose)
    yield* runProcedure(NodeProcedures.rotateDek({ purpose }))
    if (numbers.below(4) === 0) yield* runProcedure(NodeProcedures.retireDek({ keyId }))
  }
})

const copyOf = ({ pathOf }: World, beginSealed?: boolean) =>
  Sealog.layerKv({ directory: pathOf("copy"), nodeName: n1, beginSealed })

/** These can happen before and after the encryption. */
const events: Record<string, Step> = {
  check,
  restart: ({ restart }) => restart(),
  scrub: () => runProcedure(NodeProcedures.compact()),
  // Without its directory, a node takes the snapshot from the database.
  "install a snapshot": (world) =>
    world.databaseUrl === undefined ? addMember(world) : world.restart(() => remove(world, "node")),
  "restore a backup": Effect.fnUntraced(function* (world) {
    const [file, directory] = [world.pathOf("file"), world.pathOf("copy")]
    yield* runProcedure(NodeProcedures.saveSnapshot({ to: file }))
    yield* runProcedure(restoreSnapshot({ from: file, directory, nodeName: n1 }))
    yield* Effect.provide(compareCopy(world), copyOf(world))
  }),
  "export and import": Effect.fnUntraced(function* (world) {
    const { model, numbers, pathOf } = world
    yield* KvExport.toFile(yield* KvStore, pathOf("file"))
    yield* runProcedure(importKeys({ from: pathOf("file") })).pipe(
      Effect.andThen(compareCopy({ ...world, model: model.withoutLeased() })),
      Effect.provide(copyOf(world, numbers.below(2) === 0))
    )
  })
}

const remove = ({ pathOf }: World, name: string): void =>
  rmSync(pathOf(name), { recursive: true, force: true })

/** A tree of names that gains a level with each write of the state overflows after 255 writes. */
const trickleLongKeys: Step = (world) => {
  const { numbers, seed } = world
  const keys = Awkward.series(
    numbers,
    300,
    Limits.keyBytesMax - numbers.below(2) * numbers.below(400)
  )
  return Writes.trickle(world, Awkward.inOrder(numbers, keys, Awkward.orders[seed % 4]))
}

/** Enough entries that the log no longer has its start. */
const fill: Step = (world) =>
  Writes.trickle(world, Awkward.inOrder(world.numbers, Awkward.keys(world.numbers, 80)))

/** Two events happen in plaintext, and every event happens after the encryption. */
function planOf({ numbers }: World): ReadonlyArray<readonly [string, Step]> {
  const shuffled = (steps: Record<string, Step>) =>
    Awkward.inOrder(numbers, Object.entries(steps), "random")
  return [
    ["fill", fill] as const,
    ...shuffled(events).slice(0, 2),
    ["encrypt", encrypt] as const,
    ...shuffled({ ...events, rotate, "trickle long keys": trickleLongKeys })
  ].flatMap((event) => [event, ...shuffled(Writes.kinds).slice(0, 2)])
}

/** Returns the largest share of its allowed size that the store took. A failure names the seed. */
export const run = (options: Options): Effect.Effect<number, Error> => {
  const steps: Array<string> = []
  const command = `npm run -s verify -- life --seed ${options.seed}${options.databaseUrl ? " --database" : ""}`
  return live(options, steps).pipe(
    Effect.timeout(hangMillis),
    Effect.scoped,
    Effect.provide(surroundings),
    Effect.catchCause((cause) =>
      Effect.fail(new Error(`${command} fails after: ${steps.join(", ")}\n${Cause.pretty(cause)}`))
    )
  )
}

const live = Effect.fnUntraced(function* (options: Options, steps: Array<string>) {
  const [directory, lifetime] = [yield* Process.temporaryDirectory, yield* Effect.scope]
  const [model, numbers] = [new Model(), seededNumbers(options.seed)]
  const surrounding = yield* Effect.context<Surroundings>()
  let scope = yield* Scope.fork(lifetime)
  let node: Context.Context<Services>
  const restart: World["restart"] = Effect.fnUntraced(function* (meanwhile) {
    yield* Scope.close(scope, Exit.void)
    meanwhile?.()
    scope = yield* Scope.fork(lifetime)
    node = yield* Effect.setContext(Scope.provide(open(world), scope), surrounding)
  })
  const pathOf = (name: string) => join(directory, name)
  const world: World = {
    ...options,
    model,
    numbers,
    pathOf,
    ports: yield* keptPorts(2),
    restart,
    startMillis: yield* Clock.currentTimeMillis
  }
  const onNode = <A, E, R>(effect: Effect.Effect<A, E, R>) =>
    Effect.provide(Effect.scoped(effect), node)
  yield* restart()
  yield* onNode(Watch.use((watch) => watch.keep({})))
  let [shareMax, watchedFrom] = [0, 1]
  for (const [name, step] of planOf(world)) {
    steps.push(name)
    const nextRevision = model.revision + 1
    yield* onNode(step(world))
    for (const leftover of ["copy", "file"]) remove(world, leftover)
    yield* onNode(Reads.compare(world))
    // The watch also covers the step before, so it reads what a restart or a scrub has kept.
    yield* onNode(Reads.compareChanges(world, watchedFrom as Revision))
    watchedFrom = nextRevision
    // A range needs a second page to flush.
    if (numbers.below(2) === 0 && model.contents.size > 1)
      shareMax = Math.max(
        shareMax,
        yield* onNode(Effect.andThen(Writes.flush, Reads.checkSize(world)))
      )
  }
  return shareMax
})
