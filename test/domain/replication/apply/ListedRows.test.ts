/** SPEC §9: the rows of recent ranges, against a read of the table, with commits between every two steps. */
import { expect, it } from "@effect/vitest"
import { overheadBytes } from "../../../../src/domain/encryption/Envelope.ts"
import type { Revision } from "../../../../src/domain/Ids.ts"
import { ListedRows, type Source } from "../../../../src/domain/replication/apply/ListedRows.ts"
import {
  type PageQuery,
  type Reading,
  type StoredPage,
  storedPage
} from "../../../../src/domain/replication/apply/SealedValueStore.ts"
import * as Value from "../../../../src/domain/store/kv/Value.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { groupId, stateOnDisk, text } from "./Replica.ts"

const all: PageQuery = { from: text(""), until: undefined, limit: 1_000, bytesMax: 1 << 20 }

/** A table whose "encryption" only pads a value. The cache is replaced as `RangeCache` replaces it. */
class Scene {
  readonly store = stateOnDisk().store
  readonly bytesMax: number
  rows: ListedRows
  revision = 0 as Revision
  openCount = 0
  readCount = 0

  constructor(bytesMax: number = 1 << 20) {
    this.bytesMax = bytesMax
    this.rows = new ListedRows(bytesMax)
    this.store.watch((changes) => {
      if (!this.rows.observe(changes)) this.rows = new ListedRows(bytesMax)
    })
  }

  readonly readRows: Source["readRows"] = (query) => {
    this.readCount += 1
    const reading = { groupId, revision: this.revision } as Reading
    const open: StoredPage["open"] = ({ header, key }) => {
      this.openCount += 1
      const { bytes, createRevision, isSealed, revision } = header
      return { key, value: bytes.subarray(isSealed ? overheadBytes : 0), revision, createRevision }
    }
    return { ...storedPage(this.store.reader, reading, query), open }
  }

  /** `undefined` deletes the key. */
  write(key: Uint8Array, value: string | undefined, isSealed = true): void {
    const revision = ++this.revision as Revision
    const bytes = text(" ".repeat(isSealed ? overheadBytes : 0) + value)
    const header = { isSealed, revision, createRevision: revision, expiresAt: revision }
    this.store.transact((transaction) =>
      value === undefined
        ? transaction.remove("kv", key)
        : transaction.put("kv", key, Value.encode({ ...header, bytes }))
    )
  }

  list(query: Partial<PageQuery> = {}, keysOnly = false): string {
    return textOf(this.rows.read(this, { ...all, ...query }, keysOnly), keysOnly)
  }
}

function textOf({ isComplete, open, revision, rows }: StoredPage, keysOnly: boolean): string {
  const lines = rows.map((row) => {
    const { key, value, ...revisions } = open(row)
    const shown = keysOnly ? "" : Buffer.from(value)
    return `${Buffer.from(key).toString("hex")}=${shown} ${Object.values(revisions)} ${row.header.expiresAt}`
  })
  return `${revision} ${isComplete} ${lines.join("; ")}`
}

it.each([4_000, 12_000, 1 << 20])(
  "every page equals the table's own page, and the memory stays within %i bytes",
  (bytesMax) => {
    let hitCount = 0
    for (let seed = 1; seed <= 25; seed++) {
      const { below } = seededNumbers(seed)
      const scene = new Scene(bytesMax)
      // These keys begin with each other, and some are direct successors.
      const bytesOf = (length: number) =>
        Buffer.from(Array.from({ length }, () => [0, 1, 255][below(3)]!))
      const unopened: Array<() => void> = []
      for (let step = 0; step < 400; step++) {
        const choice = below(10)
        if (choice < 2) {
          const value = below(4) === 0 ? undefined : `${step}`.repeat(below(4))
          scene.write(bytesOf(1 + below(3)), value, below(5) > 0)
        } else if (choice < 4) unopened.splice(below(unopened.length), 1)[0]?.()
        else {
          const query = {
            from: bytesOf(below(3)),
            until: below(3) === 0 ? undefined : bytesOf(1 + below(3)),
            limit: [1, 2, 5, 100][below(4)]!,
            bytesMax: [1, 20, 10_000][below(3)]!,
            reverse: below(2) === 0
          }
          const keysOnly = below(4) === 0
          const expected = textOf(scene.readRows(query), keysOnly)
          const { readCount } = scene
          const page = scene.rows.read(scene, query, keysOnly)
          if (scene.readCount === readCount && page.rows.length > 0) hitCount += 1
          const check = () => expect(textOf(page, keysOnly), `seed ${seed}`).toBe(expected)
          if (choice < 6) unopened.push(check)
          else check()
        }
        if (scene.rows.bytes > bytesMax) expect.fail(`seed ${seed}: ${scene.rows.bytes} bytes`)
      }
    }
    expect(hitCount).toBeGreaterThan(100)
  }
)

function filled(bytesMax?: number): Scene {
  const scene = new Scene(bytesMax)
  for (const key of "abcde") scene.write(text(key), key.repeat(1_000))
  return scene
}

it("a repeated or overlapping range reads no row, and a changed key alone is decrypted again", () => {
  const scene = filled()
  scene.list({ limit: 3 })
  scene.list({ from: text("c") })
  expect(scene).toMatchObject({ readCount: 2, openCount: 5 })
  for (const query of [{}, { limit: 3 }, { from: text("b"), reverse: true }]) scene.list(query)
  expect(scene).toMatchObject({ readCount: 2, openCount: 5 })
  scene.write(text("b"), "new")
  expect(scene.list()).toContain("=new")
  expect(scene).toMatchObject({ readCount: 3, openCount: 6 })
})

it.each([
  ["overwrites", "new"],
  ["deletes", undefined]
])("the commit that %s a value drops it", (_, value) => {
  const scene = filled()
  scene.list()
  const holds = (letter: string) =>
    JSON.stringify(scene.rows).includes(text(letter.repeat(99)).join())
  expect(holds("b")).toBe(true)
  scene.write(text("b"), value)
  expect([holds("a"), holds("b")]).toEqual([true, false])
})

it("a read that began before a commit cannot add the value that the commit has replaced", () => {
  const scene = filled()
  scene.list({ limit: 1 })
  const page = scene.rows.read(scene, all, false)
  scene.write(text("c"), "new")
  expect(textOf(page, false)).toContain("ccc")
  expect(scene.list()).not.toContain("ccc")
})

it("a read of only the keys keeps no value", () => {
  const scene = filled()
  scene.list({}, true)
  scene.list({}, true)
  expect(scene.readCount).toBe(1)
  expect(JSON.stringify(scene.rows)).not.toContain(text("a".repeat(99)).join())
  expect(scene.list()).toContain("aaa")
})

it("a full cache keeps its rows and adds no others, until new keys in its spans exceed its size", () => {
  const scene = filled(6_000)
  for (const query of [{ limit: 2 }, { from: text("d") }, { limit: 2 }, { from: text("d") }])
    scene.list(query)
  expect(scene.openCount).toBe(2 + 2 + 0 + 2)
  for (let at = 0; at < 100; at++) scene.write(text(`a${at}`), "")
  expect(scene.rows.bytes).toBe(0)
})

it("a page without sealed rows adds nothing", () => {
  const scene = new Scene()
  scene.list()
  scene.write(text("a"), "plain", false)
  scene.list()
  expect(scene.rows.bytes).toBe(0)
})
