/** SPEC §17: the restart check on one embedded node, which checks every few milliseconds. */
import { randomBytes } from "node:crypto"
import * as Fs from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Queue from "effect/Queue"
import * as Stream from "effect/Stream"
import { vi } from "vitest"
import { until } from "../../../../scripts/processes/Cluster.ts"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"
import { KeyEncryptionKey } from "../../../../src/domain/encryption/DataKey.ts"
import {
  KekProviderFile,
  Kv,
  NodeName,
  NodeProcedures,
  NodeStatus,
  Sealog
} from "../../../../src/index.ts"
import { WatchMillis } from "../../../../src/layers/base/runtime/Periodic.ts"
import * as TelemetryLive from "../../../../src/layers/base/telemetry/TelemetryLive.ts"
import * as MovableNode from "../../../../src/layers/node/MovableNode.ts"
import { groupId } from "../../../../src/layers/node/Node.ts"
import * as RestartCheck from "../../../../src/layers/replication/integrity/RestartCheck.ts"
import { MemoryDatabase } from "../../../../src/layers/replication/postgres/MemoryDatabase.ts"
import * as SharedLogMemory from "../../../../src/layers/replication/postgres/SharedLogMemory.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { DamageMark } from "../../../../src/services/replication/DamageMark.ts"
import { LogMove } from "../../../../src/services/replication/LogMove.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { Sidecar } from "../../../../src/services/replication/Sidecar.ts"
import { NodeIdentity } from "../../../../src/services/storage/NodeIdentity.ts"
import { settled } from "../../../support/Fibers.ts"
import { lmdbNode } from "../../../support/LmdbNode.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { get, put, ready, text } from "../../../support/NodeCalls.ts"

const setUp = Effect.fnUntraced(function* (folder?: string) {
  const root = folder ?? (yield* TemporaryDirectory.make("restart"))
  const [directory, path] = [join(root, "data"), join(root, "kek")]
  const writeKek = (content: Uint8Array = randomBytes(32)) => {
    Fs.writeFileSync(`${path}.new`, content, { mode: 0o600 })
    Fs.renameSync(`${path}.new`, path)
    return content
  }
  const file = yield* Effect.provide(KekProvider, KekProviderFile.layer({ path }))
  const calls = { load: 0, peek: 0, beforePeek: [] as Array<() => unknown> }
  const provider = {
    ...file,
    load: Effect.andThen(
      Effect.sync(() => calls.load++),
      file.load
    ),
    peek: Effect.suspend(() => {
      calls.peek++
      calls.beforePeek.shift()?.()
      return file.peek!
    })
  }
  const lines = new LogLines()
  const options = { directory, nodeName: NodeName.make("n1"), beginSealed: true }
  const surroundings = Layer.mergeAll(
    Layer.succeed(KekProvider, provider),
    Layer.succeed(WatchMillis, 2),
    Logger.layer([lines.logger])
  )
  return {
    ...{ calls, directory, lines, options, path, provider, surroundings, writeKek },
    firstKek: writeKek(),
    onNode: Effect.provide(Layer.provide(Sealog.layerKv(options), surroundings)),
    someChecks: Effect.suspend(() => {
      const count = calls.peek + 10
      return until(
        "checks",
        Effect.sync(() => calls.peek > count || undefined)
      )
    }),
    alarms: () => lines.events.filter((event) => /^Restart|^KekFile/.test(String(event)))
  }
})

const findings = (...reasons: ReadonlyArray<string>) =>
  until(
    `findings [${reasons}]`,
    Effect.map(NodeStatus.status, (status) =>
      `${status.restartRisks?.map(({ reason }) => reason) ?? []}` === `${reasons}`
        ? status
        : undefined
    )
  )

const compact = Stream.runDrain(NodeProcedures.compact())

const addSlot = (bytes: Uint8Array) => {
  const { slotKey: publicKey } = new KeyEncryptionKey(Buffer.from(bytes))
  return EncryptionAdmin.use((admin) => admin.addSlot({ name: "new", kind: "node", publicKey }))
}

it.live.each(["", "log", "state"])(
  "a running node warns, and loses no write, if data/%s is moved away and put back",
  (part) =>
    Effect.gen(function* () {
      const { alarms, directory, onNode } = yield* setUp()
      yield* Effect.gen(function* () {
        yield* compact
        Fs.renameSync(join(directory, part), `${directory}.moved`)
        expect(yield* Effect.flip(compact)).toMatchObject({ _tag: "ScrubNotDone", reason: "disk" })
        expect((yield* findings("files")).unready).toBeUndefined()
        yield* put("a", "1")
        Fs.renameSync(`${directory}.moved`, join(directory, part))
        yield* findings()
        yield* compact
      }).pipe(onNode)
      expect(yield* onNode(get("a"))).toBe("1")
      expect(alarms()).toEqual(["RestartUnsafe", "RestartRiskEnded"])
    })
)

