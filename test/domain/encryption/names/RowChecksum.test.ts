/** SPEC §8: the checksums of a row, and tolerant reads of a state file. */
import { describe, expect, it } from "vitest"
import { RecordCorrupted } from "../../../../src/domain/base/bytes/Errors.ts"
import * as RowChecksum from "../../../../src/domain/encryption/names/RowChecksum.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import { keyText } from "../../../../src/domain/storage/Changes.ts"
import { pagedRows } from "../../../support/PagedRows.ts"
import { keysOf, levelRow, sidecarRow } from "../../../support/SealingRows.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { FakeDisk, FakeStore } from "./FakeFile.ts"

const hex = (text: string) => Buffer.from(text, "hex")
const revisions = "00000000000000050000000000000003"

function flipped(bytes: Uint8Array, bit: number): Buffer {
  const copy = Buffer.from(bytes)
  copy[bit >> 3]! ^= 1 << (bit & 7)
  return copy
}

describe("a stored row with a checksum", () => {
  // Computed with Python's zlib.
  it.each([
    ["kv", "6b6579", `00${revisions}76616c7565`, "5b186d18cfd1ddfe00000016"],
    [
      "kv",
      "000000000040",
      `05${revisions}${"ab".repeat(16)}76616c7565`,
      "2dbd6246b647fdf900000026"
    ],
    ["history", "00000000000000056b6579", "ff", "796163747961637400000001"],
    ["leases", "02", "", "d958b221d958b22100000000"]
  ] as const)(
    "encodes to the expected fixed bytes, and passes verification: table %s, hex key %s",
    (table, key, value, checksums) => {
      const row = { key: hex(key), value: hex(value) }
      const stored = hex(checksums + value)
      expect(RowChecksum.added({ table, ...row }).value).toEqual(stored)
      expect(RowChecksum.verified(table, { ...row, value: stored })).toEqual(row)
    }
  )

  it("fails verification after any bit flip or truncation, and the result says whether its header or only its body is damaged", () => {
    for (let seed = 0; seed < 24; seed++) {
      const { below } = seededNumbers(seed)
      const random = (length: number) => Buffer.from(Array.from({ length }, () => below(256)))
      const [key, value] = [random(1 + below(20)), random(1 + below(80))]
      value[0] = [0, 1, 4, 5][seed % 4]!
      const stored = RowChecksum.added({ table: "kv", key, value }).value!
      const expectDamage = (key: Uint8Array, value: Uint8Array, damage: string) =>
        expect(RowChecksum.verified("kv", { key, value }).damage, `seed ${seed}`).toBe(damage)
      for (let bit = 0; bit < 8 * key.length; bit++) expectDamage(flipped(key, bit), stored, "head")
      for (let at = 0; at < stored.length; at++) {
        const part = at >> 2 === 1 || at >= 12 + (value[0] < 4 ? 17 : 33) ? "body" : "head"
        for (let bit = 0; bit < 8; bit++) expectDamage(key, flipped(stored, 8 * at + bit), part)
        expectDamage(key, stored.subarray(0, at), "head")
      }
      expect(RowChecksum.verified("history", { key, value: stored }).damage).toBe("head")
    }
  })
})

const rows = Array.from({ length: 40 }, (_, at) => ({
  key: Buffer.from(`key/${10 + at}`),
  value: Buffer.alloc(40 + at, 1)
}))
const inKv = rows.map((row) => ({ table: "kv" as const, ...row }))
const open = (disk = new FakeDisk()) => new FakeStore(disk, keysOf(1), { nodeBytesMax: 120 })

