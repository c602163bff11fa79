/** Every kind of node obeys the option `parts`, and a keystore that lacks a key gives a typed failure. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import {
  Keystore,
  KeystoreLive,
  type PartReplacements,
  QuiescenceBarrier,
  Sidecar,
  WrapFlag
} from "../../../src/extend.ts"
import {
  EncryptionAdmin,
  type KekProvider,
  KekProviderNone,
  type KeyPurpose,
  Kv,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  NodeStatus,
  Replica,
  runProcedure,
  Sealog
} from "../../../src/index.ts"
import { MemoryDatabase } from "../../../src/layers/replication/postgres/MemoryDatabase.ts"
import { SharedLogMemory, SharedNode } from "../../../src/shared.ts"
import { kek } from "../../support/MemoryNode.ts"
import { cutOver, enableStorage } from "../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const nodeName = NodeName.make("n1")
const surroundings = Layer.merge(kek(), Logger.layer([]))
type Options = Pick<Sealog.Options, "beginSealed" | "parts">
type Node = Layer.Layer<Sealog.Services | Sealog.Store, { readonly _tag: string }, KekProvider>

const nodes: Readonly<Record<string, (options: Options, directory: string) => Node>> = {
  "a member": (options, directory) => Member.layerKv({ ...options, nodeName, directory }),
  "a member in memory": (options) =>
    Member.layerKvMemory({ ...options, nodeName, cluster: new MemoryCluster(["n1"]) }),
  "a single node": (options, directory) => Sealog.layerKv({ ...options, nodeName, directory }),
  "a single node in memory": (options) =>
    Sealog.layerKvMemory({ ...options, nodeName, disk: new MemoryDisk() }),
  "a node on a database": (options) =>
    Layer.provide(
      SharedNode.layerKv(options),
      SharedLogMemory.layer({ database: new MemoryDatabase(), log: "a" })
    )
}

describe.each(Object.entries(nodes))(
  "%s with services replaced through the option `parts`",
  (_, nodeOf) => {
    const open = (options: Options) =>
      Layer.unwrap(Effect.map(temporaryDirectory, (directory) => nodeOf(options, directory)))

    it.live("uses each replacement service, both at its first start and after a restart", () =>
      Effect.gen(function* () {
        const calls = new Set<string>()
        const watching =
          <Part>(method: keyof Part & string) =>
          (part: Part): Part => ({
            ...part,
            [method]: (...args: ReadonlyArray<unknown>) => {
              calls.add(method)
              return Reflect.apply(part[method] as () => unknown, part, args)
            }
          })
        const node = open({
          beginSealed: false,
          parts: {
            keystore: Layer.effect(Keystore, Effect.map(Keystore, watching("get"))),
            barrier: Layer.effect(
              QuiescenceBarrier,
              Effect.map(QuiescenceBarrier, watching("close"))
            ),
            sidecar: Layer.effect(Sidecar, Effect.map(Sidecar, watching("state"))),
            wrapFlag: Layer.effect(WrapFlag, Effect.map(WrapFlag, watching("set")))
          }
        })
        for (const opening of ["first", "second"]) {
          calls.clear()
          yield* Effect.provide(Effect.all([enableStorage, cutOver, Kv.put("a", "1")]), node)
          expect(calls, opening).toEqual(new Set(["get", "close", "state", "set"]))
        }
      }).pipe(Effect.provide(surroundings))
    )

    it.live("refuses to start if a replacement has an unknown name or is not a layer", () =>
      Effect.gen(function* () {
        for (const parts of [{ keyStore: Layer.empty }, { barrier: {} }, Layer.empty, "barrier"]) {
          const refusal = yield* Effect.flip(
            Layer.build(open({ parts: parts as PartReplacements }))
          )
          expect(refusal).toMatchObject({ _tag: "SettingRefused", setting: "parts" })
        }
      }).pipe(Effect.provide(surroundings))
    )

    it.live(
      "starts with `beginSealed` if the custom keystore has its own KEK, and otherwise fails with KekUnavailable",
      () =>
        Effect.gen(function* () {
          const phaseWith = (source: ReturnType<typeof kek>) =>
            Effect.andThen(Kv.put("a", "1"), NodeStatus.status).pipe(
              Effect.provide(
                open({
                  beginSealed: true,
                  parts: { keystore: Layer.provide(KeystoreLive.layer, source) }
                })
              )
            )
          expect(yield* phaseWith(kek())).toMatchObject({ phase: 2 })
          expect((yield* Effect.flip(phaseWith(KekProviderNone.layer)))._tag).toBe("KekUnavailable")
        }).pipe(Effect.provide([KekProviderNone.layer, Logger.layer([])]))
    )
  }
)

describe.each(["storage", "raft"] as const)(
  "a custom keystore that does not return the %s DEK",
  (purpose) => {
    const setUp = Effect.map(temporaryDirectory, (directory) => {
      const lost = new Set<KeyPurpose | undefined>()
      const keystore = Layer.effect(
        Keystore,
        Effect.map(Keystore, (original) =>
          Keystore.of({
            ...original,
            get: (keyId) =>
              lost.has(original.get(keyId)?.purpose) ? undefined : original.get(keyId)
          })
        )
      )
      return {
        lost,
        node: Member.layerKv({ directory, nodeName, beginSealed: false, parts: { keystore } })
      }
    })
    const halt = Replica.use(({ stopped }) => Effect.flip(stopped))

    it.live("halts the node when enabling encryption creates that DEK", () =>
      Effect.gen(function* () {
        const { lost, node } = yield* setUp
        yield* Effect.gen(function* () {
          lost.add(purpose)
          yield* Effect.flip(enableStorage)
          expect(yield* halt).toMatchObject({
            _tag: "EncryptionApplyFailed",
            missingKeyId: expect.any(Number)
          })
        }).pipe(Effect.provide(node))
      }).pipe(Effect.provide(surroundings))
    )

    it.live(
      "halts an already encrypted node at its next write, and the data is readable once the DEK is back",
      () =>
        Effect.gen(function* () {
          const { lost, node } = yield* setUp
          yield* Effect.gen(function* () {
            yield* Kv.put("a", "1")
            yield* runProcedure(NodeProcedures.encryptEverything())
            const { id } = (yield* EncryptionAdmin.status).keys.find(
              (key) => key.purpose === purpose
            )!
            lost.add(purpose)
            expect((yield* Effect.flip(Kv.put("b", "2")))._tag).toBe("NodeStopped")
            expect(yield* halt).toMatchObject({ _tag: "EncryptionApplyFailed", missingKeyId: id })
          }).pipe(Effect.provide(node))
          const again = yield* Effect.flip(Effect.provide(Kv.put("b", "2"), node))
          expect(again.message).toContain("the keystore does not return")
          lost.clear()
          expect(yield* Effect.provide(Kv.getText("a"), node)).toBe("1")
        }).pipe(Effect.provide(surroundings))
    )
  }
)
