/**
 * The encryption keys of one sealed state file (SPEC §5, §8). These *name keys* encrypt the name tree, which
 * maps the names of users' keys to row ids. Name keys also encrypt *private records*: the records outside the
 * tree that can contain the name of a user's key.
 *
 * Each name key is derived from a storage data key and the file's salt. When the data key is rotated, the
 * file gets a new active name key. The file then *carries* its earlier name keys: it stores them, sealed
 * under the active name key, until no tree node needs them. So the active data key alone opens the whole
 * file, and an old data key can be retired before all tree nodes are resealed.
 *
 * In the shapes below, numbers in parentheses are sizes in bytes. In an AAD, `…` stands for the fields that
 * `Envelope.beginAad` writes after the label.
 * - A tree node: `names(2) ‖ envelope`, where `names` is the number of names in a leaf, or 0 for a branch.
 *   Its AAD is `"T" ‖ … ‖ nodeId(6) ‖ names(2)`.
 * - A private record: `0x80 ‖ envelope`, with the AAD `"P" ‖ … ‖ table(1) ‖ key`. `table` is 1 for `members`
 *   and 2 for `sidecar`.
 * - The carried keys: `keyId(4) ‖ clusterId(16) ‖ key(32)` for each key, all in one envelope. Its AAD is
 *   `"K" ‖ … ‖ head`, where `head` holds the fixed fields of the file's `names` record.
 *
 * Proof: `NameKeys.test.ts`.
 */
import * as Result from "effect/Result"
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import type { ClusterId, GroupId, KeyId } from "../../Ids.ts"
import type { Table } from "../../storage/StateTransaction.ts"
import { DataKey, keyBytes } from "../DataKey.ts"
import * as Envelope from "../Envelope.ts"
import * as NameNode from "./NameNode.ts"
import * as NamesRecord from "./NamesRecord.ts"

const use = "sealog/names"
const countBytes = 2
const privateMark = 0x80
const carriedBytes = 4 + 16 + keyBytes

/**
 * Reads the plaintext header of a sealed tree node: the number of names in the node, and the id of the key
 * that encrypts the node. `keyId` is 0 if the row is too short.
 */
export const headerOf = (row: Uint8Array): { readonly names: number; readonly keyId: KeyId } => ({
  names: ((row[0] ?? 0) << 8) | (row[1] ?? 0),
  keyId: Envelope.keyIdOf(row.subarray(countBytes))
})

/** Whether a private record is sealed. A plaintext record starts with its version, which is never 0x80. */
export const isSealedRecord = (row: Uint8Array): boolean => row[0] === privateMark

/** Seals and opens the tree nodes and private records of one state file. Immutable. */
export class NameKeys {
  readonly groupId: GroupId
  readonly head: NamesRecord.Head
  /** The key that seals all new writes. */
  readonly active: DataKey
  /** The keys from before a rotation. Some tree nodes might still be sealed under them. */
  readonly carried: ReadonlyArray<DataKey>

  constructor(fields: Pick<NameKeys, "groupId" | "head" | "active" | "carried">) {
    this.groupId = fields.groupId
    this.head = fields.head
    this.active = fields.active
    this.carried = fields.carried
  }

  /** Returns a copy whose active key is derived from `dataKey`. The old active key becomes a carried key. */
  rotated(dataKey: DataKey): NameKeys {
    const active = dataKey.salted(this.head.salt, use)
    const carried = [...this.carried, this.active].filter(({ id }) => id !== active.id)
    return new NameKeys({ ...this, active, carried })
  }

  withoutCarried(): NameKeys {
    return new NameKeys({ ...this, carried: [] })
  }

  /** Encodes the file's `names` record, which holds the earlier keys sealed under the active key. */
  record(): Buffer {
    const plaintext = Buffer.alloc(carriedBytes * this.carried.length)
    for (const [at, key] of this.carried.entries()) {
      const material = key.material.export()
      plaintext.writeUInt32BE(key.id, carriedBytes * at)
      plaintext.set(key.clusterIdBytes, carriedBytes * at + 4)
      plaintext.set(material, carriedBytes * at + 20)
      material.fill(0)
    }
    const envelope = this.seal(0, plaintext, "K", NamesRecord.encodeHead(this.head))
    plaintext.fill(0)
    return NamesRecord.encode(this.groupId, { ...this.head, envelope })
  }

