/** SPEC §16: a restore or a recovery that is given a KEK creates an encrypted store. */

import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Stream from "effect/Stream"
import { Scanner } from "../../../../scripts/processes/Scanner.ts"
import * as MemberAudit from "../../../../src/domain/encryption/audit/MemberAudit.ts"
import type { LeaseId } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import {
  KekProvider,
  KekProviderFile,
  KekProviderMemory,
  KekProviderNone,
  Kv,
  KvStore,
  Leases,
  NodeName,
  NodeProcedures,
  NodeStatus,
  Replica,
  restoreSnapshot,
  runProcedure,
  Sealog,
  StateMachine
} from "../../../../src/index.ts"
import * as KeystoreLive from "../../../../src/layers/encryption/keys/KeystoreLive.ts"
import * as CsprngNode from "../../../../src/layers/node/CsprngNode.ts"
import { groupId } from "../../../../src/layers/node/Node.ts"
import * as Recovery from "../../../../src/layers/node/restore/Recovery.ts"
import * as Rescue from "../../../../src/layers/node/restore/Rescue.ts"
import * as SalvagedSnapshot from "../../../../src/layers/node/restore/SalvagedSnapshot.ts"
import * as SnapshotSource from "../../../../src/layers/replication/engine/SnapshotSource.ts"
import { Audit } from "../../../../src/services/encryption/Audit.ts"
import { LevelLimit } from "../../../../src/services/membership/LevelLimit.ts"
import { AppliedState } from "../../../../src/services/replication/AppliedState.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { exported, unpacked } from "../../../releases/StoredDirectories.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import { lmdbNode } from "../../../support/LmdbNode.ts"
import { kek, kekValue } from "../../../support/MemoryNode.ts"
import {
  beginRewriteInSteps,
  cutOver,
  enableStorage,
  orderRewrite,
  ready,
  status,
  text
} from "../../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"
import { nameOf } from "../../procedures/Program.ts"

const nodeName = NodeName.make("n1")
const scanner = new Scanner(["canary-bird", "PRIVATE KEY"])
const provided = Effect.provide([kek(), Logger.layer([])])

/** The node encrypts nothing by itself, and removes no expired key. */
const on = (directory: string, level: number = Level.newest) =>
  Effect.provide(
    Layer.provide(
      Sealog.layerKv({ directory, nodeName, beginSealed: false, settings: { expiryKeysMax: 0 } }),
      Layer.succeed(LevelLimit, level)
    ),
    { local: true }
  )

const folder = Effect.map(temporaryDirectory, (directory) => {
  writeFileSync(join(directory, "kek"), Buffer.alloc(32, kekValue), { mode: 0o600 })
  return (name: string) => join(directory, name)
})

const save = (to: string) => runProcedure(NodeProcedures.saveSnapshot({ to }))
const put = (name: string) => Kv.put(`canary-bird/${name}`, `canary-bird of ${name}`)
const get = (name: string) => Kv.getText(`canary-bird/${name}`)

const expectClean = Effect.gen(function* () {
  yield* (yield* Replica).caughtUp
  expect(MemberAudit.leftOf(yield* (yield* Audit).read)).toEqual([])
  expect((yield* NodeStatus).read()).toMatchObject({
    phase: 2,
    unfinished: [],
    areNamesSealed: true
  })
})

const sources = {
  "a plaintext store": [Level.newest, Effect.void],
  "a plaintext store of level 1": [1, Effect.void],
  "a store that encrypts only new values": [Level.newest, enableStorage],
  "a store before its rewrite": [Level.newest, Effect.andThen(enableStorage, cutOver)],
  "a store before the copy of its rewrite": [
    Level.newest,
    Effect.all([enableStorage, cutOver, orderRewrite])
  ],
  "a store within a rewrite in steps": [
    Level.automatic,
    Effect.all([enableStorage, cutOver, beginRewriteInSteps])
  ],
  "an encrypted store of level 4": [4, Effect.andThen(enableStorage, cutOver)]
} as const

describe.each(Object.entries(sources))("the data of %s", (_, [level, prepare]) => {
  it.live("are encrypted by `snapshot restore` and `recover`, and the audit is clean", () =>
    Effect.gen(function* () {
      const at = yield* folder
      yield* Effect.all([put("a"), prepare, put("b"), save(at("backup"))]).pipe(
        on(at("old"), level)
      )
      expect(scanner.searchDirectory(at("old"))).not.toEqual([])
      const restore = ["snapshot", "restore", at("backup"), "--name", "n1", "--data-dir"]
      const recover = ["recover", "--data-dir", at("old"), "--into"]
      for (const line of [restore, recover]) {
        for (const more of [[], ["--skip-damaged", "--keep-access"]]) {
          const directory = at(`${line[0]}${more.length}`)
          const flags = [directory, ...more, "--kek-file", at("kek"), "--json"]
          const { stderr, stdout } = yield* CommandInProcess.run([...line, ...flags])
          expect([JSON.parse(stdout), stderr]).toMatchObject([{ encrypted: true, keyCount: 2 }, ""])
          expect(scanner.searchDirectory(directory)).toEqual([])
          yield* Effect.gen(function* () {
            yield* put("c")
            expect(yield* Effect.forEach("abc", get)).toEqual(
              [..."abc"].map((name) => `canary-bird of ${name}`)
            )
            yield* expectClean
            const { level: restoredLevel } = yield* NodeStatus.status
            expect(restoredLevel, "older data can go back").toBe(Math.max(level, Level.automatic))
          }).pipe(on(directory))
          expect(scanner.searchDirectory(directory)).toEqual([])
        }
      }
    }).pipe(provided)
  )
})

