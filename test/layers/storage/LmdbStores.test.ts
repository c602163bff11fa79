/** Runs the contracts in `test/contracts` against the LMDB stores. */
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, truncateSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { open } from "lmdb"
import type { GroupId, LogIndex, Term } from "../../../src/domain/Ids.ts"
import * as Note from "../../../src/domain/replication/log/Note.ts"
import * as FormatVersion from "../../../src/domain/storage/FormatVersion.ts"
import * as DataDirectoryLock from "../../../src/layers/storage/DataDirectoryLock.ts"
import * as LogEnvironmentLmdb from "../../../src/layers/storage/LogEnvironmentLmdb.ts"
import * as StateStoreLmdb from "../../../src/layers/storage/StateStoreLmdb.ts"
import { defaultPolicy, RebuildPolicy } from "../../../src/services/replication/RebuildPolicy.ts"
import { LocalStore } from "../../../src/services/storage/LocalStore.ts"
import { RaftLogStore } from "../../../src/services/storage/RaftLogStore.ts"
import { StateCondition } from "../../../src/services/storage/StateCondition.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import * as LocalStoreContract from "../../contracts/LocalStore.ts"
import * as LogInstallationContract from "../../contracts/LogInstallation.ts"
import * as LogOpeningContract from "../../contracts/LogOpening.ts"
import * as LogWrittenAnewContract from "../../contracts/LogWrittenAnew.ts"
import * as RaftLogStoreContract from "../../contracts/RaftLogStore.ts"
import * as StateGenerationsContract from "../../contracts/StateGenerations.ts"
import * as StateStoreContract from "../../contracts/StateStore.ts"
import type { MakeStores, StoredRecord } from "../../contracts/Stores.ts"
import { zero } from "../../damage-rounds/FileDamage.ts"
import { replaceState, storesIn } from "../../support/SnapshotStores.ts"

const root = mkdtempSync(join(tmpdir(), "sealog-stores-"))
const groupId = 0 as GroupId
const mapSizeBytes = 64 << 20
let directoryCount = 0

afterAll(() => rmSync(root, { recursive: true, force: true }))

const placeOf = (record: StoredRecord): { readonly table: string; readonly key: Buffer } => {
  switch (record._tag) {
    case "Entry": {
      const key = Buffer.alloc(8)
      key.writeBigUInt64BE(BigInt(record.index))
      return { table: "entries", key }
    }
    case "FormatVersion":
      return { table: "meta", key: Buffer.from("formatVersion") }
    case "SnapshotPointer":
      return { table: "meta", key: Buffer.from("snapshotPointer") }
    case "HardState":
      return { table: "meta", key: Buffer.from("hardState") }
    case "Local":
      return { table: "local", key: Buffer.from("local") }
  }
}

const flipped = (bit: number) => (value: Buffer | undefined) => {
  expect(value).toBeDefined()
  const damaged = Buffer.from(value!)
  damaged[bit >>> 3]! ^= 1 << (bit & 7)
  return damaged
}

/** Writes the new value through a separate handle, bypassing the store's checks. */
const change = (directory: string, record: StoredRecord, edit: Edit): Promise<void> =>
  changeAt(directory, { environment: "log", ...placeOf(record) }, edit)

type Edit = (value: Buffer | undefined) => Buffer | undefined

interface Place {
  readonly environment: string
  readonly table: string
  readonly key: Buffer
}

async function changeAt(directory: string, place: Place, edit: Edit): Promise<void> {
  const { key, table } = place
  const options = { encoding: "binary", keyEncoding: "binary" } as const
  const environment = open<Buffer, Buffer>({
    path: join(directory, place.environment),
    mapSize: mapSizeBytes,
    pageSize: 8192,
    maxDbs: 8,
    ...options
  })
  const database = environment.openDB<Buffer, Buffer>({ name: table, ...options })
  const value = edit(database.get(key))
  await (value === undefined ? database.remove(key) : database.put(key, value))
  await environment.close()
}

const makeStores: MakeStores = () => {
  directoryCount += 1
  const directory = join(root, String(directoryCount))
  return {
    open: () =>
      StateStoreLmdb.layer({ groupId, mapSizeBytes }).pipe(
        Layer.provideMerge(LogEnvironmentLmdb.layer({ groupId, mapSizeBytes })),
        Layer.provide(DataDirectoryLock.layer({ directory }))
      ),
    flipBit: (record, bit) => change(directory, record, flipped(bit)),
    replace: (record, bytes) => change(directory, record, () => bytes)
  }
}

