/** SPEC §8: a sealed state file answers like a plaintext file, and its rows hold no name. */
import { describe, expect, it } from "vitest"
import { RecordCorrupted } from "../../../../src/domain/base/bytes/Errors.ts"
import { headerOf } from "../../../../src/domain/encryption/names/NameKeys.ts"
import { mayKeepNames } from "../../../../src/domain/encryption/names/NameSealing.ts"
import * as NamesRecord from "../../../../src/domain/encryption/names/NamesRecord.ts"
import type { LogIndex, Revision, Term } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import * as AppliedRecord from "../../../../src/domain/replication/apply/AppliedRecord.ts"
import { changesOf } from "../../../../src/domain/storage/Changes.ts"
import * as Value from "../../../../src/domain/store/kv/Value.ts"
import {
  groupId,
  keysOf,
  levelRow,
  sealingRows,
  sidecarRow,
  type TableRow
} from "../../../support/SealingRows.ts"
import { FakeDisk, FakeStore, type FileOptions, fileOn } from "./FakeFile.ts"
import { FileModel } from "./FileModel.ts"
import { plantedBugs } from "./PlantedBugs.ts"

const tiny = { nodeBytesMax: 200, sweepCount: 6 }
const harsh = { ...tiny, cacheBytes: 0, repeats: true }

describe("a random simulation of a sealed state file", () => {
  it.each<[string, FileOptions]>([
    ["name tree nodes of the default size", { sweepCount: 1 }],
    ["tiny name tree nodes", tiny],
    ["a tiny cache, and random numbers that repeat", harsh]
  ])(
    "returns the same reads as a plaintext file through crashes and DEK rotations, with %s",
    (_, options) => {
      const reached = new Set<string>()
      for (let seed = 1; seed <= 4; seed++) {
        const model = new FileModel(seed, { ...options, seed }).run(250)
        model.finish()
        for (const situation of model.reached) reached.add(situation)
      }
      expect([...reached].sort()).toEqual([
        ...["crash during a sweep", "crash, begun", "crash, idle", "crash, shown"],
        ...[
          "grants converted",
          "leases converted",
          "moment, begun",
          "moment, idle",
          "moment, shown"
        ],
        ...["origin absent", "origin known", "rotation during a sweep"]
      ])
    }
  )

  it("never reuses a nonce for different data, even in two running copies of one file", () => {
    const original = new FileModel(6, tiny).run(150)
    for (const seed of [7, 8]) new FileModel(seed, tiny, original).run(150).finish()
  })

  it.each(plantedBugs)("detects the planted bug: $name", ({ caughtBy, plant }) => {
    plant()
    expect(() => {
      for (let seed = 1; seed <= 5; seed++) {
        for (const options of [harsh, tiny]) new FileModel(seed, { ...options, seed }).run(250)
      }
    }).toThrow(caughtBy)
  })
})

const keyOf = (number: number) => Buffer.from(`key/${String(number).padStart(5, "0")}`)
const put = (number: number): TableRow => ({
  table: "kv",
  key: keyOf(number),
  value: Buffer.from(String(number))
})
const puts = (count: number) => Array.from({ length: count }, (_, number) => put(number))

function appliedRow(index: number, term: number, revision = 0): TableRow {
  const position = { index: index as LogIndex, term: term as Term, revision: revision as Revision }
  const value = AppliedRecord.encode(groupId, { ...position, sidecarChecksum: 0 })
  return { table: "applied", key: Buffer.of(0), value }
}

function storeAfter(...writes: ReadonlyArray<Parameters<FakeStore["write"]>[0]>): FakeStore {
  const store = new FakeStore(new FakeDisk(), keysOf(1, 2), tiny)
  for (const rows of writes) store.write(rows)
  return store
}

