/**
 * The invariant `names` (SPEC §8), for current and staged states alike.
 *
 * Checked on every write: a state is sealed if it must be, no physical row shows a name, and the tree counts
 * as many names as there are rows. Every envelope goes into the nonce table (I9).
 *
 * Checked after a crash, an install, a copy, a change of the file's keys, and at the end: the physical rows
 * open with the active key alone, and then equal the logical tables.
 *
 * The checker only reads, so it changes no run. Proof: `SealedNames.test.ts`, `PlantedNameBugs.ts`.
 */
import * as Result from "effect/Result"
import type { DataKey } from "../../../src/domain/encryption/DataKey.ts"
import { headerOf, isSealedRecord } from "../../../src/domain/encryption/names/NameKeys.ts"
import { idBytes } from "../../../src/domain/encryption/names/NameNode.ts"
import * as NamesRecord from "../../../src/domain/encryption/names/NamesRecord.ts"
import * as StoredRows from "../../../src/domain/encryption/names/StoredRows.ts"
import * as SidecarRecord from "../../../src/domain/encryption/SidecarRecord.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as MembersRecord from "../../../src/domain/membership/members/MembersRecord.ts"
import { type Changes, keyText } from "../../../src/domain/storage/Changes.ts"
import type { MemoryState } from "../../../src/layers/storage/MemoryDisk.ts"
import type { SealedTables, Tables } from "../../../src/layers/storage/MemoryTables.ts"
import { readerOf } from "../../../src/layers/storage/StateFileMemory.ts"
import * as WholeSealedFile from "../../support/WholeSealedFile.ts"
import type { Findings } from "../Findings.ts"
import { type Cluster, unwrapped } from "../PrefixEncryption.ts"
import { appliedIn, type FileWatch, groupId, type Occasion, type Write } from "../SimulatedDisk.ts"
import { NameWindows } from "./NameWindows.ts"
import type { NoncesOnce } from "./NoncesOnce.ts"

/** The situations that show that the checks have run. */
export type Situation =
  | "sealedFile"
  | "sealedSnapshot"
  | "sealedRotation"
  | "sealedSweep"
  | "sealedCrash"

const headText = "\0"
const recordText = keyText(NamesRecord.key)

/** A plaintext file with checksums uses these tables too, but has only its version in `meta`. */
const isSealedIn = ({ meta, names }: SealedTables): boolean => meta.size > 1 || names.size > 0

const recordIn = ({ meta }: SealedTables): NamesRecord.NamesRecord | undefined => {
  const record = meta.get(recordText)
  return record && Result.getOrThrow(NamesRecord.decode(groupId, record))
}

export class SealedNames implements FileWatch {
  readonly reached = new Set<Situation>()
  private readonly findings: Findings
  private readonly nonces: NoncesOnce
  private readonly cluster: Cluster
  private readonly windows = new NameWindows()
  /** The unwrapped keys, by their wrapped bytes. Copies of a cluster may give one id to different keys. */
  private readonly keys = new Map<string, DataKey>()

  constructor(findings: Findings, nonces: NoncesOnce, cluster: Cluster) {
    this.findings = findings
    this.nonces = nonces
    this.cluster = cluster
  }

  willWrite(write: Write): void {
    const { changes, name, state } = write
    if (changes.has("kv")) {
      changes.forEach((table, key) => {
        if (table === "kv") this.windows.add(key)
      })
    }
    const rows = state.sealedRows.get(changes)
    const wasSealed = isSealedIn(state.sealedTables)
    const hasRecord = rows?.some(
      ({ key, table }) => table === "meta" && keyText(key) === recordText
    )
    const isSealed = hasRecord !== undefined && (wasSealed || hasRecord)
    if (wasSealed && hasRecord) {
      this.reached.add("sealedRotation")
    }
    if (isSealed === wasSealed && !hasHead(changes)) return
    const sealing = sealingOf(write)
    if (sealing === "required" && !isSealed) this.violated(name, "is written in plaintext")
    if (sealing === "forbidden" && isSealed) this.violated(name, "is sealed too early")
  }

  written({ changes, name, state }: Write): void {
    const rows = state.sealedRows.get(changes)
    if (rows === undefined || !isSealedIn(state.sealedTables)) return
    this.reached.add("sealedFile")
    const { sealedTables, tables } = state
    const record = recordIn(sealedTables)
    if (record === undefined) return this.violated(name, "is sealed without the record `names`")
    for (const row of rows) this.checkRow(name, record, row)
    this.checkCounts(name, tables, sealedTables)
    if (rows.some(({ table }) => table === "meta")) {
      this.checkWhole(`${name}, after a change of keys,`, tables, sealedTables)
    }
  }