describe.each([
  ["plaintext", [], 1, 3],
  ["sealed", [sidecarRow(1)], 2, 4]
])("a %s state file", (_, sealing, bareVersion, checkedVersion) => {
  const filled = (level: number) => {
    const store = open()
    store.write([...sealing, levelRow(level), ...inKv])
    return store
  }

  it("switches to the format with row checksums only once the cluster's level allows them and the file is empty", () => {
    const store = filled(Level.rowChecksums - 1)
    const earlier = new FakeDisk(store.disk)
    store.write([levelRow(Level.rowChecksums)])
    store.write(inKv.map((row) => ({ ...row, value: undefined })))
    expect(open(store.disk).file.version).toBe(bareVersion)
    store.commit(inKv)
    for (let step = 0; step < 3; step++) {
      store.step()
      expect(store.reader.range("kv", {})).toEqual(rows)
    }
    expect(open(store.disk).file.version).toBe(checkedVersion)
    expect(store.file.readerAt(earlier).range("kv", {})).toEqual(rows)
  })

  it("does not count row checksums towards the byte limit of a range read", () => {
    const [bare, checked] = [filled(Level.rowChecksums - 1), filled(Level.rowChecksums)]
    for (let bytesMax = 1; bytesMax < 600; bytesMax += 7) {
      expect(checked.reader.range("kv", { bytesMax })).toEqual(
        bare.reader.range("kv", { bytesMax })
      )
    }
  })

  it("throws on reading a row with a damaged value, and serves range reads again once a pending write deletes the row", () => {
    const store = filled(Level.rowChecksums)
    const { disk, file, reader } = store
    const stored = disk.range("kv", {})[5]!
    disk.write([{ table: "kv", key: stored.key, value: flipped(stored.value, 8 * 50) }])
    expect(file.storedAt(disk).get("kv", stored.key)).toHaveLength(0)
    store.commit([{ table: "kv", key: Buffer.of(1), value: undefined }])
    const { key } = reader.range("kv", { toleratesBody: true }).find(({ damage }) => damage)!
    expect(() => reader.get("kv", key)).toThrow(RecordCorrupted)
    expect(() => reader.range("kv", {})).toThrow(RecordCorrupted)
    expect(reader.get("kv", key, 17)).toEqual(Buffer.alloc(17, 1))
    store.commit([{ table: "kv", key, value: undefined }])
    expect(reader.range("kv", {})).toHaveLength(rows.length - 1)
  })
})

it("a state file with row checksums keeps its leases when it switches to encrypted key names", () => {
  const store = open()
  store.write([levelRow(Level.rowChecksums), { table: "leases", ...rows[0]! }])
  store.write([sidecarRow(1)])
  const { file, reader } = open(store.disk)
  expect([file.version, reader.range("leases", {})]).toEqual([4, [rows[0]]])
})

describe("a damage-tolerant range read of a sealed file", () => {
  const filled = () => {
    const store = open()
    const inHistory = rows.map((row) => ({ table: "history" as const, ...row }))
    store.write([sidecarRow(1), levelRow(Level.sealedNames), ...inKv, ...inHistory])
    return store
  }

  it("reports a key as damaged if it is in the name tree but its row is missing", () => {
    const { disk, reader } = filled()
    const { key, value } = disk.range("kv", {})[0]!
    disk.write([{ table: "kv", key, value: undefined }])
    expect(pagedRows(reader, "kv", 3).filter(({ damage }) => damage)).toMatchObject([
      { key: rows[value.length - 40]!.key, damage: "head" }
    ])
    expect(() => reader.range("kv", { toleratesBody: true })).toThrow(RecordCorrupted)
  })

  it.each([1, 7])(
    "reports the keys under a damaged name tree node as lost, even if cached, and returns the rest (rows per read: %i)",
    (limit) => {
      const { disk, reader } = filled()
      for (const node of disk.range("names", {})) {
        disk.write([{ table: "names", key: node.key, value: flipped(node.value, 200) }])
        const lostCounts = (["kv", "history"] as const).map((table) => {
          const result = pagedRows(reader, table, limit)
          const keys = result.flatMap((row) => {
            const { from, until = Buffer.of(0xff) } = row.lost ?? {}
            return from
              ? rows.filter(({ key }) => key.compare(from) >= 0 && key.compare(until) < 0)
              : [row]
          })
          expect(keys.map(({ key }) => keyText(key))).toEqual(rows.map(({ key }) => keyText(key)))
          return result.filter(({ lost }) => lost).length
        })
        expect(Math.max(...lostCounts)).toBe(1)
        disk.write([{ table: "names", ...node }])
      }
    }
  )
})