describe("when a state file decides whether to encrypt its key names", () => {
  const removal = { ...put(1), value: undefined }
  const older = levelRow(Level.sealedNames - 1)
  const newer = levelRow(Level.sealedNames)

  it.each([
    ["encryption and the level come with the first key", true, [[...sealingRows(1), put(1)]]],
    ["the level comes after encryption", true, [[sidecarRow(1), older], [newer]]],
    ["encryption comes after the level", true, [[newer], [sidecarRow(1)]]],
    ["the level is too low", false, [[sidecarRow(1), older], [put(1)]]],
    ["encryption is off", false, [[newer], [put(1)]]],
    ["the file holds a key", false, [[put(1)], sealingRows(1)]],
    ["the file has held a key", false, [[put(1)], [removal], sealingRows(1)]],
    ["a key precedes encryption in one commit", false, [[put(1), sidecarRow(1, 1), newer]]]
  ])(
    "it encrypts them only if encryption and the required cluster level precede its first key: %s (names encrypted: %s)",
    (_, isSealed, writes) => {
      const { disk, file } = storeAfter(...writes)
      expect([disk.isSealed, file.head !== undefined]).toEqual([isSealed, isSealed])
    }
  )

  it("the file stays plaintext if a put is still being written when encryption begins", () => {
    const store = storeAfter()
    store.commit([put(1)])
    store.step()
    store.write(sealingRows(1))
    store.write()
    expect(store.disk.isSealed).toBe(false)
    expect(store.reader.get("kv", keyOf(1))).toEqual(put(1).value)
  })

  it("a reopened empty file stays plaintext if its revision shows that it once held a key", () => {
    const { disk } = storeAfter([put(1)], [removal, appliedRow(9, 2, 2)])
    new FakeStore(disk, keysOf(1)).write(sealingRows(1))
    expect(disk.isSealed).toBe(false)
  })

  it("a new copy of the file is sealed even if encryption began after the first put", () => {
    const file = fileOn(new FakeDisk())
    file.unlock(keysOf(1))
    const changes = changesOf([sidecarRow(1, 5), newer, put(1)])
    file.observeCopied(changes)
    expect(file.rowsFor(changes).filter(({ key }) => keyOf(1).equals(key))).toEqual([])
    expect(file.head?.plaintextUntil).toBe(0)
  })

  it("a file that is sealed after the cluster's first term counts as possibly holding plaintext names", () => {
    const headAfter = (term: number) => storeAfter([appliedRow(9, term)], sealingRows(1)).file.head
    expect([headAfter(1)?.plaintextUntil, headAfter(2)?.plaintextUntil]).toEqual([0, 9])
    const heads = [headAfter(1), headAfter(2), undefined]
    expect(heads.map((head) => mayKeepNames(Level.sealedNames, head))).toEqual([false, true, true])
    expect(heads.some((head) => mayKeepNames(Level.sealedNames - 1, head))).toBe(false)
  })

  it("the commit throws if the DEK is unavailable, instead of leaving the names in plaintext", () => {
    const store = new FakeStore(new FakeDisk(), keysOf())
    expect(() => store.commit([...sealingRows(1), put(1)])).toThrow("does not return data key 1")
  })
})

