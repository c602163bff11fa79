/** SPEC §26: a single node refuses the writes that need a damaged row, and never skips a committed entry. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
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
  runProcedure,
  SessionId
} from "../../../../src/index.ts"
import { pagesInUse } from "../../../damage-rounds/FileDamage.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { get, put, text } from "../../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

const keys = Array.from({ length: 300 }, (_, at) => `k/${String(at).padStart(3, "0")}`)
const value = "v".repeat(200)
const session = { sessionId: SessionId.make("5a".repeat(16)), sequence: 1 }
const putOnce = KvStore.use((store) => store.put(text("k/150"), text(value), { session }))
const check = runProcedure(NodeProcedures.checkCluster())
const refusal = { _tag: "SpaceLow", isDamaged: true }

/** Fills a node, and damages its file. The result opens the node again. */
const damaged = Effect.fnUntraced(function* (beginSealed: boolean, damage: (file: Buffer) => void) {
  const directory = yield* temporaryDirectory
  const node = Member.layerKv({ directory, nodeName: NodeName.make("n1"), beginSealed })
  const onNode = Effect.provide(Layer.provide(node, [kek(), Logger.layer([])]))
  yield* Effect.gen(function* () {
    yield* (yield* ClusterAdmin).raiseLevel
    yield* Effect.forEach(keys, (key) => put(key, value), { concurrency: "unbounded" })
    yield* (yield* KvStore).openSession(session.sessionId)
    yield* putOnce
  }).pipe(onNode)
  const path = join(directory, "state/0/data.mdb")
  const file = readFileSync(path)
  damage(file)
  writeFileSync(path, file)
  return onNode
})

const flipAfter = (key: string, offset: number) => (file: Buffer) => {
  for (let at = file.indexOf(key); at >= 0; at = file.indexOf(key, at + 1))
    file[at + key.length + offset]! ^= 1
}

it.live(
  "a single node refuses a write that touches data known to be damaged, and applies other writes",
  () =>
    Effect.gen(function* () {
      const onNode = yield* damaged(false, flipAfter("k/150", 20))
      expect((yield* onNode(Effect.flip(get("k/150")))).message).not.toContain("tagMismatch")
      yield* Effect.gen(function* () {
        for (const key of ["k/150", "k/150-neighbour"])
          expect(yield* Effect.flip(put(key, "1"))).toMatchObject(refusal)
        expect(yield* putOnce).toEqual({ revision: 301 })
        yield* put("k/000", "1")
        yield* (yield* KvStore).delete(text("k/150"))
        yield* put("k/150", "1")
        expect((yield* check).isClean).toBe(true)
      }).pipe(onNode)
    })
)

it.live(
  "a single node fails a write with SessionUnknown if the row of its session is damaged, and applies other writes",
  () =>
    Effect.gen(function* () {
      const onNode = yield* damaged(false, flipAfter("Z".repeat(16), 10))
      const writes = Effect.all([check, Effect.flip(putOnce), put("k/000", "1")])
      expect((yield* onNode(writes))[1]._tag).toBe("SessionUnknown")
    })
)

it.live(
  "a single node refuses to open a session whose row would lie next to a damaged session row, and does not halt",
  () =>
    Effect.gen(function* () {
      const onNode = yield* damaged(false, flipAfter(`\x01${"Z".repeat(15)}`, 0))
      const open = KvStore.use((store) => store.openSession(session.sessionId))
      const close = KvStore.use((store) => store.closeSession(session.sessionId))
      const [opening, retry] = yield* onNode(
        Effect.all([Effect.flip(open), Effect.flip(putOnce), close, put("k/000", "1")])
      )
      expect([opening, retry]).toMatchObject([refusal, { _tag: "SessionUnknown" }])
    })
)

it.live(
  "a single node with a zeroed LMDB page in its encrypted state file loses only the keys on that page",
  () =>
    Effect.gen(function* () {
      const onNode = yield* damaged(true, (file) => {
        // No cursor steps onto the first page, which would abort the process.
        const { number } = pagesInUse(file, lmdbPageBytes).find(
          ({ what }) => what === "leaf of kv"
        )!
        file.fill(0, number * lmdbPageBytes, (number + 1) * lmdbPageBytes)
      })
      yield* Effect.gen(function* () {
        const lost = yield* Effect.filter(keys, (key) => Effect.isFailure(get(key)))
        expect(lost.length).toBeLessThan(lmdbPageBytes / value.length)
        expect(yield* Effect.flip(put(lost[0]!, "1"))).toMatchObject(refusal)
        expect(yield* Effect.flip((yield* KvStore).delete(text(lost[0]!)))).toMatchObject(refusal)
        yield* put(keys.find((key) => !lost.includes(key))!, value)
        const { findings } = (yield* check).members[0]!
        expect(findings.map(({ key, problem }) => `${problem} ${Buffer.from(key)}`)).toEqual(
          lost.map((key) => `unreadable ${key}`)
        )
      }).pipe(onNode)
    })
)

it.live(
  "a single node halts if applying a committed entry hits damaged data, but still serves stale reads, also after a restart",
  () =>
    Effect.gen(function* () {
      const onNode = yield* damaged(false, flipAfter("k/150", 20))
      for (const key of ["k/150-neighbour", "k/000"]) {
        const closed = yield* Effect.gen(function* () {
          const store = yield* KvStore
          expect((yield* Effect.flip(put(key, "1"))).message).toContain("sealog recover")
          expect((yield* Effect.flip(get("k/000")))._tag).toBe("NodeStopped")
          expect(yield* get("k/000", { stale: true })).toBe(value)
          const page = yield* store.range({ span: Span.all, limit: 10, stale: true })
          expect(page.entries).toHaveLength(10)
          return store
        }).pipe(onNode)
        expect((yield* Effect.flip(closed.get(text("k/000"), { stale: true })))._tag).toBe(
          "NodeStopped"
        )
      }
    })
)
