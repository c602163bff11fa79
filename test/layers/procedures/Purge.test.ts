/** SPEC §27: a program purges the node that it embeds. */

import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Queue from "effect/Queue"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import {
  KekProviderNone,
  Kv,
  KvStore,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  NodeStatus,
  runProcedure,
  Sealog,
  Watch
} from "../../../src/index.ts"
import * as Purge from "../../../src/layers/procedures/Purge.ts"
import * as Rewrite from "../../../src/layers/procedures/Rewrite.ts"
import { LevelLimit } from "../../../src/services/membership/LevelLimit.ts"
import { SharedLead } from "../../../src/services/replication/SharedLead.ts"
import { answering } from "../../support/Answering.ts"
import { sessionId } from "../../support/DeletedSecrets.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { KekHolder } from "../../support/KekHolder.ts"
import { kek, kekValue, memoryNode } from "../../support/MemoryNode.ts"
import { beginRewriteInSteps, enableStorage, ready } from "../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { withClient } from "./UpgradedCluster.ts"

const nodeName = NodeName.make("n1")
const silence = Logger.layer([])
const inMemory = () =>
  Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName }).pipe(
    Layer.provide(KekProviderNone.layer),
    Layer.provideMerge(silence)
  )
const purge = runProcedure(NodeProcedures.purge({ graceMillis: 0 }))
const resume = runProcedure(NodeProcedures.purge({ resume: true }))

for (const beginSealed of [false, true]) {
  it.live(
    `a purge erases deleted keys and values from the files on disk, including LMDB branch pages (encrypted: ${beginSealed})`,
    () =>
      Effect.gen(function* () {
        const directory = yield* temporaryDirectory
        const secrets = ["gone-name", "gone-content", "kept-name", "kept-content"]
        const holder = new KekHolder(Buffer.alloc(32, kekValue), secrets)
        const node = Sealog.layerKv({ directory, nodeName, beginSealed }).pipe(
          Layer.provideMerge([kek(), silence])
        )
        const forAll = <E>(write: (at: number) => Effect.Effect<unknown, E, KvStore>) =>
          Effect.all(
            Array.from({ length: 200 }, (_, at) => write(at)),
            { concurrency: 50 }
          )
        yield* Effect.gen(function* () {
          for (const kind of ["gone", "kept"])
            yield* forAll((at) => Kv.put(`${at}/${kind}-name`, `${kind}-content`))
        }).pipe(Effect.provide(node))
        yield* Effect.provide(
          forAll((at) => KvStore.use((store) => store.delete(Buffer.from(`${at}/gone-name`)))),
          node
        )
        expect(holder.searchDirectory(directory)).toEqual(secrets)
        expect(yield* Effect.provide(purge, node)).toMatchObject({
          revision: 600,
          wasFinished: false
        })
        expect(holder.searchDirectory(directory)).toEqual(secrets.slice(2))
      })
  )
}

it.live(
  "a purge fails with PurgeIncomplete if the data directory contains an unknown file, and can be resumed once the file is removed",
  () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const node = Layer.provideMerge(Sealog.layerKv({ directory, nodeName }), [kek(), silence])
      yield* Effect.gen(function* () {
        writeFileSync(join(directory, "copy"), "deleted data")
        expect(yield* Effect.flip(purge)).toMatchObject({ _tag: "PurgeIncomplete" })
        rmSync(join(directory, "copy"))
        expect(yield* resume).toMatchObject({ wasFinished: false })
      }).pipe(Effect.provide(node))
    })
)

it.effect(
  "an interrupted purge shows as unfinished until it is resumed, and a write retried in its grace period still gets its original result",
  () =>
    Effect.gen(function* () {
      const store = yield* KvStore
      const put = (sequence: number) =>
        store.put(Buffer.of(1), Buffer.of(sequence), { session: { sessionId, sequence } })
      yield* store.openSession(sessionId)
      const first = yield* put(1)
      yield* NodeProcedures.purge({ graceMillis: 5_000 }).pipe(
        Stream.takeUntil((event) => event._tag === "PurgeProgress" && event.leftCount <= 3),
        Stream.runDrain
      )
      expect(yield* put(1)).toEqual(first)
      const second = yield* put(2)
      expect((yield* NodeStatus.status).unfinished).toMatchObject([{ step: "purge" }])
      expect((yield* NodeStatus.status).leaderSteps).toEqual(["purge"])
      // The leader ends its part by itself. The files wait for the command.
      while ((yield* NodeStatus.status).leaderSteps !== undefined) yield* Effect.sleep(500)
      expect((yield* NodeStatus.status).unfinished).toMatchObject([{ step: "purge" }])
      expect(yield* resume).toMatchObject({ revision: first.revision, wasFinished: false })
      expect((yield* NodeStatus.status).unfinished).toEqual([])
      expect((yield* Effect.flip(put(1)))._tag).toBe("SequenceForgotten")
      expect(yield* put(2)).toEqual(second)
      expect(yield* purge).toMatchObject({
        revision: second.revision,
        members: [{ wasClean: false }]
      })
    }).pipe(Effect.provide(inMemory()), inTime)
)

