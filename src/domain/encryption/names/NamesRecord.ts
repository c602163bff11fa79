/**
 * The `names` record, which is stored in the `meta` table. A state file is sealed if and only if it has this
 * record (SPEC §8).
 *
 * Body: `version 0x01 ‖ salt(16) ‖ plaintextUntil(8) ‖ envelope`, in a checksummed {@link Record}. Numbers in
 * parentheses are sizes in bytes. `NameKeys` defines the content of the envelope.
 * Proof: `NamesRecord.test.ts`.
 */
import type * as Result from "effect/Result"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import type { GroupId, LogIndex } from "../../Ids.ts"

export const key: Uint8Array = Buffer.from("names")
export const saltBytes = 16

const version = 0x01

/** The fields that never change during the life of a file. */
export interface Head {
  /** Random bytes from which the file's encryption keys are derived, so that no two files share a key. */
  readonly salt: Uint8Array
  /**
   * The last log index that was applied before the file was sealed. A free page might still hold plaintext
   * from that time, such as a client's key prefix.
   *
   * The value 0 means that there is no such risk: when the file was sealed, at most the entries that created
   * the cluster had been applied.
   */
  readonly plaintextUntil: LogIndex
}

export interface NamesRecord extends Head {
  /**
   * The name keys that the file used before a rotation, encrypted with the active name key. The envelope also
   * serves as a check: with a wrong active key, decryption fails.
   */
  readonly envelope: Uint8Array
}

export const identityOf = (groupId: GroupId): Record.Identity => ({ label: "names", groupId })

/**
 * Encodes the fixed fields. These bytes are also part of the AAD of `envelope`, so altering them makes
 * decryption fail.
 */
export const encodeHead = ({ plaintextUntil, salt }: Head): Buffer =>
  ByteWriter.allocate(1 + saltBytes + 8)
    .u8(version)
    .bytes(salt)
    .u64(plaintextUntil)
    .done()

export const encode = (groupId: GroupId, record: NamesRecord): Buffer =>
  Record.encode(identityOf(groupId), Buffer.concat([encodeHead(record), record.envelope]))

export const decode = (
  groupId: GroupId,
  record: Uint8Array
): Result.Result<NamesRecord, RecordCorrupted> =>
  Record.decodeAs(identityOf(groupId), record, (reader) => {
    reader.version(version)
    const salt = reader.bytes(saltBytes)
    const plaintextUntil = reader.u64() as LogIndex
    return { salt, plaintextUntil, envelope: reader.rest() }
  })
