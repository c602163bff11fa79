/**
 * I9 of SPEC §19: under one key, a nonce encrypts only one thing, across all nodes, openings, disks and
 * copies. One table records every use: log entries, the wrapped DEKs and sealed values inside them, stored
 * values, recorded results, and the nodes and private records of sealed state files.
 *
 * Each replica seals values and results itself, so a nonce may repeat for the same bytes at the same
 * position. Checked on every log write and every state commit.
 */
import * as Result from "effect/Result"
import type * as Command from "../../../src/domain/encryption/Command.ts"
import * as Envelope from "../../../src/domain/encryption/Envelope.ts"
import * as SlottedDek from "../../../src/domain/encryption/SlottedDek.ts"
import type * as Payload from "../../../src/domain/replication/log/Payload.ts"
import type { Changes } from "../../../src/domain/storage/Changes.ts"
import * as KvCommand from "../../../src/domain/store/kv/Command.ts"
import * as Value from "../../../src/domain/store/kv/Value.ts"
import * as SessionRecord from "../../../src/domain/store/session/SessionRecord.ts"
import * as HistoryRecord from "../../../src/domain/store/watch/HistoryRecord.ts"
import type { Findings } from "../Findings.ts"
import { groupId } from "../SimulatedDisk.ts"

/** Each use has its own keys. The keys for results and names derive from a storage DEK. DEKs use the KEK. */
export type Use = "raft" | "value" | "result" | "names" | "dek"

/** The length of the revision that precedes the key in a history row. */
const revisionBytes = 8

/** No client writes a value that looks like an envelope. */
const isEnvelope = (value: Uint8Array): boolean =>
  value.length >= Envelope.overheadBytes && value[0] === 0x01 && value[1] === 0x00

export class NoncesOnce {
  private readonly used = new Map<string, string>()
  private readonly findings: Findings

  constructor(findings: Findings) {
    this.findings = findings
  }

  get count(): number {
    return this.used.size
  }

  /** Records an envelope. `place` describes the position that the envelope is bound to. */
  sealed(use: Use, envelope: Uint8Array, place: () => string): void {
    const bytes = Buffer.from(envelope.buffer, envelope.byteOffset, envelope.length)
    this.note(use, { keyAndNonce: bytes.subarray(2, 18), sealed: bytes.subarray(18), place })
  }

  /** Records an envelope of the sealed state file with this salt. The tag stands for the large content. */
  sealedInFile(salt: Uint8Array, envelope: Uint8Array, place: string): void {
    const keyAndNonce = Buffer.concat([salt, envelope.subarray(2, 18)])
    const sealed = Buffer.from(envelope.subarray(-Envelope.tagBytes))
    this.note("names", { keyAndNonce, sealed, place: () => place })
  }

  /** Called before a state commits these changes. */
  committed(changes: Changes): void {
    changes.forEach((table, key, { value }) => {
      if (value === undefined) return
      if (table === "kv") this.value(key, value)
      else if (table === "history") this.change(key, value)
      else if (table === "sessions" && SessionRecord.isResult(Buffer.from(key, "latin1")))
        this.result(key, value)
    })
  }

  /** Records the nonces inside a payload that is sent to a log, sealed or not, even if it never commits. */
  proposed(payload: Payload.Payload): void {
    switch (payload._tag) {
      case "Bootstrap":
        return this.recordKeys([payload.storage, payload.raft])
      case "Rotate":
        return this.recordKeys([payload])
      case "Rewrap":
        return this.recordKeys(payload.keys)
      case "Requests":
        for (const { content } of payload.requests) this.recordRequest(content)
    }
  }

  private recordKeys(keys: ReadonlyArray<Command.KeyDelivery>): void {
    const place = (keyId: number) => () => `DEK ${keyId}`
    for (const { keyId, wrapped } of keys) {
      // Each slot has its own key, derived from the two key pairs.
      const slotted = Result.getOrUndefined(SlottedDek.decode(wrapped))
      const parts = slotted?.wrapped.map((bytes, at) => ({
        bytes,
        key: Buffer.from(`${slotted.publicKey}${slotted.slots[at]!.publicKey}`, "hex")
      })) ?? [{ bytes: Buffer.from(wrapped), key: Buffer.alloc(0) }]
      for (const { bytes, key } of parts) {
        const keyAndNonce = Buffer.concat([key, bytes.subarray(1, 13)])
        this.note("dek", { keyAndNonce, sealed: bytes.subarray(13), place: place(keyId) })
      }
    }
  }

  /**
   * Records a value that is proposed already sealed, which only a planted bug does. Its nonce holds the
   * revision.
   */
  private recordRequest(content: Uint8Array): void {
    const command = Result.getOrThrow(KvCommand.decode(content))
    if (command._tag !== "Put" || !isEnvelope(command.value)) return
    const key = Buffer.from(command.key).toString("latin1")
    const revision = Buffer.from(command.value).readUIntBE(8, 6)
    this.sealed("value", command.value, () => `${key} of revision ${revision}`)
  }

  private note(
    use: Use,
    {
      keyAndNonce,
      place,
      sealed
    }: { readonly keyAndNonce: Buffer; readonly sealed: Buffer; readonly place: () => string }
  ): void {
    const name = `${use} ${keyAndNonce.toString("latin1")}`
    const what = `${place()} ${sealed.toString("latin1")}`
    const before = this.used.get(name)
    if (before === undefined) this.used.set(name, what)
    else if (before !== what) {
      const nonce = keyAndNonce.toString("hex")
      this.findings.violated("I9", `${use}: key and nonce ${nonce} used again, for ${place()}`)
    }
  }

  private value(key: string, stored: Uint8Array): void {
    const { bytes, isSealed, revision } = Result.getOrThrow(Value.decode(stored))
    if (isSealed) this.sealed("value", bytes, () => `${key} of revision ${revision}`)
  }

  /** A history row holds the same bytes as the stored value, bound to the same position. */
  private change(key: string, stored: Uint8Array): void {
    if (!HistoryRecord.isRemoval(stored)) this.value(key.slice(revisionBytes), stored)
  }

  private result(text: string, value: Uint8Array): void {
    const key = Buffer.from(text, "latin1")
    const decoded = SessionRecord.decodeResult(groupId, { key, value: Buffer.from(value) })
    const { bytes, index, isSealed, position } = Result.getOrThrow(decoded)
    if (!isSealed) return
    this.sealed("result", bytes, () => `${key.toString("hex")} at ${index}, ${position}`)
  }
}
