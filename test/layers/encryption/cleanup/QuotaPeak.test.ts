/** SPEC §18: the worst case that the quota must allow, against the real sizes during an encryption. */
import { createHash } from "node:crypto"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import {
  Kv,
  NodeName,
  NodeProcedures,
  NodeStatus,
  runProcedure,
  Sealog
} from "../../../../src/index.ts"
import { OwnNode } from "../../../../src/layers/node/OwnNode.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

/** ROOM_SCALE=10 repeats the test at ten times the size. */
const scale = Number(process.env.ROOM_SCALE ?? 1)

const hashed =
  (prefix: string, length = 32) =>
  (at: number) =>
    prefix + createHash("sha256").update(String(at)).digest("hex").slice(0, length)
const ordered = (prefix: string) => (at: number) => prefix + String(at).padStart(8, "0")

type Shape = readonly [
  count: number,
  key: (at: number) => string,
  bytes: (at: number) => number,
  ttl?: "1 day"
]

const shapes: Record<string, Shape> = {
  "tiny values": [8_000, hashed("t/", 12), () => 1],
  tokens: [6_000, hashed("token/"), () => 60],
  "tokens that expire": [4_000, hashed("token/"), () => 60, "1 day"],
  "300 bytes in order": [5_000, ordered("order/"), () => 300],
  "1,000 bytes": [3_000, hashed("record/"), () => 1_000],
  "1,000 bytes in order": [3_000, ordered("row/"), () => 1_000],
  "1,950 bytes": [2_000, hashed("cert/"), () => 1_950],
  "1,950 bytes in order": [2_000, ordered("cert/"), () => 1_950],
  "2,660 bytes in order": [1_500, ordered("key/"), () => 2_660],
  "3,272 bytes": [1_500, hashed("pem/"), () => 3_272],
  "mixed sizes": [2_000, hashed("m/"), (at) => (at * 7_919) % 10 ** (1 + (at % 4))],
  "20,000 bytes": [300, hashed("doc/"), () => 20_000],
  "a small store": [400, hashed("token/"), () => 60]
}

const node = Layer.unwrap(
  Effect.map(temporaryDirectory, (directory) => {
    const settings = { storeBytesMax: 2 ** 40 }
    return Sealog.layerKv({
      directory,
      nodeName: NodeName.make("n1"),
      settings,
      beginSealed: false
    })
  })
).pipe(Layer.provide(kek()), Layer.provideMerge(Logger.layer([])))

const compare = Effect.fnUntraced(
  function* (name: string, isScrubbedFirst: boolean) {
    const [count, keyOf, bytesOf, ttl] = shapes[name]!
    const status = yield* NodeStatus
    const { memberId } = status.read()
    const rpc = yield* (yield* OwnNode).connect
    yield* rpc.UpgradeFinish()
    yield* Effect.forEach(
      Array.from({ length: scale * count }, (_, at) => at),
      (at) => Kv.put(keyOf(at), "v".repeat(bytesOf(at)), ttl && { ttl }),
      { concurrency: 200, discard: true }
    )
    if (isScrubbedFirst) {
      yield* Effect.andThen(rpc.EnableStorageEnvelope(), rpc.EnableRaftEnvelope())
      yield* rpc.ScrubMember({ memberId, again: false })
    }
    const { dataBytesPeak } = (yield* rpc.EncryptionRoom({ memberId })).room!.quota!
    let realBytes = 0
    const { isClean } = yield* runProcedure(NodeProcedures.encryptEverything(), () =>
      Effect.sync(() => {
        realBytes = Math.max(realBytes, status.read().dataBytes!)
      })
    )
    expect(isClean).toBe(true)
    expect(dataBytesPeak).toBeGreaterThan(realBytes)
    expect(dataBytesPeak).toBeLessThanOrEqual(1.5 * realBytes)
  },
  Effect.scoped,
  Effect.provide(node)
)

it.live.each(Object.keys(shapes))(
  "the worst-case estimate of quota use during the encryption of a store is 1 to 1.5 times the real peak (data: %s)",
  (name) => compare(name, false)
)

it.live.each(["tiny values", "tokens", "1,000 bytes", "2,660 bytes in order"])(
  "the worst-case estimate of quota use during the encryption of a store also holds if a scrub ran before the values are rewritten (data: %s)",
  (name) => compare(name, true)
)