describe("a sealed file", () => {
  it("opens without reading a name tree node", () => {
    const { disk } = storeAfter([...sealingRows(1), ...puts(100)])
    const tablesRead = new Set<string>()
    const noting = <A>(table: string, result: A) => tablesRead.add(table) && result
    fileOn({
      get: (table, key) => noting(table, disk.get(table, key)),
      range: (table, range) => noting(table, disk.range(table, range)),
      walk: (table, key, direction) => noting(table, disk.walk(table, key, direction))
    }).unlock(keysOf(1))
    expect([...tablesRead].sort()).toEqual(["members", "meta", "sidecar"])
  })

  it("throws RecordCorrupted if it is opened with the wrong DEK, or if its NamesRecord is damaged", () => {
    const { disk } = storeAfter(sealingRows(1))
    expect(() => fileOn(disk).unlock(keysOf(2))).toThrow(RecordCorrupted)
    expect(() => fileOn(disk).unlock(() => keysOf(2)(2 as never))).toThrow(RecordCorrupted)
    disk.write([{ table: "meta", key: NamesRecord.key, value: Buffer.alloc(70) }])
    expect(() => fileOn(disk)).toThrow(RecordCorrupted)
  })

  it("writes no name tree node for a new value of an existing key", () => {
    const createRevision = 3 as Revision
    const valueAt = (revision: number) => {
      const header = { isSealed: false, revision: revision as Revision, createRevision }
      return { ...put(1), value: Value.encode({ ...header, bytes: Buffer.of() }) }
    }
    const { reader, rows } = storeAfter([...sealingRows(1), valueAt(3)], [valueAt(4)])
    expect(rows.map(({ table }) => table)).toEqual(["kv"])
    expect(reader.createRevisionOf?.(keyOf(1))).toBe(3)
  })

  it("assigns row ids that do not reveal the order of the key names, even if the keys are inserted in sorted order", () => {
    const { disk, rows } = storeAfter(sealingRows(1), puts(2_000))
    const written = rows.filter(({ table }) => table === "kv")
    for (const order of [disk.range("kv", {}), written]) {
      const ranks = order.map(({ value }) => Number(String(value)))
      const steps = ranks.slice(1).map((rank, at) => rank - ranks[at]!)
      // In a random order, half of the steps rise, and about 2% are this short.
      expect(steps.filter((step) => step > 0).length / steps.length).toBeCloseTo(0.5, 1)
      expect(steps.filter((step) => Math.abs(step) <= 20).length).toBeLessThan(80)
    }
  })

  it("re-encrypts a limited number of name tree nodes per write after a DEK rotation, and then drops the earlier name key", () => {
    const store = storeAfter([...sealingRows(1), ...puts(300)])
    const { disk, file } = store
    const recordBytes = () => disk.get("meta", NamesRecord.key)!.length
    const withoutCarried = recordBytes()
    store.write([sidecarRow(2)])
    expect(recordBytes()).toBeGreaterThan(withoutCarried)
    let writeCount = 1
    for (; file.hasWork && writeCount < 100; writeCount++) store.write()
    expect(writeCount).toBe(Math.floor(disk.countOf("names") / tiny.sweepCount) + 1)
    expect(recordBytes()).toBe(withoutCarried)
    expect(disk.range("names", {}).filter(({ value }) => headerOf(value).keyId !== 2)).toEqual([])
  })

  it("ends that sweep even if each write adds more name tree nodes than a sweep usually inspects", () => {
    const store = storeAfter([...sealingRows(1), ...puts(300)])
    store.write([sidecarRow(2)])
    for (let round = 1; store.file.hasWork && round <= 20; round++)
      store.write(Array.from({ length: 300 }, (_, at) => put(300 * round + at)))
    expect(store.file.hasWork).toBe(false)
    const nodes = store.disk.range("names", {})
    expect(nodes.filter(({ value }) => headerOf(value).keyId !== 2)).toEqual([])
  })

  it("still reads from undamaged name tree nodes after a write has hit a damaged node", () => {
    const { disk } = storeAfter([...sealingRows(1), ...puts(300)])
    const leaf = disk.range("names", {}).find(({ value }) => headerOf(value).names > 0)!
    disk.write([{ table: "names", key: leaf.key, value: leaf.value.subarray(0, -1) }])
    const store = new FakeStore(disk, keysOf(1, 2), { sweepCount: 1_000 })
    const answers = () =>
      puts(300).map(({ key }) => {
        try {
          return String(store.file.reader.get("kv", key))
        } catch (error) {
          return error instanceof RecordCorrupted
        }
      })
    const before = answers()
    expect(before.filter((answer) => answer === true)).toHaveLength(headerOf(leaf.value).names)
    // The tree takes the removal, and then the sweep meets the damage.
    const key = keyOf(before.findIndex((answer) => answer !== true))
    const rows = [sidecarRow(2), { table: "kv", key, value: undefined } as const]
    expect(() => store.write(rows)).toThrow(RecordCorrupted)
    expect(answers()).toEqual(before)
  })
})
