/** `restoreSnapshot`, as a program calls it. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { ClusterOperations } from "../../../../src/client.ts"
import {
  KekProviderMemory,
  KekProviderNone,
  KvStore,
  NodeName,
  Replica,
  restoreSnapshot,
  runProcedure,
  Sealog
} from "../../../../src/index.ts"
import { RaftLogStore } from "../../../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { lmdbNode } from "../../../support/LmdbNode.ts"
import { kekValue } from "../../../support/MemoryNode.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"
import { servedNode } from "../../../support/ServedNode.ts"
import { clientAt, nameOf, stopAt } from "../../procedures/Program.ts"

const bytes = Buffer.from("kept")
const nodeName = NodeName.make("restored")
const kek = KekProviderMemory.layer({ bytes: new Uint8Array(32).fill(kekValue) })

/** Returns the snapshot stream of an encrypted cluster with one key, and a place to restore it. */
const setUp = Effect.gen(function* () {
  const run = yield* clientAt((yield* servedNode).address)
  const cluster = yield* run(Effect.service(ClusterOperations))
  yield* cluster.enableStorageEnvelope()
  yield* run(Effect.flatMap(KvStore, (store) => store.put(bytes, bytes)))
  const parent = yield* temporaryDirectory
  const options = { from: cluster.snapshotSave, directory: join(parent, "data"), nodeName }
  return { parent, options }
})

describe("restoreSnapshot", () => {
  it.live(
    "reports its steps in order, and creates a data directory from which a node serves the restored data",
    () =>
      Effect.gen(function* () {
        const { options } = yield* setUp
        const from = join(yield* temporaryDirectory, "snapshot")
        writeFileSync(from, Buffer.concat(yield* Stream.runCollect(options.from)))
        const events = yield* Stream.runCollect(restoreSnapshot({ ...options, from }))
        expect(events.map(nameOf)).toEqual(["copy", "Read", "Read", "check", "install", "Done"])
        const last = events.at(-1)
        assert(last?._tag === "Done")
        expect(last.result).toMatchObject({ keyCount: 1, isAuthenticated: true })
        const nodeKey = readFileSync(join(options.directory, "NODE-KEY"), "latin1")
        expect(nodeKey).not.toContain("PRIVATE KEY")
        const stored = yield* Effect.gen(function* () {
          yield* (yield* Replica).caughtUp
          return yield* (yield* KvStore).get(bytes)
        }).pipe(Effect.provide(Sealog.layerKv({ directory: options.directory, nodeName })))
        expect(stored && Buffer.from(stored.value)).toEqual(bytes)
      }).pipe(Effect.provide(kek))
  )

  it.live("records the snapshot's index as the age of the state file, for the audit", () =>
    Effect.gen(function* () {
      const { options } = yield* setUp
      yield* runProcedure(restoreSnapshot(options))
      yield* Effect.gen(function* () {
        const { index } = (yield* RaftLogStore).snapshotPointer()
        expect((yield* StateStore).writtenAnew()).toBe(index)
      }).pipe(Effect.provide(lmdbNode({ directory: options.directory, nodeName })))
    }).pipe(Effect.provide(kek))
  )

  it.live("leaves nothing behind if it is interrupted, and succeeds when run again", () =>
    Effect.gen(function* () {
      const { options, parent } = yield* setUp
      for (const name of ["Read", "check", "install"]) {
        yield* stopAt(restoreSnapshot(options), name)
        expect(readdirSync(parent), name).toEqual([])
      }
      expect((yield* runProcedure(restoreSnapshot(options))).keyCount).toBe(1)
      expect(readdirSync(parent)).toEqual(["data"])
    }).pipe(Effect.provide(kek))
  )

  it.live(
    "fails with DirectoryInUse if another restore is filling the target directory, and lets that restore finish",
    () =>
      Effect.gen(function* () {
        const { options, parent } = yield* setUp
        const failures: Array<unknown> = []
        const other = Effect.map(
          Effect.orDie(Effect.flip(runProcedure(restoreSnapshot(options)))),
          (failure) => void failures.push(failure)
        )
        const { keyCount } = yield* runProcedure(restoreSnapshot(options), (event) =>
          nameOf(event) === "check" ? other : Effect.void
        )
        expect(failures).toMatchObject([{ _tag: "DirectoryInUse", isLocked: true }])
        expect(keyCount).toBe(1)
        expect(readdirSync(parent)).toEqual(["data"])
      }).pipe(Effect.provide(kek))
  )

  it.live("fails with a typed error for a bad directory or node name, and changes nothing", () =>
    Effect.gen(function* () {
      const { options, parent } = yield* setUp
      const tagOf = (changes: object) =>
        Effect.map(
          Effect.flip(runProcedure(restoreSnapshot({ ...options, ...changes }))),
          ({ _tag }) => _tag
        )
      const file = join(parent, "file")
      writeFileSync(file, "kept")
      expect(yield* tagOf({ directory: file })).toBe("DataDirectoryFailure")
      expect(yield* tagOf({ directory: "" })).toBe("DataDirectoryFailure")
      expect(yield* tagOf({ nodeName: "a b/" })).toBe("SettingRefused")
      expect(readdirSync(parent)).toEqual(["file"])
    }).pipe(Effect.provide(kek))
  )

  it.live("accepts a target directory with a trailing slash", () =>
    Effect.gen(function* () {
      const { options, parent } = yield* setUp
      yield* runProcedure(restoreSnapshot({ ...options, directory: `${options.directory}/` }))
      expect(readdirSync(parent)).toEqual(["data"])
    }).pipe(Effect.provide(kek))
  )

  it.live(
    "fails with a typed error if the KEK is missing, or if the expected fingerprint of the snapshot's signer is empty",
    () =>
      Effect.gen(function* () {
        const { options, parent } = yield* setUp
        const withoutKek = Effect.provide(
          runProcedure(restoreSnapshot(options)),
          KekProviderNone.layer
        )
        expect((yield* Effect.flip(withoutKek))._tag).toBe("SnapshotKeyMissing")
        const anySigner = runProcedure(restoreSnapshot({ ...options, fingerprint: "" }))
        expect((yield* Effect.flip(anySigner))._tag).toBe("SnapshotNotAuthenticated")
        expect(readdirSync(parent)).toEqual([])
      }).pipe(Effect.provide(kek))
  )
})