it.live(
  "a running node refuses writes once its log is deleted, but not if only its state is, and still reads and expires keys",
  () =>
    Effect.gen(function* () {
      const { alarms, directory, onNode } = yield* setUp()
      yield* Effect.gen(function* () {
        Fs.rmSync(join(directory, "state"), { recursive: true })
        yield* findings("files")
        yield* put("a", "1")
        yield* Kv.put("brief", "1", { ttl: "1 second" })
        Fs.rmSync(directory, { recursive: true })
        const refusal = yield* until("refusal", Effect.flip(put("b", "2")))
        expect(refusal).toMatchObject({ _tag: "SpaceLow", isLogDeleted: true })
        yield* until(
          "expiry",
          Effect.map(get("brief"), (value) => value === undefined || undefined)
        )
        expect(yield* get("a")).toBe("1")
      }).pipe(onNode)
      expect(alarms()).toEqual(["RestartUnsafe"])
    })
)

it.live(
  "a node does not stop to rebuild its state while its data directory is moved away, but does once it is back",
  () =>
    Effect.gen(function* () {
      const { directory, options, someChecks, surroundings } = yield* setUp()
      yield* Effect.gen(function* () {
        const { stopToRebuild } = yield* DamageMark
        const engine = yield* RaftEngine
        yield* ready
        Fs.renameSync(directory, `${directory}.moved`)
        yield* Effect.andThen(stopToRebuild, someChecks)
        expect(engine.halted()).toBeUndefined()
        Fs.renameSync(`${directory}.moved`, directory)
        yield* stopToRebuild
        yield* until("halt", Effect.sync(engine.halted))
      }).pipe(Effect.provide(Layer.provide(lmdbNode(options), surroundings)))
    })
)

it.live(
  "a running node reports wrong content in its KEK file, until the old KEK is put back or the new KEK gets a slot",
  () =>
    Effect.gen(function* () {
      const { calls, firstKek, lines, onNode, path, writeKek } = yield* setUp()
      yield* Effect.gen(function* () {
        for (const content of [randomBytes(32), text(""), text("{{ secret }}")]) {
          writeKek(content)
          Fs.chmodSync(path, 0o644)
          expect((yield* findings("kek")).unready).toBeUndefined()
          writeKek(firstKek)
          yield* findings()
        }
        const next = writeKek()
        yield* findings("kek")
        yield* put("a", "1")
        expect(calls.load).toBe(1)
        yield* Effect.andThen(addSlot(next), findings())
      }).pipe(onNode)
      expect(yield* onNode(get("a"))).toBe("1")
      expect(lines.of("RestartUnsafe")).toHaveLength(4)
    })
)

it.live.each([
  { problem: "missing", cause: (path: string) => Fs.rmSync(path) },
  { problem: "open to others", cause: (path: string) => Fs.chmodSync(path, 0o644) }
])("a running node warns once if its KEK file is $problem", ({ cause }) =>
  Effect.gen(function* () {
    const { alarms, onNode, path, someChecks } = yield* setUp()
    yield* onNode(
      Effect.andThen(
        Effect.sync(() => cause(path)),
        someChecks
      )
    )
    expect(alarms()).toEqual(["KekFileUnreadable"])
  })
)

it.live(
  "a node does not warn if its KEK file is missing or wrong only briefly, as while a mounted volume swaps its links",
  () =>
    Effect.gen(function* () {
      const { alarms, calls, firstKek, onNode, path, someChecks, writeKek } = yield* setUp()
      const steps = [() => Fs.rmSync(path), () => writeKek(text("")), writeKek, writeKek]
      const swap = Effect.sync(() => calls.beforePeek.push(...steps, () => writeKek(firstKek)))
      yield* onNode(Effect.andThen(swap, someChecks))
      expect(alarms()).toEqual([])
    })
)

it.live(
  "a node does not warn during a proper KEK change, but does if the removed KEK is written back to its KEK file",
  () =>
    Effect.gen(function* () {
      const { alarms, firstKek, onNode, someChecks, writeKek } = yield* setUp()
      yield* Effect.gen(function* () {
        const next = randomBytes(32)
        yield* Effect.andThen(addSlot(next), someChecks)
        writeKek(next)
        yield* someChecks
        yield* (yield* EncryptionAdmin).removeSlots(["kek"])
        yield* Effect.andThen(compact, someChecks)
        expect(alarms()).toEqual([])
        writeKek(firstKek)
        yield* findings("kek")
      }).pipe(onNode)
    })
)