  sealNode(id: number, node: Buffer): Buffer {
    const names = NameNode.levelOf(node) === 0 ? NameNode.countOf(node) : 0
    const row = this.seal(countBytes, node, "T", nodePlaceOf(id, names))
    row.writeUInt16BE(names)
    return row
  }

  /** Decrypts a tree node. Throws `RecordCorrupted`. */
  openNode(id: number, row: Uint8Array): Buffer {
    const place = nodePlaceOf(id, headerOf(row).names)
    return this.open(row.subarray(countBytes), "T", place) ?? this.refuse(`names/${id}`)
  }

  sealRecord(table: Table, key: Uint8Array, record: Uint8Array): Buffer {
    const row = this.seal(1, record, "P", recordPlaceOf(table, key))
    row[0] = privateMark
    return row
  }

  /** Decrypts a private record. Throws `RecordCorrupted` if the record is damaged or is not sealed. */
  openRecord(table: Table, key: Uint8Array, row: Uint8Array): Buffer {
    const record = isSealedRecord(row)
      ? this.open(row.subarray(1), "P", recordPlaceOf(table, key))
      : undefined
    return record ?? this.refuse(`${table}/${Buffer.from(key).toString("hex")}`)
  }

  /**
   * Decrypts the earlier name keys in `record`, and returns a copy of this object that carries them. Throws
   * `RecordCorrupted`.
   */
  withCarriedOf(record: NamesRecord.NamesRecord): NameKeys {
    const plaintext =
      this.open(record.envelope, "K", NamesRecord.encodeHead(record)) ?? this.refuse("names")
    const carried: Array<DataKey> = []
    for (let at = 0; at < plaintext.length; at += carriedBytes) {
      const id = plaintext.readUInt32BE(at) as KeyId
      const clusterId = plaintext.toString("hex", at + 4, at + 20) as ClusterId
      const bytes = Uint8Array.from(plaintext.subarray(at + 20, at + carriedBytes))
      carried.push(new DataKey({ id, clusterId, purpose: "storage" }, bytes))
    }
    plaintext.fill(0)
    return new NameKeys({ ...this, carried })
  }

  /**
   * Encrypts `plaintext`. The envelope starts at offset `from`. The caller must fill the uninitialised bytes
   * before that offset.
   */
  private seal(from: number, plaintext: Uint8Array, label: Label, place: Uint8Array): Buffer {
    const { active: key } = this
    const row = Buffer.allocUnsafe(from + plaintext.length + Envelope.overheadBytes)
    Envelope.sealInto(row, from, { key, aad: this.aadOf(key, label, place) }, plaintext)
    return row
  }

  private open(envelope: Uint8Array, label: Label, place: Uint8Array): Buffer | undefined {
    const { active, carried } = this
    const keys = (keyId: KeyId) =>
      keyId === active.id ? active : carried.find(({ id }) => id === keyId)
    const aadOf = (key: DataKey) => this.aadOf(key, label, place)
    return Result.getOrUndefined(Envelope.open({ purpose: "storage", keys, aadOf }, envelope))
  }

  private aadOf(key: DataKey, label: Label, place: Uint8Array): Buffer {
    return Envelope.beginAad(label, { key, groupId: this.groupId }, place.length)
      .bytes(place)
      .done()
  }

  private refuse(record: string): never {
    throw new RecordCorrupted({ record, groupId: this.groupId, reason: "checksumMismatch" })
  }
}

type Label = "T" | "P" | "K"

/** Derives the active name key of a file from a storage data key. */
export const make = (groupId: GroupId, head: NamesRecord.Head, dataKey: DataKey): NameKeys =>
  new NameKeys({ groupId, head, active: dataKey.salted(head.salt, use), carried: [] })

function nodePlaceOf(id: number, names: number): Buffer {
  const place = Buffer.allocUnsafe(NameNode.idBytes + countBytes)
  place.writeUIntBE(id, 0, NameNode.idBytes)
  place.writeUInt16BE(names, NameNode.idBytes)
  return place
}

const recordPlaceOf = (table: Table, key: Uint8Array): Buffer =>
  Buffer.concat([Buffer.of(table === "members" ? 1 : 2), key])
