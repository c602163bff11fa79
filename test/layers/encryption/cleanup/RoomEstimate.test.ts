/** SPEC §18: the estimate of the room against the real files, for data of several shapes. */
import { createHash } from "node:crypto"
import { readdirSync, statSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import * as RoomEstimate from "../../../../src/domain/replication/snapshot/RoomEstimate.ts"
import {
  KekProviderNone,
  KvStore,
  NodeName,
  NodeProcedures,
  NodeStatus,
  runProcedure,
  Sealog,
  Watch
} from "../../../../src/index.ts"
import { cutoverBytes, spareBytes } from "../../../../src/layers/encryption/cleanup/ScrubRoom.ts"
import { OwnNode } from "../../../../src/layers/node/OwnNode.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

interface Shape {
  readonly count: number
  readonly nameBytes?: number
  readonly valueBytes: (at: number) => number
  /** Names in order fill the pages. */
  readonly isOrdered?: boolean
  readonly hasHistory?: boolean
}

/** ROOM_SCALE=10 repeats the test at ten times the size. */
const scale = Number(process.env.ROOM_SCALE ?? 1)

const shapes: Record<string, Shape> = {
  "empty values with short names": {
    count: 12_000,
    nameBytes: 4,
    valueBytes: () => 0,
    isOrdered: true
  },
  "tiny values": { count: 10_000, valueBytes: () => 1 },
  "tokens in order": { count: 6_000, nameBytes: 38, valueBytes: () => 60, isOrdered: true },
  tokens: { count: 6_000, nameBytes: 38, valueBytes: () => 60 },
  // Random row ids decide how full these pages get, so a smaller store varies by several percent.
  "values of 1 KiB": { count: 12_000, valueBytes: () => 1_024 },
  "values that no longer share an LMDB page": {
    count: 600,
    valueBytes: () => 2_660,
    isOrdered: true
  },
  "values that get an LMDB page of their own": { count: 600, valueBytes: () => 4_010 },
  "values that still fit their LMDB page": { count: 600, valueBytes: () => 4_200 },
  "values that get a second LMDB page": { count: 600, valueBytes: () => 8_130 },
  "values of all sizes": { count: 900, valueBytes: (at) => (at * 7_919) % 10 ** (1 + (at % 5)) },
  "large values": { count: 12, valueBytes: (at) => 2 ** 20 - at },
  "names of which three just fit in a node": { count: 2_400, nameBytes: 620, valueBytes: () => 20 },
  "long names": { count: 1_200, nameBytes: 1_024, valueBytes: () => 20 },
  "a full watch history": { count: 6_000, valueBytes: () => 700, hasHistory: true }
}

const fill = Effect.fnUntraced(function* (shape: Shape) {
  const { hasHistory, isOrdered, nameBytes = 14, valueBytes } = shape
  const store = yield* KvStore
  if (hasHistory) yield* (yield* Watch).keep({ bytes: 8 * 2 ** 20 })
  const idOf = (at: number) =>
    isOrdered
      ? at.toString(36).padStart(4, "0")
      : createHash("sha256").update(String(at)).digest("hex").slice(0, 12)
  const count = scale * shape.count
  const lotCount = valueBytes(0) > 100_000 ? 3 : 100
  for (let from = 0; from < (hasHistory ? 2 : 1) * count; from += lotCount) {
    const onSuccess = Array.from({ length: lotCount }, (_, at) => ({
      _tag: "Put" as const,
      key: Buffer.from(idOf((from + at) % count).padStart(nameBytes, "p")),
      value: Buffer.alloc(valueBytes(from + at))
    }))
    yield* store.txn({ compares: [], onSuccess, onFailure: [] })
  }
})

it.live.each(Object.keys(shapes))(
  "encrypting a store needs at most the estimated disk space, and at least half of it (data: %s)",
  (name) =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const settings = { storeBytesMax: 2 ** 40 }
      const node = Sealog.layerKv({
        directory,
        nodeName: NodeName.make("n1"),
        settings,
        beginSealed: false
      })
      const fileBytes = () => {
        const states = readdirSync(join(directory, "state")).filter((name) => /^\d+$/.test(name))
        expect(states).toHaveLength(1)
        return statSync(join(directory, "state", states[0]!, "data.mdb")).size
      }
      yield* Effect.provide(fill(shapes[name]!), Layer.provide(node, KekProviderNone.layer))
      yield* Effect.gen(function* () {
        const status = yield* NodeStatus
        const rpc = yield* (yield* OwnNode).connect
        const sizes = Effect.sync(() => {
          const { dataBytes, retainedBytes } = status.read()
          return { file: fileBytes(), used: dataBytes! + retainedBytes! }
        })
        const { memberId } = status.read()
        const { room } = yield* rpc.EncryptionRoom({ memberId, level: Level.sealedNames })
        const before = yield* sizes
        let rewritten = before
        let scrubBytes = 0
        const encrypt = NodeProcedures.encryptEverything()
        const { isClean } = yield* runProcedure(encrypt, (event) =>
          Effect.gen(function* () {
            if (event._tag !== "Step" || event.step !== "scrub") return
            scrubBytes = (yield* rpc.EncryptionRoom({ memberId })).room!.neededBytes
            rewritten = yield* sizes
          })
        )
        expect(isClean).toBe(true)
        const { neededBytes, quota } = room!
        const copy = yield* sizes
        const grownBytes = rewritten.file - before.file
        // The scrub's own check passes whenever the first check has passed.
        expect(grownBytes + scrubBytes).toBeLessThanOrEqual(neededBytes)
        // The reserve and the pages that commits copy would hide any error at this size, so leave them out.
        const estimatedBytes = neededBytes - spareBytes - cutoverBytes
        const realBytes = rewritten.used - before.used + copy.used
        expect(estimatedBytes).toBeGreaterThanOrEqual(realBytes)
        expect(estimatedBytes).toBeLessThanOrEqual(2 * realBytes)
        expect(grownBytes + copy.file).toBeLessThanOrEqual(neededBytes - spareBytes)
        expect(status.read().dataBytes).toBeGreaterThanOrEqual(quota!.dataBytesMin)
        expect(status.read().dataBytes).toBeLessThanOrEqual(quota!.dataBytesMax)
        expect(status.read().dataBytes).toBeLessThanOrEqual(quota!.dataBytesPeak!)
        // A likely size that is too high would refuse a store that fits.
        expect(quota!.dataBytesLikely).toBeLessThanOrEqual(1.05 * status.read().dataBytes!)
        expect(quota!.dataBytesLikely).toBeGreaterThanOrEqual((2 / 3) * status.read().dataBytes!)
        expect(yield* rpc.EncryptionRoom({ memberId })).toEqual({ quotaBytes: 2 ** 40 })
      }).pipe(Effect.provide(Layer.provide(node, kek())))
    }).pipe(Effect.provide(Logger.layer([])))
)