it.live.each([
  ["before the entry of a rewrite hold plaintext", Effect.void, true],
  ["after that entry hold none, although the node has not copied", orderRewrite, false]
] as const)("the rows of a backup and of a salvage %s", ([, prepare, holdsPlaintext]) =>
  Effect.gen(function* () {
    const directory = yield* temporaryDirectory
    const write = Kv.put("a", "canary-bird")
    const isPlain = (bytes: ReadonlyArray<Uint8Array>) =>
      Buffer.concat(bytes).includes("canary-bird")
    yield* Effect.gen(function* () {
      yield* Effect.all([ready, write, enableStorage, prepare, (yield* StateStore).flush])
      // These are the rows of a backup, before the file's own envelope hides them.
      const source = yield* SnapshotSource.open(groupId, { isForFile: true })
      expect(isPlain(yield* Stream.runCollect(source!.bytes))).toBe(holdsPlaintext)
    }).pipe(Effect.scoped, Effect.provide(lmdbNode({ directory, nodeName, beginSealed: false })))
    expect(scanner.searchDirectory(join(directory, "state"))).not.toEqual([])
    const place = { directory, generation: yield* Rescue.generationIn(directory) }
    const salvage = yield* SalvagedSnapshot.open(groupId, place, yield* Rescue.state(place)).pipe(
      Effect.flatMap(({ bytes }) => Stream.runCollect(bytes)),
      Effect.scoped,
      Effect.provide(Layer.provide(KeystoreLive.layer, CsprngNode.layer))
    )
    expect(isPlain(salvage)).toBe(holdsPlaintext)
  }).pipe(provided)
)

it.live.each([0, 1, 2])(
  "`recover` encrypts a directory of the first release in phase %i",
  (phase) =>
    Effect.gen(function* () {
      const stored = yield* unpacked("e4d73ba")
      const [directory, into] = [join(stored, "lone", `phase${phase}`), join(stored, "new")]
      const node = { directory: into, nodeName: NodeName.make(`lone-${phase}`), beginSealed: false }
      const range = KvStore.use((store) => store.range({ span: Span.all, limit: 10_000 }))
      const { entries } = yield* Effect.gen(function* () {
        yield* Recovery.recover({ directory, into, keepsAccess: false })
        return yield* Effect.provide(Effect.andThen(expectClean, range), Sealog.layerKv(node))
      }).pipe(
        Effect.provide([KekProviderFile.layer({ path: join(stored, "kek") }), Logger.layer([])])
      )
      const base64 = (bytes: Uint8Array) => Buffer.from(bytes).toString("base64")
      expect(new Map(entries.map(({ key, value }) => [base64(key), base64(value)]))).toEqual(
        exported(stored, `lone-phase${phase}`)
      )
      expect(new Scanner(["before/1", "of phase 0"]).searchDirectory(into)).toEqual([])
    })
)

it.live("`--begin-in-plaintext` and `beginSealed: false` keep a store in plaintext", () =>
  Effect.gen(function* () {
    const at = yield* folder
    yield* Effect.andThen(put("a"), save(at("backup"))).pipe(on(at("old")))
    const flags = ["--kek-file", at("kek"), "--begin-in-plaintext"]
    for (const line of [
      ["snapshot", "restore", at("backup"), "--name", "n1", "--data-dir", at("1")],
      ["recover", "--data-dir", at("old"), "--into", at("2")],
      ["recover", "--data-dir", at("old"), "--into", at("3"), "--skip-damaged"]
    ]) {
      expect(yield* CommandInProcess.run([...line, ...flags])).toMatchObject({
        stdout: expect.stringContaining("the new store is not encrypted"),
        stderr: ""
      })
    }
    const options = { from: at("backup"), directory: at("4"), nodeName, beginSealed: false }
    expect((yield* runProcedure(restoreSnapshot(options))).isEncrypted).toBe(false)
    for (const name of "1234")
      expect(yield* on(at(name))(status)).toMatchObject({ phase: 0, keys: [] })
  }).pipe(provided)
)

