/** SPEC §14: no encryption begins under a KEK of zeros, and stores under zeros keep working. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Redacted from "effect/Redacted"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { changeKek, SealogClient } from "../../../../src/client.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import {
  EncryptionAdmin,
  KekProvider,
  KekProviderMemory,
  KeyEncryptionKey,
  Kv,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  NodeStatus,
  restoreSnapshot,
  runProcedure,
  Sealog
} from "../../../../src/index.ts"
import * as Recovery from "../../../../src/layers/node/restore/Recovery.ts"
import * as EncryptionAdminFront from "../../../../src/layers/server/forwarding/EncryptionAdminFront.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { AppliedState } from "../../../../src/services/replication/AppliedState.ts"
import { MemberConnection } from "../../../../src/services/server/MemberConnection.ts"
import { MemoryDatabase, SharedLog, SharedLogMemory, SharedNode } from "../../../../src/shared.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { enableStorage, ready } from "../../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"
import { servedNodeAt } from "../../../support/ServedNode.ts"

const nodeName = NodeName.make("n1")
const realBytes = () => Buffer.alloc(32, 7)
const real = KekProviderMemory.layer({ bytes: realBytes() })
const zeros = KekProviderMemory.layer({ bytes: new Uint8Array(32) })
const encrypt = runProcedure(NodeProcedures.encryptEverything())
const refusal = { _tag: "KekUnavailable", message: expect.stringContaining("all zeros") }

const onNode = (
  directory: string,
  kek: Layer.Layer<KekProvider>,
  beginSealed = false,
  parts = {}
) => Effect.provide(Layer.provide(Sealog.layerKv({ directory, nodeName, beginSealed, parts }), kek))

/** A keystore that begins an encryption under any KEK, as earlier releases did. */
const lenient = {
  keystore: Layer.effect(
    Keystore,
    Effect.map(Keystore, (keystore) => ({
      ...keystore,
      draw: (options) => keystore.draw({ ...options, isFirst: false })
    }))
  )
}

function wiped(wrap = (bytes) => bytes) {
  const bytes = realBytes()
  const layer = KekProviderMemory.layer({ bytes: wrap(bytes) })
  bytes.fill(0)
  return layer
}

/** Returns memory from which a first KEK was made, which zeroed it. */
function usedBytes() {
  const bytes = realBytes()
  new KeyEncryptionKey(bytes.subarray())
  return bytes
}

describe.each([
  ["bytes that were never filled", zeros],
  ["redacted text of zeros", KekProviderMemory.layer({ bytes: Redacted.make("0".repeat(64)) })],
  ["bytes that were wiped after the layer was made", wiped()],
  ["redacted bytes that were wiped", wiped(Redacted.make)],
  ["bytes that an earlier KEK has used up", KekProviderMemory.layer({ bytes: usedBytes() })],
  [
    "a provider that hands over the same memory twice",
    Layer.succeed(KekProvider, {
      source: "a test",
      load: Effect.sync(() => new KeyEncryptionKey(usedBytes()))
    })
  ]
])("with %s", (_, kek) => {
  it.live("a new encrypted store is refused, and its directory then works with the real KEK", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      expect(yield* Effect.flip(onNode(directory, kek, true)(Effect.void))).toMatchObject(refusal)
      expect((yield* onNode(directory, real, true)(NodeStatus.status)).phase).toBe(2)
    })
  )

  it.live("a live encryption is refused, and creates no data key", () =>
    Effect.flatMap(temporaryDirectory, (directory) =>
      Effect.gen(function* () {
        const admin = yield* EncryptionAdmin
        for (const begin of [encrypt, admin.enableStorageEnvelope])
          expect(yield* Effect.flip(begin)).toMatchObject(refusal)
        expect(admin.status().keys).toEqual([])
      }).pipe(onNode(directory, kek))
    )
  )
})