it.effect("a purge sends an idle watcher a revision to resume from, and the watch continues", () =>
  Effect.gen(function* () {
    yield* purge
    const changes = (yield* Watch).changes({ span: Span.only(Buffer.from("idle")), marks: true })
    const sets = yield* Stream.toQueue(changes, { capacity: 8 })
    yield* Queue.take(sets)
    yield* Kv.put("other", "1")
    const { revision } = yield* purge
    yield* Kv.put("idle", "1")
    expect(yield* Queue.take(sets)).toEqual({ revision, changes: [] })
    expect(yield* Queue.take(sets)).toMatchObject({ changes: [{ _tag: "Put" }] })
  }).pipe(Effect.scoped, Effect.provide(inMemory()), inTime)
)

it.effect("a purge is refused if the format level is too low or the log is in a database", () =>
  Effect.gen(function* () {
    const cases = [
      ["level", inMemory(), Level.purge - 1],
      [
        "database",
        Layer.provide(inMemory(), Layer.mock(SharedLead, { snapshotBytes: () => 0 })),
        Level.newest
      ]
    ] as const
    for (const [reason, node, level] of cases) {
      const refusal = Effect.provide(Effect.flip(purge), node)
      expect(yield* Effect.provideService(refusal, LevelLimit, level)).toMatchObject({
        _tag: "PurgeRefused",
        reason
      })
    }
  }).pipe(inTime)
)

it.effect(
  "a purge is refused beside a rewrite that an earlier release left unfinished, until that has ended",
  () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* Effect.all([ready, Kv.put("a", "1"), enableStorage, beginRewriteInSteps]).pipe(
        Effect.provide(memoryNode({ disk, level: Level.automatic }))
      )
      yield* Effect.gen(function* () {
        const refusal = yield* Effect.flip(purge)
        expect(refusal).toMatchObject({ _tag: "PurgeRefused", reason: "rewrite" })
        expect(refusal.message).toContain("sealog encryption rewrite")
        expect((yield* NodeStatus.status).unfinished?.map(({ step }) => step)).not.toContain(
          "purge"
        )
        yield* withClient((client) =>
          Rewrite.run(
            client,
            () => Effect.void,
            () => Effect.void
          )
        )
        expect(yield* purge).toMatchObject({ wasFinished: false })
      }).pipe(Effect.provide(Sealog.layerKvMemory({ disk, nodeName, beginSealed: false })))
    }).pipe(Effect.provide([kek(), silence]), inTime)
)

it.effect("a purge refuses bad options before it changes anything", () =>
  Effect.gen(function* () {
    const { lastIndex } = yield* NodeStatus.status
    for (const options of [
      { graceMillis: -1 },
      { graceMillis: 0.5 },
      { resume: "no" },
      { dryRun: true }
    ]) {
      const exit = yield* Effect.exit(runProcedure(NodeProcedures.purge(options as never)))
      expect(String(exit)).toContain(Object.keys(options)[0])
    }
    expect(yield* NodeStatus.status).toMatchObject({ lastIndex })
  }).pipe(Effect.provide(inMemory()), inTime)
)

it.effect.each([
  ["makes no progress", undefined, 130_000],
  ["cannot read", "cannot read its state", 20_000]
] as const)(
  "a purge fails with PurgeIncomplete instead of waiting forever if the leader %s",
  ([problem, obstacle, millis]) =>
    Effect.gen(function* () {
      const status = {
        purge: { graceMillis: 0 },
        work: { activity: "history", leftCount: 1 },
        obstacle
      }
      const answers = { EncryptionStatus: Effect.succeed({}), PurgeStatus: Effect.succeed(status) }
      const client = answering(answers, { deadlineMillis: 1_000 })
      const attempt = runProcedure(Purge.make(client, { resume: true }))
      const caller = yield* Effect.forkChild(Effect.flip(Effect.timeout(attempt, millis)))
      yield* TestClock.adjust(millis)
      expect(yield* Fiber.join(caller)).toMatchObject({
        _tag: "PurgeIncomplete",
        problems: [expect.stringContaining(problem)]
      })
    })
)