describe("a plaintext backup", () => {
  const setUp = Effect.gen(function* () {
    const at = yield* folder
    yield* Effect.andThen(put("a"), save(at("backup"))).pipe(
      on(at("old")),
      Effect.provide([KekProviderNone.layer, Logger.layer([])])
    )
    return { from: at("backup"), directory: at("new"), nodeName, allowsUnauthenticated: true }
  })

  it.live("never reaches the new disk in plaintext, so a killed restore leaves none", () =>
    Effect.gen(function* () {
      const options = yield* setUp
      expect(readFileSync(options.from).includes("canary-bird")).toBe(true)
      const found = new Map<string, unknown>()
      yield* runProcedure(restoreSnapshot(options), (event) =>
        Effect.sync(() => found.set(nameOf(event), scanner.searchDirectory(options.directory)))
      )
      expect(Object.fromEntries(found)).toMatchObject({ check: [], install: [] })
      yield* on(options.directory)(expectClean)
    }).pipe(provided)
  )

  it.live("stays in plaintext without a KEK", () =>
    Effect.gen(function* () {
      const options = yield* setUp
      expect((yield* runProcedure(restoreSnapshot(options))).isEncrypted).toBe(false)
      expect(yield* on(options.directory)(get("a"))).toBe("canary-bird of a")
    }).pipe(Effect.provide([KekProviderNone.layer, Logger.layer([])]))
  )

  it.live("is refused under `beginSealed: true` if the source returns no KEK", () =>
    Effect.gen(function* () {
      const restore = runProcedure(restoreSnapshot({ ...(yield* setUp), beginSealed: true }))
      const empty = Layer.succeed(KekProvider, { source: "a vault", load: Effect.undefined })
      expect((yield* Effect.flip(Effect.provide(restore, empty)))._tag).toBe("KekUnavailable")
    })
  )

  it.live("is not encrypted under a wiped KEK, and the refusal names the way to restore it", () =>
    Effect.gen(function* () {
      const options = yield* setUp
      const bytes = Buffer.alloc(32, kekValue)
      const wiped = KekProviderMemory.layer({ bytes })
      bytes.fill(0)
      const restore = (more: object) =>
        Effect.provide(runProcedure(restoreSnapshot({ ...options, ...more })), wiped)
      expect((yield* Effect.flip(restore({}))).message).toMatch(
        /--begin-in-plaintext.*beginSealed: false/
      )
      expect((yield* restore({ beginSealed: false })).keyCount).toBe(1)
    }).pipe(Effect.provide(Logger.layer([])))
  )
})

it.live("the encrypted values keep their revisions, leases and deadlines, and are counted", () =>
  Effect.gen(function* () {
    const at = yield* folder
    const leaseId = "31".repeat(16) as LeaseId
    const entries = KvStore.use((store) =>
      Effect.forEach(["due", "leased"], (key) => store.get(text(key), { withExpiry: true }))
    )
    const before = yield* Effect.gen(function* () {
      yield* (yield* Leases).grant({ leaseId, ttlMillis: 3_600_000 })
      yield* Kv.put("leased", "first")
      yield* Kv.put("leased", "v", { lease: leaseId })
      yield* Kv.put("due", "v", { expiresAt: Date.UTC(2020, 0) })
      yield* save(at("backup"))
      return yield* entries
    }).pipe(on(at("old")))
    expect(before).toMatchObject([{ expiresAt: Date.UTC(2020, 0) }, { lease: leaseId }])
    yield* runProcedure(restoreSnapshot({ from: at("backup"), directory: at("new"), nodeName }))
    yield* Effect.gen(function* () {
      expect(JSON.stringify(yield* entries)).toBe(JSON.stringify(before))
      expect((yield* AppliedState).seals?.storage).toBe(2)
      yield* (yield* Leases).revoke(leaseId)
      expect(yield* Kv.getText("leased")).toBeUndefined()
      yield* expectClean
    }).pipe(on(at("new")))
  }).pipe(provided)
)

it.live("the state of a program's own machine is encrypted too", () =>
  Effect.gen(function* () {
    const at = yield* folder
    const machine = Layer.succeed(StateMachine, {
      apply: (request, values) => {
        values.put(request, request)
        return request
      },
      read: (key, values) => values.get(key)!.value
    })
    const onMachine = (directory: string) =>
      Effect.provide(
        Layer.provide(Sealog.layer({ directory, nodeName, beginSealed: false }), machine),
        { local: true }
      )
    const propose = Replica.use((replica) => replica.propose(text("canary-bird")))
    yield* Effect.andThen(propose, save(at("backup"))).pipe(onMachine(at("old")))
    yield* runProcedure(restoreSnapshot({ from: at("backup"), directory: at("new"), nodeName }))
    const read = Replica.use((replica) => replica.read(text("canary-bird")))
    const value = yield* onMachine(at("new"))(Effect.andThen(expectClean, read))
    expect(Buffer.from(value).toString()).toBe("canary-bird")
    expect(scanner.searchDirectory(at("new"))).toEqual([])
  }).pipe(provided)
)