/** Fills a plaintext store, then runs `use` on it with a KEK and the quota that `quotaOf` derives. */
const withQuota = Effect.fnUntraced(
  function* <A, E>(
    shape: Shape,
    quotaOf: (sizes: { dataBytes: number; dataBytesMin: number }) => number,
    use: Effect.Effect<A, E, KvStore | NodeStatus | OwnNode>
  ) {
    const directory = yield* temporaryDirectory
    const node = (storeBytesMax: number) =>
      Sealog.layerKv({
        directory,
        nodeName: NodeName.make("n1"),
        settings: { storeBytesMax },
        beginSealed: false
      })
    const sizes = yield* Effect.gen(function* () {
      yield* fill(shape)
      const status = yield* NodeStatus
      const rpc = yield* (yield* OwnNode).connect
      const { memberId } = status.read()
      const { room } = yield* rpc.EncryptionRoom({ memberId, level: Level.sealedNames })
      return { dataBytes: status.read().dataBytes!, dataBytesMin: room!.quota!.dataBytesMin }
    }).pipe(Effect.scoped, Effect.provide(Layer.provide(node(2 ** 40), KekProviderNone.layer)))
    return yield* Effect.provide(use, Layer.provide(node(Math.ceil(quotaOf(sizes))), kek()))
  },
  Effect.provide(Logger.layer([]))
)

const encryptEverything = runProcedure(NodeProcedures.encryptEverything())

it.live(
  "encrypting a store of small values fails with SpaceLow before it begins if the quota barely exceeds the lowest size estimate",
  () =>
    withQuota(
      shapes.tokens!,
      ({ dataBytesMin }) => 1.06 * dataBytesMin,
      Effect.gen(function* () {
        const refusal = yield* Effect.flip(encryptEverything)
        expect(refusal).toMatchObject({ _tag: "SpaceLow", quota: { isEstimate: true } })
        expect((yield* NodeStatus).read().phase).toBe(0)
      })
    )
)

it.live(
  "a store whose large values fill 92 % of its quota can be encrypted, and accepts puts afterwards",
  () =>
    withQuota(
      shapes["large values"]!,
      ({ dataBytes }) => dataBytes / 0.92,
      Effect.gen(function* () {
        const rpc = yield* (yield* OwnNode).connect
        const { memberId } = (yield* NodeStatus).read()
        const { room } = yield* rpc.EncryptionRoom({ memberId, level: Level.sealedNames })
        expect(room!.quota!.dataBytesPeak).toBeLessThan(room!.quota!.bytesMax)
        const result = yield* encryptEverything
        expect(result.isClean).toBe(true)
        expect(result).not.toHaveProperty("overQuota")
        yield* (yield* KvStore).put(Buffer.from("k"), Buffer.from("v"))
      })
    )
)

it("the estimate of a store's likely size after encryption lies between the lowest estimate and the real size if key names stay in plaintext", () => {
  const work = { sealsValues: true, sealsNames: false, hasSealedNames: false }
  const table = new RoomEstimate.TableEstimate("kv", work)
  for (let at = 0; at < 3_000; at++)
    table.add({ key: Buffer.alloc(14), value: Buffer.alloc(1_040) })
  const size = { usedBytes: 5_349_376, dataBytes: 5_349_376 }
  const { dataBytes, dataBytesLikely } = RoomEstimate.of(new Map([["kv", table]]), size)
  // The real copy of "values of 1 KiB" takes 4.15 MB below `Level.sealedNames`.
  expect(dataBytesLikely).toBeGreaterThan(1.1 * dataBytes.min)
  expect(dataBytesLikely).toBeLessThan(4_150_000)
})
