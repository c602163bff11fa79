/** SPEC §14: no store is encrypted under a KEK that its nodes could not load again. */
import { execFileSync } from "node:child_process"
import { chmodSync, rmSync, writeFileSync } from "node:fs"
import { writeFile } from "node:fs/promises"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../src/domain/encryption/Errors.ts"
import {
  EncryptionAdmin,
  KekProvider,
  KekProviderCommand,
  KekProviderFile,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  runProcedure,
  Sealog
} from "../../../src/index.ts"
import { Keystore } from "../../../src/services/encryption/Keystore.ts"
import { isOfLoad } from "../../support/LoadWarnings.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const keyOf = (byte: number) => Effect.sync(() => new KeyEncryptionKey(Buffer.alloc(32, byte)))
const options = { nodeName: NodeName.make("n1"), beginSealed: false }
const onDisk = Layer.unwrap(
  Effect.map(temporaryDirectory, (directory) => Sealog.layerKv({ ...options, directory }))
)
const encrypt = runProcedure(NodeProcedures.encryptEverything())

const sourceFails = { _tag: "KekMissing", problem: "sourceFails" }

/** Starts a node whose KEK source the test can change. */
const start = Effect.fnUntraced(function* (node: typeof onDisk, isFixed = false) {
  const source: { load: KekProvider["Service"]["load"] } = { load: keyOf(1) }
  const provider = { source: "a test", isFixed, load: Effect.suspend(() => source.load) }
  const warnings: Array<string> = []
  const logger = Logger.make(({ logLevel, message }) => {
    if (logLevel === "Warn" && !isOfLoad(message)) warnings.push(String(message))
  })
  const context = yield* Layer.build(
    Layer.provideMerge(node, [Layer.succeed(KekProvider, provider), Logger.layer([logger])])
  )
  return { source, warnings, onNode: Effect.provide(context) }
})

it.live(
  "enabling encryption is refused, and nothing changes, if the node's KEK source returns a different KEK than it did at startup",
  () =>
    Effect.gen(function* () {
      const { onNode, source } = yield* start(onDisk)
      const admin = yield* onNode(EncryptionAdmin)
      source.load = keyOf(2)
      for (const begin of [encrypt, admin.enableStorageEnvelope]) {
        const refusal = yield* onNode(Effect.flip(begin))
        expect(refusal).toMatchObject({
          nodes: [{ nodeName: "n1", reason: { _tag: "KeyNotHeld", isSourceChanged: true } }]
        })
        expect(refusal.message).toMatch(/n1: .*put the earlier KEK back/)
        expect(admin.status().keys).toEqual([])
      }
      source.load = keyOf(1)
      expect((yield* onNode(encrypt)).isClean).toBe(true)
      source.load = Effect.die("an encrypted store does not read the source")
      expect((yield* onNode(encrypt)).isClean).toBe(true)
    })
)

it.live.each([
  ["fails", Effect.fail(new KekUnavailable({ source: "a test", reason: "missing" }))],
  ["returns no key", Effect.succeed(undefined)],
  ["throws", Effect.die(new Error("the key service is gone"))]
] as const)(
  "enabling encryption is refused, and nothing changes, while the node's KEK source %s",
  ([_, load]) =>
    Effect.gen(function* () {
      const { onNode, source, warnings } = yield* start(onDisk)
      const admin = yield* onNode(EncryptionAdmin)
      source.load = load
      for (const begin of [encrypt, admin.enableStorageEnvelope]) {
        const refusal = yield* onNode(Effect.flip(begin))
        expect(refusal).toMatchObject({ nodes: [{ nodeName: "n1", reason: sourceFails }] })
        expect(refusal.message).toMatch(/n1: .*its log.*read only once.*isFixed/)
        expect(admin.status().keys).toEqual([])
      }
      expect(warnings).toEqual(
        Array(2).fill(expect.stringContaining("could not read the KEK source"))
      )
      source.load = keyOf(1)
      expect((yield* onNode(encrypt)).isClean).toBe(true)
    })
)

