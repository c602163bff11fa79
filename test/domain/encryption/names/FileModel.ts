/**
 * A seeded run of the write-behind store over one state file, beside the tables of a plaintext file.
 *
 * The disk shows a transaction at any time between `rowsFor` and `written`. The keystore holds only the
 * newest data key, as if every earlier key were retired at once. A run starts with a plaintext file that has
 * leases and grants, and seals it in place.
 */

import * as Result from "effect/Result"
import { headerOf } from "../../../../src/domain/encryption/names/NameKeys.ts"
import type { KeyId, LeaseId, LogIndex, Revision } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import { keyText } from "../../../../src/domain/storage/Changes.ts"
import * as RewriteRecord from "../../../../src/domain/storage/RewriteRecord.ts"
import type { StateReader } from "../../../../src/domain/storage/StateTransaction.ts"
import * as Value from "../../../../src/domain/store/kv/Value.ts"
import * as LeaseRecord from "../../../../src/domain/store/lease/LeaseRecord.ts"
import * as SessionRecord from "../../../../src/domain/store/session/SessionRecord.ts"
import { SortedTable } from "../../../../src/layers/storage/MemoryTables.ts"
import * as Awkward from "../../../support/AwkwardData.ts"
import { grantRow, groupId, keysOf, levelRow, sidecarRow } from "../../../support/SealingRows.ts"
import { type SeededNumbers, seededNumbers } from "../../../support/SeededNumbers.ts"
import { FakeDisk, FakeStore, type FileOptions, type Rows } from "./FakeFile.ts"
import * as FileChecks from "./FileChecks.ts"
import { areSame, check, type Expected, isSame, modelTables, secret } from "./FileChecks.ts"

const nameCount = 72
/** Each name holds the secret, for which the checks search the disk, between its awkward ends. */
const names = Awkward.keys(seededNumbers(1), nameCount, Limits.keyBytesMax - secret.length).map(
  (key) => key.slice(0, 2) + secret + key.slice(2)
)
const nameOf = (number: number) => Awkward.bytesOf(names[number]!)

const copyOf = (expected: Expected): Expected => ({
  ...expected,
  tables: new Map(Array.from(expected.tables, ([table, rows]) => [table, rows.copy()]))
})

export class FileModel {
  /** The situations that the run has been in. */
  readonly reached = new Set<string>()
  private readonly options: FileOptions
  private readonly numbers: SeededNumbers
  private readonly seals: Map<string, string>
  private store: FakeStore
  /** The state after the last commit, after the write in progress, and on the disk. */
  private latest: Expected
  private writing: Expected
  private durable: Expected
  private moments: Array<{ readonly reader: StateReader; readonly expected: Expected }> = []

  /** With `original`, runs on a copy of that model's disk, and draws the same ids. */
  constructor(seed: number, options: FileOptions, original?: FileModel) {
    const tables = new Map(modelTables.map((table) => [table, new SortedTable()]))
    this.options = options
    this.numbers = seededNumbers(seed)
    this.seals = original?.seals ?? new Map()
    this.durable = original?.durable ?? { tables, keyId: 1, isSealed: false }
    this.writing = this.durable
    this.latest = copyOf(this.durable)
    this.store = this.open(new FakeDisk(original?.store.disk))
  }

  run(stepCount: number): this {
    for (let step = 0; step < stepCount; step++) {
      const choice = this.numbers.below(100)
      if (choice < 30) this.commit(this.drawRows())
      else if (choice < 85) this.stepWrite()
      else if (choice < 89) this.rotateOrSeal()
      else if (choice < 92) this.crash()
      else if (choice < 98) this.openMoment()
      else if (this.durable.isSealed) {
        FileChecks.checkDamaged(this.store.disk, this.durable, this.numbers)
      }
      check("the store reads the last commit", () => this.agrees(this.store.reader, this.latest))
      for (const { expected, reader } of this.moments) {
        check("a reader keeps its moment", () => this.agrees(reader, expected))
      }
    }
    return this
  }

  /** Writes until the file has no work left. Then no node may need an earlier key. */
  finish(): void {
    const { disk, file } = this.store
    check("the sweep ends", () => {
      for (let left = 3 * (disk.countOf("names") + 3); left > 0; left--) {
        this.stepWrite()
        const { phase, rows } = this.store
        if (phase === "begun" && rows.length === 0 && !file.hasWork) return true
      }
      return false
    })
    check("the sweep leaves no earlier key", () =>
      disk.range("names", {}).every(({ value }) => headerOf(value).keyId === this.latest.keyId)
    )
  }

  private open(disk: FakeDisk): FakeStore {
    return new FakeStore(disk, (keyId) => keysOf(this.latest.keyId)(keyId), this.options)
  }

  private commit(rows: Rows): void {
    for (const { key, table, value } of rows) {
      this.latest.tables.get(table)!.set(keyText(key), value && Buffer.from(value))
    }
    this.store.commit(rows)
  }

