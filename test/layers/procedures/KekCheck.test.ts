/** SPEC §14: no store is encrypted under a KEK that its nodes could not load again. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Stream from "effect/Stream"
import { RequestDied } from "../../../src/domain/api/Errors.ts"
import { CapabilityCheckFailed } from "../../../src/domain/capability/Errors.ts"
import { KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../src/domain/encryption/Errors.ts"
import {
  EncryptionAdmin,
  KekProvider,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  NodeStatus,
  runProcedure,
  Sealog
} from "../../../src/index.ts"
import * as KekCheck from "../../../src/layers/procedures/KekCheck.ts"
import { isOfLoad } from "../../support/LoadWarnings.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const keyOf = (byte: number) => Effect.sync(() => new KeyEncryptionKey(Buffer.alloc(32, byte)))
const options = { nodeName: NodeName.make("n1"), beginSealed: false }
const onDisk = Layer.unwrap(
  Effect.map(temporaryDirectory, (directory) => Sealog.layerKv({ ...options, directory }))
)
const encrypt = runProcedure(NodeProcedures.encryptEverything({ raiseLevel: true }))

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
      const [admin, status] = yield* onNode(Effect.all([EncryptionAdmin, NodeStatus]))
      const { level } = status.read()
      source.load = keyOf(2)
      for (const begin of [encrypt, admin.enableStorageEnvelope]) {
        const refusal = yield* onNode(Effect.flip(begin))
        expect(refusal).toMatchObject({
          nodes: [{ nodeName: "n1", reason: { _tag: "KeyNotHeld", isSourceChanged: true } }]
        })
        expect(refusal.message).toMatch(/n1: .*put the earlier KEK back/)
        expect([status.read().level, admin.status().keys]).toEqual([level, []])
      }
      source.load = keyOf(1)
      expect((yield* onNode(encrypt)).isClean).toBe(true)
      expect(status.read().level).not.toBe(level)
      source.load = Effect.die("an encrypted store does not read the source")
      expect((yield* onNode(encrypt)).isClean).toBe(true)
    })
)

it.live.each([
  ["fails", Effect.fail(new KekUnavailable({ source: "a test", reason: "missing" }))],
  ["returns no key", Effect.succeed(undefined)],
  ["throws", Effect.die(new Error("the key service is gone"))]
] as const)(
  "encryptEverything succeeds with a warning if it reads the KEK source again and the source %s",
  ([_, load]) =>
    Effect.gen(function* () {
      const { onNode, source, warnings } = yield* start(onDisk)
      source.load = load
      const result = yield* onNode(encrypt)
      expect(result).toMatchObject({ isClean: true, storageEnvelope: { uncheckedKeks: ["n1"] } })
      expect(warnings.at(-1)).toContain("the KEK source of n1 was not checked")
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

it.effect(
  "the KEK check before encryption fails for a member of an earlier release that has no KEK, and only warns if that member has one",
  () =>
    Effect.gen(function* () {
      const check = (status: object) =>
        KekCheck.run({
          encryptionPreflight: Effect.fail(
            new RequestDied({ endpoint: "n", cause: "Unknown request tag" })
          ),
          encryptionSurvey: Effect.succeed([{ nodeName: "n1", status }])
        } as never)
      expect(yield* Effect.flip(check({ phase: 0, hasKek: false }))).toMatchObject({
        nodes: [{ nodeName: "n1", reason: { _tag: "EncryptionOff" } }]
      })
      expect(yield* check({ phase: 0, hasKek: true })).toEqual([
        expect.stringMatching(/n1 was not checked.*earlier release/)
      ])
      expect(yield* check({ phase: 1, hasKek: true })).toEqual([])
    })
)

const rejection = new KekUnavailable({
  source: "a test",
  reason: "unreachable",
  isTemporary: false
})

it.live("one encryptEverything tries a rejected PIN once, and names it as a possible cause", () =>
  Effect.gen(function* () {
    const { onNode, source, warnings } = yield* start(onDisk)
    let attemptCount = 0
    source.load = Effect.andThen(
      Effect.sync(() => attemptCount++),
      rejection
    )
    expect((yield* onNode(encrypt)).storageEnvelope.uncheckedKeks).toEqual(["n1"])
    expect(attemptCount).toBe(1)
    expect(warnings.at(-1)).toMatch(/PIN was rejected.*member's log/)
  })
)

it.live("a later run of the same procedure asks a source that failed in an earlier run", () =>
  Effect.gen(function* () {
    const { onNode, source } = yield* start(onDisk)
    const procedure = NodeProcedures.encryptEverything({ raiseLevel: true })
    source.load = Effect.fail(rejection)
    yield* onNode(Stream.runHead(procedure))
    source.load = keyOf(2)
    expect((yield* onNode(Effect.flip(runProcedure(procedure))))._tag).toBe("CapabilityCheckFailed")
  })
)

it.effect(
  "a program's early check refuses if one member has another KEK while another member is only unreachable",
  () =>
    Effect.gen(function* () {
      const silent = { nodeName: "n2", reason: { _tag: "Unreachable", detail: "silent" } }
      const other = { nodeName: "n3", reason: { _tag: "KeyNotHeld", keyIds: [1] } }
      const isRefused = (...nodes) =>
        Effect.isFailure(
          KekCheck.requireSameKek({
            encryptionPreflight: Effect.fail(new CapabilityCheckFailed({ nodes }))
          } as never)
        )
      expect([yield* isRefused(silent), yield* isRefused(silent, other)]).toEqual([false, true])
    })
)