  inspect(name: string, state: MemoryState, occasion: Occasion): void {
    const { durableSealedTables, durableTables } = state
    if (!isSealedIn(durableSealedTables)) return
    if (occasion === "a crash") this.reached.add("sealedCrash")
    if (occasion === "an install") this.reached.add("sealedSnapshot")
    this.checkWhole(`${name}, after ${occasion},`, durableTables, durableSealedTables)
  }

  private checkRow(
    name: string,
    record: NamesRecord.NamesRecord,
    { key, table, value }: StoredRows.StoredChange
  ): void {
    if (value === undefined) return
    if (this.windows.isIn(key) || this.windows.isIn(value)) {
      this.violated(name, `shows a name in a row of ${table}`)
    }
    const sealed = (envelope: Uint8Array, place: string) =>
      this.nonces.sealedInFile(record.salt, envelope, place)
    if (table === "names") sealed(value.subarray(2), `the node ${Buffer.from(key).toString("hex")}`)
    else if (table === "meta") {
      if (keyText(key) === recordText) sealed(record.envelope, "the carried keys")
    } else if (StoredRows.isPrivate(table, key)) {
      if (isSealedRecord(value)) sealed(value.subarray(1), `a record of ${table}`)
      else this.violated(name, `has a private record of ${table} in plaintext`)
    } else if (StoredRows.prefixOf(table) !== 0 && key.length !== idBytes) {
      this.violated(name, `has a row of ${table} that is not under an id`)
    }
  }

  /** Needs no key, because each leaf states the number of its names in plaintext. */
  private checkCounts(name: string, tables: Tables, sealed: SealedTables): void {
    let nameCount = 0
    for (const { value } of sealed.names.range({})) nameCount += headerOf(value).names
    const countIn = (source: Tables) =>
      StoredRows.namedTables.reduce((count, table) => count + source[table].size, 0)
    if (nameCount === countIn(sealed) && nameCount === countIn(tables)) return
    const counts = `${nameCount} names and ${countIn(sealed)} rows for ${countIn(tables)} keys`
    this.violated(name, `has ${counts} after a commit`)
  }

  private checkWhole(name: string, tables: Tables, sealed: SealedTables): void {
    const stored = readerOf(
      () => sealed,
      () => sealed
    )
    const content = WholeSealedFile.read({ groupId, stored, activeKey: this.activeKeyIn(tables) })
    if (Result.isFailure(content)) return this.violated(name, `is damaged: ${content.failure}`)
    const { isSweeping, rows: rowsByTable } = content.success
    if (isSweeping) this.reached.add("sealedSweep")
    for (const [table, rows] of rowsByTable) {
      const isEqual =
        rows.length === tables[table].size &&
        rows.every(({ key, value }) => tables[table].get(keyText(key))?.equals(value) === true)
      if (!isEqual) this.violated(name, `opens to other rows of ${table} than it was given`)
    }
  }

  private activeKeyIn({ sidecar }: Tables): DataKey {
    const { active, keys } = Result.getOrThrow(
      SidecarRecord.decodeRecord(groupId, sidecar.get(headText)!)
    )
    const row = keys.find(({ id }) => id === active.storage)!
    const text = keyText(row.wrapped)
    const key = this.keys.get(text) ?? unwrapped(this.cluster.keks, row, row.wrapped)
    this.keys.set(text, key)
    return key
  }

  private violated(name: string, text: string): void {
    this.findings.violated("names", `the state of ${name} ${text}`)
  }
}

const hasHead = (changes: Changes): boolean =>
  changes.find("sidecar", headText) !== undefined || changes.find("members", headText) !== undefined

/** States the rule again, without `NameSealing`. Call it before the write. */
function sealingOf({ changes, isStaged, state }: Write): "required" | "allowed" | "forbidden" {
  const { sealedTables, tables } = state
  const [sidecarRow, membersRow] = (["sidecar", "members"] as const).map(
    (table) => changes.find(table, headText)?.value ?? tables[table].get(headText)
  )
  if (sidecarRow === undefined || membersRow === undefined) return "forbidden"
  const sidecar = Result.getOrThrow(SidecarRecord.decodeRecord(groupId, sidecarRow))
  const { level } = Result.getOrThrow(MembersRecord.decodeHead(groupId, membersRow))
  if (level < Level.sealedNames || sidecar.storageEnvelopeIndex === 0) return "forbidden"
  if (isStaged || isSealedIn(sealedTables)) return "required"
  // The name of a key that the file has held might remain in a free page, so only a copy can seal the file.
  if ((appliedIn(tables)?.revision ?? 0) > 0) return "forbidden"
  return sidecar.storageEnvelopeRevision === 0 ? "required" : "allowed"
}