it.live("an encryption that has begun finishes although the KEK source fails", () =>
  Effect.gen(function* () {
    const { onNode, source } = yield* start(onDisk)
    yield* onNode(EncryptionAdmin.use((admin) => admin.enableStorageEnvelope))
    source.load = Effect.fail(rejection)
    expect((yield* onNode(encrypt)).isClean).toBe(true)
  })
)

it.live.each([
  ["a KEK provider marked `isFixed`", onDisk, true],
  ["an in-memory disk", Sealog.layerKvMemory({ ...options, disk: new MemoryDisk() }), false]
] as const)(
  "encryptEverything does not read the KEK source again on a node with %s",
  ([_, node, isFixed]) =>
    Effect.gen(function* () {
      const { onNode, source, warnings } = yield* start(node, isFixed)
      source.load = keyOf(2)
      expect((yield* onNode(encrypt)).isClean).toBe(true)
      expect(warnings).toEqual([])
    })
)

const rejection = new KekUnavailable({
  source: "a test",
  reason: "unreachable",
  isTemporary: false
})

it.live("one encryptEverything tries a rejected PIN once, and warns of the next attempt", () =>
  Effect.gen(function* () {
    const { onNode, source } = yield* start(onDisk)
    let attemptCount = 0
    source.load = Effect.andThen(
      Effect.sync(() => attemptCount++),
      rejection
    )
    expect((yield* onNode(Effect.flip(encrypt))).message).toMatch(/PIN.*lock/)
    expect(attemptCount).toBe(1)
  })
)

it.live.each([true, false])(
  "a KEK command that reads a pipe is run once, and the store is encrypted (at its start: %s)",
  (beginSealed) =>
    Effect.gen(function* () {
      const folder = yield* temporaryDirectory
      const pipe = join(folder, "pipe")
      execFileSync("mkfifo", [pipe])
      const written = writeFile(pipe, Buffer.alloc(32, 1))
      const node = Sealog.layerKv({ ...options, beginSealed, directory: join(folder, "data") })
      const kek = KekProviderCommand.layer({ command: `cat "${pipe}"` })
      expect((yield* Effect.provide(encrypt, Layer.provide(node, kek))).isClean).toBe(true)
      yield* Effect.promise(() => written)
    })
)

it.live.each(["cat FILE", "cat FILE | base64 /dev/stdin"])(
  "enabling encryption is refused once the KEK command `%s` has lost its file",
  (line) =>
    Effect.gen(function* () {
      const path = join(yield* temporaryDirectory, "kek")
      writeFileSync(path, Buffer.alloc(32, 1))
      const kek = KekProviderCommand.layer({ command: line.replace("FILE", path) })
      const context = yield* Layer.build(Layer.provide(onDisk, kek))
      rmSync(path)
      expect(yield* Effect.provide(Effect.flip(encrypt), context)).toMatchObject({
        nodes: [{ reason: sourceFails }]
      })
    })
)

it.live.each([
  ["deleted", (path) => rmSync(path), /missing/],
  ["replaced", (path) => writeFileSync(path, Buffer.alloc(32, 2)), /another key/],
  ["opened to all users", (path) => chmodSync(path, 0o644), /tooOpen/]
] as const)(
  "no encrypted store is founded if its KEK file is %s during the start",
  ([_, change, text]) =>
    Effect.gen(function* () {
      const folder = yield* temporaryDirectory
      const [path, directory] = [join(folder, "kek"), join(folder, "data")]
      writeFileSync(path, Buffer.alloc(32, 1), { mode: 0o600 })
      // This part is built after the KEK was loaded, and before the founding.
      const keystore = Layer.effect(
        Keystore,
        Effect.tap(
          Keystore,
          Effect.sync(() => change(path))
        )
      )
      const node = Sealog.layerKv({ ...options, beginSealed: true, directory, parts: { keystore } })
      const opening = Layer.build(Layer.provide(node, KekProviderFile.layer({ path })))
      expect(yield* Effect.flip(opening)).toMatchObject({
        _tag: "KekUnavailable",
        message: expect.stringMatching(text)
      })
    })
)