  private stepWrite(): void {
    const { store } = this
    const before = new FakeDisk(store.disk)
    check("a write succeeds", () => {
      store.step()
      return true
    })
    if (store.phase === "begun") this.writing = copyOf(this.latest)
    if (store.phase !== "shown") return
    const { durable, writing } = this
    if (writing.isSealed && !durable.isSealed) {
      if (durable.tables.get("leases")!.size > 0) this.reached.add("leases converted")
      if (durable.tables.get("members")!.size > 1) this.reached.add("grants converted")
    }
    this.durable = writing
    if (writing.isSealed) FileChecks.checkRows(store.rows, writing, this.seals)
    FileChecks.checkReopened(store.disk, writing)
    if (!writing.isSealed) return
    check("a write knows how many ids it adds", () =>
      (["kv", "history", "leases", "names"] as const).every((table) => {
        const idCount = durable.isSealed ? before.countOf(table) : 0
        return store.disk.countOf(table) === idCount + (store.file.growth.get(table) ?? 0)
      })
    )
  }

  private get isSweeping(): boolean {
    const { disk } = this.store
    return disk.range("names", {}).some(({ value }) => headerOf(value).keyId !== this.durable.keyId)
  }

  private rotateOrSeal(): void {
    const { isSealed, keyId } = this.latest
    if (this.isSweeping) this.reached.add("rotation during a sweep")
    this.latest = { ...this.latest, keyId: keyId + 1, isSealed: true }
    const level = isSealed ? [] : [levelRow(Level.sealedNames)]
    this.commit([sidecarRow(keyId + 1), ...level, ...this.drawRows()])
  }

  private crash(): void {
    const { disk, phase } = this.store
    this.reached.add(`crash, ${phase}`)
    if (this.isSweeping) this.reached.add("crash during a sweep")
    if (disk.isSealed) FileChecks.checkLocked(disk)
    this.writing = this.durable
    this.latest = copyOf(this.durable)
    this.moments = []
    this.store = this.open(disk)
  }

  private openMoment(): void {
    const { disk, file, phase } = this.store
    this.reached.add(`moment, ${phase}`)
    const moment = { reader: file.readerAt(new FakeDisk(disk)), expected: this.durable }
    this.moments = [moment, ...this.moments.slice(0, 1)]
  }

  private drawRows(): Rows {
    const { below } = this.numbers
    const removalShare = [0, 30, 30, 100][below(4)]!
    return Array.from({ length: [1, 4, 15, 80][below(4)]! }, () => {
      const row = this.drawRow()
      return below(100) < removalShare ? { ...row, value: undefined } : row
    })
  }

  private drawRow(): Rows[number] {
    const { below } = this.numbers
    const name = nameOf(below(nameCount))
    const value = Buffer.from(`value ${below(1e6)}`)
    const choice = below(this.latest.isSealed ? 20 : 4)
    if (choice === 0) return grantRow(`client${below(4)}`, name)
    if (choice === 1) {
      const key = Buffer.of(1 + below(5))
      const result = { index: 1 as LogIndex, position: 0, isSealed: false, bytes: value }
      return { table: "sessions", key, value: SessionRecord.encodeResult(groupId, key, result) }
    }
    if (choice === 2) {
      const key = Buffer.alloc(16, below(5))
      const lease = { ttlMillis: Number(value.subarray(6).toString()), keyCount: 0 }
      return { table: "leases", key, value: LeaseRecord.encodeLease(groupId, key, lease) }
    }
    if (choice === 3) {
      const index = 1 as LogIndex
      const progress = RewriteRecord.encode(groupId, {
        ...{ keyId: 1 as KeyId, begunIndex: index, endedIndex: 0 as LogIndex, clearUntil: index },
        seenCount: 0,
        next: { table: "kv", from: name }
      })
      return { table: "sidecar", key: RewriteRecord.key, value: progress }
    }
    if (choice < 8) return { table: choice < 6 ? "leases" : "history", key: name, value }
    if (choice === 8) return { table: "kv", key: name, value }
    const createRevision = [1, 2, 2 ** 48 - 1][below(3)] as Revision
    const lease = choice < 11 ? ("1e".repeat(16) as LeaseId) : undefined
    const header = { isSealed: false, revision: createRevision, createRevision, lease }
    return { table: "kv", key: name, value: Value.encode({ ...header, bytes: value }) }
  }

  /** Compares a few random reads. */
  private agrees(reader: StateReader, { tables }: Expected): boolean {
    const { below } = this.numbers
    const drawKey = () => nameOf(below(nameCount))
    const table = modelTables[below(2) * below(modelTables.length)]!
    const rows = tables.get(table)!
    const some = <A>(value: A) => (below(2) === 0 ? undefined : value)
    const range = {
      ...{ from: some(drawKey()), until: some(drawKey()) },
      ...{ limit: some(below(20)), bytesMax: some(1 + below(600)) }
    }
    const down = { ...range, reverse: true }
    const all = rows.range({})
    const keys = [drawKey(), drawKey(), all[below(all.length)]?.key ?? drawKey()]
    return (
      areSame(reader.range(table, range), rows.range(range)) &&
      (table !== "kv" || areSame(reader.range(table, down), rows.range(down))) &&
      keys.every((key) => isSame(reader.get(table, key), rows.get(keyText(key)))) &&
      keys.every((key) => this.knowsOrigin(reader, key, tables.get("kv")!.get(keyText(key))))
    )
  }

  private knowsOrigin(reader: StateReader, key: Uint8Array, stored: Buffer | undefined): boolean {
    const answer = reader.createRevisionOf?.(key)
    if (answer === undefined) return true
    this.reached.add(answer === "absent" ? "origin absent" : "origin known")
    if (stored === undefined) return answer === "absent"
    const header = Result.getOrUndefined(Value.decode(stored))
    return header?.lease === undefined && answer === header?.createRevision
  }
}
