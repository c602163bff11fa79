/** SPEC §26: a write that misses its row in an encrypted file marks the member, although no key is lost. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { lmdbPageBytes } from "../../../../src/domain/Limits.ts"
import {
  ClusterAdmin,
  KvStore,
  Member,
  NodeName,
  NodeProcedures,
  runProcedure
} from "../../../../src/index.ts"
import { DamageMark } from "../../../../src/services/replication/DamageMark.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { pagesInUse } from "../../../damage-rounds/FileDamage.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { get, put, text } from "../../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

const flush = StateStore.use(({ flush }) => flush)
const markAfterFlush = Effect.andThen(
  flush,
  DamageMark.useSync(({ current }) => current())
)
const remove = (key: string) => KvStore.use((store) => store.delete(text(key)))

/** Flips the highest bit of the id of a table's first row, in place. */
function damageId(path: string, table: string): void {
  const file = readFileSync(path)
  const { number } = pagesInUse(file, lmdbPageBytes).find(
    ({ what }) => what === `leaf of ${table}`
  )!
  // The page's header has 24 bytes, and the offsets of the rows follow. A row's header has 8 bytes.
  const offsets = number * lmdbPageBytes + 24
  file[offsets + file.readUInt16LE(offsets) + 8]! ^= 0x80
  writeFileSync(path, file, { flag: "r+" })
}

it.live.each([
  { what: "an overwrite", table: "kv", write: put("a", "2") },
  {
    what: "a delete",
    table: "kv",
    write: Effect.andThen(put("a", "2"), remove("a"))
  },
  { what: "a new key", table: "names", write: put("b", "1") }
])(
  "$what that misses a row of $table with a damaged id marks a single node, which keeps serving",
  ({ table, write }) =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const node = Member.layerKv({ directory, nodeName: NodeName.make("n1"), beginSealed: true })
      yield* Effect.gen(function* () {
        yield* (yield* ClusterAdmin).raiseLevel
        yield* put("a", "1")
        expect(yield* markAfterFlush).toBeUndefined()
        damageId(join(directory, "state/0/data.mdb"), table)
        yield* write
        expect(yield* markAfterFlush).toBe("scan")
        expect((yield* runProcedure(NodeProcedures.checkCluster())).isClean).toBe(false)
        yield* put("c", "1")
        expect(yield* markAfterFlush).toBe("scan")
        expect(yield* get("c")).toBe("1")
      }).pipe(Effect.provide(Layer.provide(node, [kek(), Logger.layer([])])))
    })
)
