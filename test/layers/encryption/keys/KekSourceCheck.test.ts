/** SPEC §14: no store is founded under a source that gives two different KEKs. */
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import * as SourceProbe from "../../../../src/domain/encryption/capability/SourceProbe.ts"
import type { ClusterId } from "../../../../src/domain/Ids.ts"
import {
  EncryptionAdmin,
  KekProvider,
  KekProviderCommand,
  KekProviderNone,
  KekUnavailable,
  KeyEncryptionKey,
  Kv,
  NodeName,
  NodeProcedures,
  restoreSnapshot,
  runProcedure,
  Sealog
} from "../../../../src/index.ts"
import * as KeystoreLive from "../../../../src/layers/encryption/keys/KeystoreLive.ts"
import * as Recovery from "../../../../src/layers/node/restore/Recovery.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { MemoryDatabase, SharedLog, SharedLogMemory, SharedNode } from "../../../../src/shared.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { csprng, kek } from "../../../support/MemoryNode.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

type Load = KekProvider["Service"]["load"]
type Source = Layer.Layer<KekProvider>

const nodeName = NodeName.make("n1")
const keyOf = (byte: number): Load =>
  Effect.sync(() => new KeyEncryptionKey(Buffer.alloc(32, byte)))
const put = Kv.put("key", "kept")
const refusal = { _tag: "KekUnavailable", message: expect.stringContaining("another key") }

/** Gives the KEK of `kek()` first, and then runs `later` each time. */
function sourceOf(later: Load, isFixed = false): { layer: Source; count: () => number } {
  let count = 0
  const load = Effect.suspend(() => (count++ === 0 ? keyOf(7) : later))
  const layer = Layer.succeed(KekProvider, { source: "a test", isFixed, load })
  return { layer, count: () => count }
}

const on = (directory: string, source: Source, beginSealed = true) =>
  Effect.provide(
    Layer.provide(Sealog.layerKv({ directory, nodeName, beginSealed }), [source, Logger.layer([])])
  )

/** Each way prepares a folder, and returns a function that founds the store `new` in it. */
const ways = {
  "a first start": (folder: string) =>
    Effect.succeed((source: Source) => on(join(folder, "new"), source)(put)),
  "a restore": Effect.fnUntraced(function* (folder: string) {
    const from = join(folder, "backup")
    const save = runProcedure(NodeProcedures.saveSnapshot({ to: from }))
    yield* on(join(folder, "old"), KekProviderNone.layer, false)(Effect.andThen(put, save))
    const options = { from, directory: join(folder, "new"), nodeName, allowsUnauthenticated: true }
    return (source: Source) => Effect.provide(runProcedure(restoreSnapshot(options)), source)
  }),
  ...Object.fromEntries(
    [false, true].map((skipsDamaged) => [
      skipsDamaged ? "a salvage" : "a recovery",
      Effect.fnUntraced(function* (folder: string) {
        const [directory, into] = [join(folder, "old"), join(folder, "new")]
        yield* on(directory, KekProviderNone.layer, false)(put)
        const recover = Recovery.recover({ directory, into, keepsAccess: false, skipsDamaged })
        return (source: Source) => Effect.provide(recover, source)
      })
    ])
  )
}

describe.each(Object.entries(ways))("%s", (_, prepare) => {
  const expectFounded = Effect.fnUntraced(function* (folder: string) {
    expect(yield* on(join(folder, "new"), kek())(Kv.getText("key"))).toBe("kept")
  })

  it.live("refuses a second KEK, and then works with a steady source, which it asks twice", () =>
    Effect.gen(function* () {
      const folder = yield* temporaryDirectory
      const found = yield* prepare(folder)
      expect(yield* Effect.flip(found(sourceOf(keyOf(8)).layer))).toMatchObject(refusal)
      const steady = sourceOf(keyOf(7))
      yield* found(steady.layer)
      expect(steady.count()).toBe(2)
      yield* expectFounded(folder)
    })
  )

  it.live("works with a source that answers only once", () =>
    Effect.gen(function* () {
      const folder = yield* temporaryDirectory
      const failure = new KekUnavailable({ source: "a test", reason: "unreachable" })
      yield* (yield* prepare(folder))(sourceOf(Effect.fail(failure)).layer)
      yield* expectFounded(folder)
    })
  )
})

it.live("a command that prints a fresh key each time founds no store", () =>
  Effect.gen(function* () {
    const source = KekProviderCommand.layer({ command: "head -c 32 /dev/urandom | base64" })
    expect(yield* Effect.flip(on(yield* temporaryDirectory, source)(put))).toMatchObject(refusal)
  })
)

it.live("a log in a database is refused under a second KEK, and its next start asks once", () =>
  Effect.gen(function* () {
    const durable = Layer.effect(
      SharedLog,
      Effect.map(SharedLog, (log) => ({ ...log, isInMemory: false }))
    ).pipe(Layer.provide(SharedLogMemory.layer({ database: new MemoryDatabase(), log: "a" })))
    const node = Layer.provide(SharedNode.layerKv({ beginSealed: true }), durable)
    const putWith = (source: Source) => Effect.provide(put, Layer.provide(node, source))
    expect(yield* Effect.flip(putWith(sourceOf(keyOf(8)).layer))).toMatchObject(refusal)
    yield* putWith(kek())
    const later = sourceOf(keyOf(7))
    yield* putWith(later.layer)
    expect(later.count()).toBe(1)
  })
)

it.live("a live encryption asks the leader's source only for its probe", () =>
  Effect.gen(function* () {
    const source = sourceOf(keyOf(7))
    const begin = EncryptionAdmin.use((admin) => admin.enableStorageEnvelope)
    yield* on(yield* temporaryDirectory, source.layer, false)(begin)
    expect(source.count()).toBe(2)
  })
)

describe("the first data key is drawn if the source", () => {
  const clusterId = "11".repeat(16) as ClusterId
  const drawWith = (source: Source) =>
    Keystore.use(({ draw }) =>
      draw({ purpose: "storage", clusterId, taken: new Set(), isFirst: true })
    ).pipe(Effect.provide(Layer.provide(KeystoreLive.layer, [source, csprng(1)])))

  it.effect.each([
    ["returns no key", Effect.undefined],
    ["throws", Effect.die(new Error("the key service is gone"))],
    ["returns the bytes that it has wiped", keyOf(0)]
  ] as const)("%s the second time", ([_, later]) =>
    Effect.gen(function* () {
      const source = sourceOf(later)
      yield* drawWith(source.layer)
      expect(source.count()).toBe(2)
    })
  )

  it.effect("hangs the second time", () =>
    Effect.gen(function* () {
      const hanging = yield* Deferred.make<void>()
      const later = Effect.andThen(Deferred.succeed(hanging, undefined), Effect.never)
      const lines = new LogLines()
      const draw = Effect.provide(drawWith(sourceOf(later).layer), Logger.layer([lines.logger]))
      const drawing = yield* Effect.forkChild(draw)
      yield* Effect.raceFirst(Deferred.await(hanging), Fiber.await(drawing))
      expect(yield* Deferred.isDone(hanging)).toBe(true)
      yield* TestClock.adjust(SourceProbe.sourceMillisMax)
      expect(yield* Fiber.join(drawing)).toHaveProperty("keyId")
      expect(lines.all).toMatchObject([{ message: expect.stringContaining("source again") }])
    })
  )

  it.effect("is fixed, and so is not asked again", () =>
    Effect.gen(function* () {
      const source = sourceOf(keyOf(8), true)
      yield* drawWith(source.layer)
      expect(source.count()).toBe(1)
    })
  )
})
