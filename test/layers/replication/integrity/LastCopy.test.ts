/** SPEC §26: a single plaintext node with a damaged file starts, says so, and gives up its other keys. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { lmdbPageBytes } from "../../../../src/domain/Limits.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import {
  ClusterAdmin,
  KvStore,
  Member,
  NodeName,
  NodeProcedures,
  runProcedure
} from "../../../../src/index.ts"
import * as Recovery from "../../../../src/layers/node/restore/Recovery.ts"
import { LevelLimit } from "../../../../src/services/membership/LevelLimit.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { put } from "../../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

const keys = Array.from({ length: 600 }, (_, at) => `k/${String(at).padStart(4, "0")}`)

/** Keeps the header of the page, so LMDB returns empty keys instead of aborting. */
const zeroHalfPage = (bytes: Buffer, at: number) => {
  const end = (Math.floor(at / lmdbPageBytes) + 1) * lmdbPageBytes
  bytes.fill(0, end - lmdbPageBytes / 2, end)
}
const flip = (offset: number) => (bytes: Buffer, at: number) => {
  bytes[at + offset]! ^= 0x40
}

const keysIn = Effect.fnUntraced(function* (skipsDamaged: boolean) {
  const store = yield* KvStore
  const found: Array<string> = []
  let lostCount = 0
  let continuation: Uint8Array | undefined
  do {
    const page = yield* store.range({ span: Span.all, limit: 100, continuation, skipsDamaged })
    found.push(...page.entries.map(({ key }) => Buffer.from(key).toString()))
    lostCount += page.lost?.length ?? 0
    continuation = page.continuation
  } while (continuation !== undefined)
  return { found, lostCount }
})

describe.each([
  ...[11, 12].flatMap((level) =>
    ["k/0000", "k/0301", "k/0599"].map((key) => ({
      level,
      key,
      what: "half an LMDB page",
      damage: zeroHalfPage
    }))
  ),
  { level: 12, key: "k/0301", what: "a key", damage: flip(5) },
  { level: 12, key: "k/0301", what: "a value", damage: flip(100) }
])(
  "damage to $what in the state file, at the key $key and format level $level,",
  ({ damage, key, level }) => {
    it.live(
      "is reported by the integrity check of a single node, and only the keys near it are lost",
      () =>
        Effect.gen(function* () {
          const root = yield* temporaryDirectory
          const [directory, into] = [join(root, "node"), join(root, "recovered")]
          const on = (directory: string) =>
            Effect.provide(
              Member.layerKv({ directory, nodeName: NodeName.make("n1"), beginSealed: false })
            )
          yield* Effect.gen(function* () {
            expect((yield* (yield* ClusterAdmin).raiseLevel).level).toBe(level)
            yield* Effect.forEach(keys, (key) => put(key, "v".repeat(200)), {
              concurrency: "unbounded"
            })
            // With a whole log, `recover` would not need the damaged file.
            yield* runProcedure(NodeProcedures.compact())
            expect((yield* runProcedure(NodeProcedures.checkCluster())).isClean).toBe(true)
          }).pipe(on(directory))
          const file = join(directory, "state/1/data.mdb")
          const bytes = readFileSync(file)
          for (const { index } of bytes
            .toString("latin1")
            .matchAll(new RegExp(`${key}.{0,40}vvvv`, "gs"))) {
            damage(bytes, index)
          }
          writeFileSync(file, bytes)

          const expectRest = (found: ReadonlyArray<string>) => {
            expect(found.length).toBeGreaterThan(keys.length - lmdbPageBytes / 200)
            expect(found).toEqual(keys.filter((key) => found.includes(key)))
          }
          yield* Effect.gen(function* () {
            const { members } = yield* runProcedure(NodeProcedures.checkCluster())
            expect(members[0]).toMatchObject({
              result: "damaged",
              findings: expect.arrayContaining([expect.objectContaining({ table: "kv" })])
            })
            expect((yield* Effect.flip(keysIn(false)))._tag).toBe("ValueCorrupted")
            const { found, lostCount } = yield* keysIn(true)
            expect(lostCount).toBeGreaterThan(0)
            expectRest(found)
          }).pipe(on(directory))
          yield* Effect.scoped(
            Recovery.recover({ directory, into, keepsAccess: false, skipsDamaged: true })
          )
          expectRest((yield* keysIn(false).pipe(on(into))).found)
        }).pipe(
          Effect.provideService(LevelLimit, level),
          Effect.provide(Layer.merge(kek(), Logger.layer([])))
        )
    )
  }
)