it.live(
  "a new encrypted log in a database is refused under zeros, and then works with the real KEK",
  () =>
    Effect.gen(function* () {
      const inMemory = SharedLogMemory.layer({ database: new MemoryDatabase(), log: "a" })
      const durable = Layer.effect(
        SharedLog,
        Effect.map(SharedLog, (log) => ({ ...log, isInMemory: false }))
      )
      const node = Layer.provide(
        SharedNode.layerKv({ beginSealed: true }),
        Layer.provide(durable, inMemory)
      )
      const statusWith = (kek) => Effect.provide(NodeStatus.status, Layer.provide(node, kek))
      expect(yield* Effect.flip(statusWith(zeros))).toMatchObject(refusal)
      expect((yield* statusWith(real)).phase).toBe(2)
    })
)

it.live.each([
  ["wiped", wiped(), 1],
  ["zeros on purpose", zeros, 1],
  ["real", real, 0]
])(
  "two stores in memory encrypt under a KEK that is %s, and warn once only if it is zeros",
  ([_, kek, count]) =>
    Effect.gen(function* () {
      const lines = new LogLines()
      for (const beginSealed of [true, false]) {
        const node = Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName, beginSealed })
        const context = yield* Layer.build(Layer.provide(node, [kek, Logger.layer([lines.logger])]))
        expect((yield* Effect.provide(encrypt, context)).isClean).toBe(true)
      }
      expect(lines.warnings.map(({ message }) => message)).toEqual(
        Array(count).fill(expect.stringMatching(/all zeros.*changeKek/))
      )
    })
)

it.live(
  "a store under zeros resumes its encryption, rotates, and is restored and recovered with a wiped KEK",
  () =>
    Effect.gen(function* () {
      const folder = yield* temporaryDirectory
      const [directory, file, restored, into] = ["a", "b", "c", "d"].map((name) =>
        join(folder, name)
      )
      const begin = EncryptionAdmin.use((admin) => admin.enableStorageEnvelope)
      yield* onNode(
        directory,
        zeros,
        false,
        lenient
      )(Effect.andThen(Kv.put("token", "secret"), begin))
      yield* Effect.gen(function* () {
        expect((yield* encrypt).isClean).toBe(true)
        for (const purpose of ["storage", "raft"])
          yield* runProcedure(NodeProcedures.rotateDek({ purpose }))
        yield* runProcedure(NodeProcedures.saveSnapshot({ to: file }))
      }).pipe(onNode(directory, wiped()))
      const restore = runProcedure(restoreSnapshot({ from: file, directory: restored, nodeName }))
      const recover = Recovery.recover({ directory, into, keepsAccess: false })
      yield* Effect.provide(Effect.andThen(restore, recover), wiped())
      for (const copy of [restored, into])
        expect(yield* onNode(copy, wiped(), true)(Kv.getText("token"))).toBe("secret")
    })
)

it.live("the manual's steps give a store under zeros a real KEK and new data keys", () =>
  Effect.gen(function* () {
    const directory = yield* temporaryDirectory
    const kek = new KeyEncryptionKey(realBytes())
    const keyIds = EncryptionAdmin.useSync((admin) => admin.status().keys.map(({ id }) => id))
    const oldIds = yield* onNode(
      directory,
      zeros,
      true,
      lenient
    )(Effect.andThen(Kv.put("token", "secret"), keyIds))
    const slot = { name: "real", kind: "node", publicKey: kek.slotKey }
    yield* onNode(directory, wiped())(EncryptionAdmin.use((admin) => admin.addSlot(slot)))
    yield* Effect.gen(function* () {
      const { exposedKeys } = yield* runProcedure(NodeProcedures.changeKek({ name: "real", kek }))
      for (const keyId of exposedKeys) yield* runProcedure(NodeProcedures.retireDek({ keyId }))
      expect((yield* keyIds).map((id) => oldIds.includes(id))).toEqual([false, false])
    }).pipe(onNode(directory, real))
    expect((yield* Effect.flip(onNode(directory, zeros)(Effect.void)))._tag).toBe("KekMismatch")
    expect(yield* onNode(directory, real)(Kv.getText("token"))).toBe("secret")
  })
)