it.live("a node does not warn about a changed KEK file while the store has no data keys", () =>
  Effect.gen(function* () {
    const { alarms, options, someChecks, surroundings, writeKek } = yield* setUp()
    const node = Layer.provide(Sealog.layerKv({ ...options, beginSealed: false }), surroundings)
    yield* Effect.provide(
      Effect.andThen(
        Effect.sync(() => writeKek()),
        someChecks
      ),
      node
    )
    expect(alarms()).toEqual([])
  })
)

it.live(
  "a node does not monitor its KEK file if the provider loads a different KEK from the one in that file",
  () =>
    Effect.gen(function* () {
      const { calls, onNode, provider } = yield* setUp()
      provider.load = Effect.succeed(new KeyEncryptionKey(randomBytes(32)))
      yield* onNode(compact)
      expect(calls.peek).toBe(1)
    })
)

it.live(
  "a node that was started with relative paths still checks the original data directory and KEK file after process.chdir",
  () =>
    Effect.gen(function* () {
      const root = yield* TemporaryDirectory.make("restart")
      const previous = process.cwd()
      yield* Effect.addFinalizer(() => Effect.sync(() => process.chdir(previous)))
      process.chdir(root)
      const { alarms, onNode, someChecks, writeKek } = yield* setUp(".")
      yield* Effect.gen(function* () {
        process.chdir(Fs.mkdtempSync("other"))
        writeKek()
        yield* Effect.andThen(compact, someChecks)
        expect(alarms()).toEqual([])
        Fs.renameSync("kek", join(root, "kek"))
        yield* findings("kek")
      }).pipe(onNode)
    })
)

it.live(
  "a node reports no restart risk while its log moves into a database, nor if its data directory is deleted afterwards",
  () =>
    Effect.gen(function* () {
      const { alarms, directory, options, someChecks, surroundings } = yield* setUp()
      const database = SharedLogMemory.layer({ database: new MemoryDatabase(), log: "orders" })
      yield* Effect.gen(function* () {
        yield* Effect.all([put("a", "1"), (yield* LogMove).move, compact, someChecks])
        Fs.rmSync(directory, { recursive: true })
        yield* someChecks
        expect(yield* Effect.flip(compact)).toMatchObject({ _tag: "ScrubNotDone" })
        yield* put("a", "2")
      }).pipe(Effect.provide(Layer.provide(MovableNode.layerKv(options), [surroundings, database])))
      expect(alarms()).toEqual([])
    })
)

/** Runs only the check, over a keystore with this `checkSource`. */
const checkAlone = Effect.fnUntraced(function* (
  checkSource: Keystore["Service"]["checkSource"],
  isSealedFor: () => boolean = () => true
) {
  const context = yield* RestartCheck.layer.pipe(
    Layer.provide([
      Layer.succeed(Keystore, { checkSource } as never),
      Layer.succeed(Sidecar, { state: () => ({ keys: [{}] }) } as never),
      Layer.succeed(NodeIdentity, { sealing: { isSealedFor } } as never),
      Layer.succeed(WatchMillis, 2)
    ]),
    Layer.provideMerge(TelemetryLive.layer({ nodeName: NodeName.make("n1"), groupId })),
    Layer.fresh,
    Layer.build
  )
  return Context.get(context, Telemetry).counters.restartRisks
})

it.live(
  "a finding about the KEK stays current, and ends only once NODE-KEY has the new slot too",
  () =>
    Effect.gen(function* () {
      const node = { mismatch: undefined as string | undefined, isKeySealed: false }
      const checks = yield* Queue.bounded<void>(0)
      const risks = yield* checkAlone(
        () =>
          Effect.map(Queue.take(checks), () => ({ mismatch: node.mismatch, problem: undefined })),
        () => node.isKeySealed
      )
      const findingAfter = Effect.fnUntraced(function* (change: Partial<typeof node>) {
        Object.assign(node, change)
        yield* Effect.replicateEffect(Queue.offer(checks, undefined), 3)
        return risks.get("kek")
      })
      expect(yield* findingAfter({ mismatch: "it is empty" })).toBe("it is empty")
      expect(yield* findingAfter({ mismatch: "it has no slot" })).toBe("it has no slot")
      expect(yield* findingAfter({ mismatch: undefined })).toBe("it has no slot")
      expect(yield* findingAfter({ isKeySealed: true })).toBeUndefined()
    })
)

it.live("a node that has neither files nor a KEK file sets no timer for the restart check", () =>
  Effect.gen(function* () {
    const timers = vi.spyOn(globalThis, "setTimeout")
    yield* Effect.addFinalizer(() => Effect.sync(() => timers.mockRestore()))
    yield* Effect.andThen(checkAlone(undefined), settled)
    expect(timers).not.toHaveBeenCalledWith(expect.anything(), 2)
  })
)