LogOpeningContract.suite("LMDB", makeStores)
LogOpeningContract.writesSuite("LMDB", makeStores)
describe("StateStoreLmdb", () => {
  it.live("refuses to open a state with an unknown format version", () => {
    const directory = join(root, "format")
    const layer = () =>
      StateStoreLmdb.layer({ groupId, mapSizeBytes }).pipe(
        Layer.provide(LogEnvironmentLmdb.layer({ groupId, mapSizeBytes })),
        Layer.provide(DataDirectoryLock.layer({ directory }))
      )
    return Effect.gen(function* () {
      yield* Effect.asVoid(StateStore).pipe(Effect.provide(layer()))
      const format = { environment: "state/0", table: "meta", key: Buffer.from("formatVersion") }
      const later = FormatVersion.encode("state", groupId, 7)
      yield* Effect.promise(() => changeAt(directory, format, () => later))
      const error = yield* Effect.flip(Effect.asVoid(StateStore).pipe(Effect.provide(layer())))
      expect(error).toMatchObject({ _tag: "FormatVersionUnknown", environment: "state", found: 7 })
    })
  })
})

describe("a start on LMDB (SPEC §17)", () => {
  /** A directory whose current state is generation 1. */
  const setUp = Effect.gen(function* () {
    const directory = mkdtempSync(join(root, "start-"))
    const withStores = Effect.provide(storesIn(directory))
    yield* withStores(replaceState)
    const persist = RaftLogStore.use((log) =>
      log.persist({
        entries: [1, 2, 3].map((index) => ({
          index: index as LogIndex,
          term: 1 as Term,
          kind: "normal",
          data: Buffer.of(index)
        })),
        hardState: undefined
      })
    )
    yield* withStores(persist)
    /** Opens the stores as a member does. Returns the damage that a rebuild would repair. */
    const startMember = (isForced = false) =>
      Effect.map(StateCondition, ({ failure }) => failure).pipe(
        Effect.provide(storesIn(directory, { mayBeDamaged: true })),
        Effect.provideService(RebuildPolicy, { ...defaultPolicy, isForced })
      )
    const refusal = Effect.flip(withStores(Effect.void))
    return { directory, refusal, startMember, states: join(directory, "state"), withStores }
  })
  const row = (table: string, key: string) => ({
    environment: "state/1",
    table,
    key: Buffer.from(key)
  })

  it.live("refuses a state that has rows but no format version", () =>
    Effect.gen(function* () {
      const { directory, refusal } = yield* setUp
      yield* Effect.promise(() => changeAt(directory, row("kv", "a"), () => Buffer.alloc(64)))
      yield* Effect.promise(() =>
        changeAt(directory, row("meta", "formatVersion"), () => undefined)
      )
      expect(yield* refusal).toMatchObject({ record: "formatVersion/state", reason: "missing" })
    })
  )

  it.live("fails with RecordCorrupted if the page of the state's format version is damaged", () =>
    Effect.gen(function* () {
      const { refusal, states } = yield* setUp
      zero(join(states, "1/data.mdb"), "leaf of meta", 0)
      expect(yield* refusal).toMatchObject({ _tag: "RecordCorrupted" })
    })
  )

  it.live("fails with RecordCorrupted if the key of the log's first entry is cut", () =>
    Effect.gen(function* () {
      const { directory, refusal } = yield* setUp
      const place = { environment: "log", table: "entries", key: Buffer.alloc(4) }
      yield* Effect.promise(() => changeAt(directory, place, () => Buffer.of(1)))
      expect(yield* refusal).toMatchObject({ _tag: "RecordCorrupted", record: "pages/log" })
    })
  )

  it.live("reports an entry whose key has changed as missing, when the entry is read", () =>
    Effect.gen(function* () {
      const { directory, withStores } = yield* setUp
      const second = { _tag: "Entry", index: 2 } as const
      const key = Buffer.concat([placeOf(second).key, Buffer.of(0)])
      yield* Effect.promise(() => change(directory, second, () => undefined))
      yield* Effect.promise(() =>
        changeAt(directory, { environment: "log", table: "entries", key }, () => key)
      )
      const read = RaftLogStore.use(({ reader }) => Effect.try(() => reader.term(2 as LogIndex)))
      const { cause } = yield* Effect.flip(withStores(read))
      expect(cause).toMatchObject({ _tag: "LogCorrupted", index: 2, reason: "missing" })
    })
  )

  it.live("does not offer a state of a later release for a rebuild", () =>
    Effect.gen(function* () {
      const { directory, startMember } = yield* setUp
      const later = FormatVersion.encode("state", groupId, 7)
      yield* Effect.promise(() => changeAt(directory, row("meta", "formatVersion"), () => later))
      expect(yield* Effect.flip(startMember())).toMatchObject({ _tag: "FormatVersionUnknown" })
    })
  )

  it.live("removes only other generations, and only if the current state opens", () =>
    Effect.gen(function* () {
      const { startMember, states } = yield* setUp
      for (const name of ["2", "lost+found"]) mkdirSync(join(states, name))
      expect(yield* startMember()).toBeUndefined()
      expect(readdirSync(states).toSorted()).toEqual(["1", "lost+found"])
      mkdirSync(join(states, "2"))
      truncateSync(join(states, "1/data.mdb"))
      expect(yield* startMember()).toMatchObject({ operation: "open state" })
      expect(readdirSync(states)).toContain("2")
    })
  )

  it.live(
    "refuses a missing state even for a forced rebuild, if another generation may be newer",
    () =>
      Effect.gen(function* () {
        const { startMember, states } = yield* setUp
        renameSync(join(states, "1"), join(states, "2"))
        expect(yield* Effect.flip(startMember(true))).toMatchObject({ operation: "open state" })
        expect(readdirSync(states)).toEqual(["2"])
      })
  )

  it.live.each([
    { hasPeers: true, isCompacted: true },
    { hasPeers: true, isCompacted: false },
    { hasPeers: false, isCompacted: true }
  ])("refuses an empty `state` unless a rebuild is forced: %j", ({ hasPeers, isCompacted }) =>
    Effect.gen(function* () {
      const { startMember, states, withStores } = yield* setUp
      const compaction = { through: 1 as LogIndex, cutover: 0 as LogIndex }
      if (isCompacted) yield* withStores(RaftLogStore.use((log) => log.compact(compaction)))
      if (hasPeers)
        yield* withStores(LocalStore.use((local) => local.writeNote(Note.peers, Buffer.of(0))))
      expect(yield* startMember()).toBeUndefined()
      rmSync(join(states, "1"), { recursive: true })
      const { message } = yield* Effect.flip(startMember())
      expect(message).toMatch(hasPeers && isCompacted ? /Mount its disk/ : /it is missing/)
      expect(yield* startMember(true)).toMatchObject({ operation: "open state" })
    })
  )

  it.live("offers a state for a rebuild without opening it, if the crash probe refuses it", () =>
    Effect.gen(function* () {
      const { directory, startMember, states } = yield* setUp
      yield* Effect.promise(() => changeAt(directory, row("kv", "a"), () => Buffer.alloc(64)))
      zero(join(states, "1/data.mdb"), "leaf of kv", 0)
      expect((yield* startMember(true))?.message).toContain("some of its rows cannot be read")
    })
  )

  it.live("fails instead of offering a rebuild, if the crash probe refuses the log", () =>
    Effect.gen(function* () {
      const { directory, startMember, withStores } = yield* setUp
      yield* withStores(LocalStore.use((local) => local.writeNote("note/starts", Buffer.of(4))))
      // Only the probe reads this table.
      const place = { environment: "log", table: "other", key: Buffer.of(1) }
      yield* Effect.promise(() => changeAt(directory, place, () => Buffer.of(1)))
      zero(join(directory, "log/data.mdb"), "leaf of other", 0)
      expect(yield* Effect.flip(startMember())).toMatchObject({ operation: "open log" })
    })
  )
})

RaftLogStoreContract.suite("LMDB", makeStores)
LocalStoreContract.suite("LMDB", makeStores)
StateStoreContract.suite("LMDB", makeStores)
StateGenerationsContract.suite("LMDB", makeStores)
LogInstallationContract.suite("LMDB", makeStores)
LogWrittenAnewContract.suite("LMDB", makeStores)