it.live(
  "a log in a database under zeros halts with the real KEK, and is not called plaintext",
  () =>
    Effect.gen(function* () {
      const lines = new LogLines()
      const log = SharedLogMemory.layer({ database: new MemoryDatabase(), log: "a" })
      const node = Layer.provide(SharedNode.layerKv({ beginSealed: true }), log)
      yield* Effect.provide(Kv.put("token", "secret"), Layer.provide(node, zeros))
      const reopened = Layer.provide(node, [real, Logger.layer([lines.logger])])
      expect((yield* Effect.provide(Effect.flip(Sealog.halted), reopened)).reason._tag).toBe(
        "EncryptionApplyFailed"
      )
      expect(lines.warnings).toEqual([])
    })
)

describe("a new slot for a KEK of zeros", () => {
  const kekOf = () => new KeyEncryptionKey(Buffer.alloc(32))
  const slot = { name: "next", kind: "node", publicKey: kekOf().slotKey } as const
  const slotRefusal = { _tag: "SlotRefused", message: expect.stringContaining("all zeros") }
  const addSlot = EncryptionAdmin.use((admin) => admin.addSlot(slot))
  const change = (procedure) =>
    runProcedure(Stream.suspend(() => procedure({ name: "next", kek: kekOf() })))

  it.live.each([
    ["addSlot", addSlot],
    ["changeKek", change(NodeProcedures.changeKek)]
  ])("is refused by %s of an embedded node, and zeros do not open the store", ([_, call]) =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      expect(yield* onNode(directory, real, true)(Effect.flip(call))).toMatchObject(slotRefusal)
      expect((yield* Effect.flip(onNode(directory, zeros)(Effect.void)))._tag).toBe("KekMismatch")
    })
  )

  it.live("is refused by the leader before it raises the level", () =>
    Effect.gen(function* () {
      yield* Effect.andThen(ready, enableStorage)
      expect(yield* Effect.flip(addSlot)).toMatchObject(slotRefusal)
      expect((yield* AppliedState).members.level).toBeLessThan(Level.kekSlots)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), level: Level.first })))
  )

  it.live("is refused by a member that would forward it", () =>
    Effect.gen(function* () {
      const accepting = Layer.effect(
        EncryptionAdmin,
        Effect.map(EncryptionAdmin, (admin) => ({ ...admin, addSlot: () => Effect.die("asked") }))
      )
      const front = Layer.provide(EncryptionAdminFront.layer, [
        accepting,
        Layer.mock(MemberConnection, {})
      ])
      expect(yield* Effect.provide(Effect.flip(addSlot), front)).toMatchObject(slotRefusal)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  // A leader of 2.0.0 would accept the slot. In these tests no node answers, so only the caller can refuse.
  const nowhere = Effect.map(temporaryDirectory, (folder) => join(folder, "SOCKET"))

  it.live.each(["slot add", "rotate-kek"])("is refused by `%s` itself", (command) =>
    Effect.gen(function* () {
      const file = join(yield* temporaryDirectory, "kek")
      writeFileSync(file, Buffer.alloc(32), { mode: 0o600 })
      const flags = ["--kek-file", file, "--endpoint", yield* nowhere]
      const line = ["encryption", ...command.split(" "), "next", ...flags]
      expect((yield* CommandInProcess.run(line)).stderr).toMatch(/all zeros.*SlotRefused/)
    })
  )

  it.live.each([
    ["addSlot", addSlot],
    ["changeKek", change(changeKek)]
  ])("is refused by %s of a client itself", ([_, call]) =>
    Effect.gen(function* () {
      const life = yield* Scope.fork(yield* Effect.scope)
      const { address } = yield* Scope.provide(servedNodeAt({}), life)
      const client = yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
      yield* Scope.close(life, Exit.void)
      expect(yield* Effect.provide(Effect.flip(call), client)).toMatchObject(slotRefusal)
    })
  )
})
