/**
 * The number of items sealed under each active DEK, stored in the table `sidecar` (SPEC §6, §8).
 *
 * Counting starts when the cluster reaches `Level.rewrite`. Every replica has the same count. The count
 * lets the cluster rotate a key before a nonce collision becomes likely. Proof:
 * `test/domain/replication/apply/RewriteSteps.test.ts`.
 *
 * Shape, with sizes in bytes: `version 0x01 ‖ storage(8) ‖ raft(8)`.
 */
import type * as Result from "effect/Result"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import type { KeyPurpose } from "../../encryption/DataKey.ts"
import type { GroupId } from "../../Ids.ts"

export type Seals = { readonly [Purpose in KeyPurpose]: number }

const version = 0x01

/** The key of this record in the table `sidecar`. */
export const key: Uint8Array = Buffer.from([2])

const identityOf = (groupId: GroupId): Record.Identity => ({ label: "sidecar/seals", groupId })

export const encode = (groupId: GroupId, { raft, storage }: Seals): Buffer =>
  Record.encode(
    identityOf(groupId),
    ByteWriter.allocate(17).u8(version).u64(storage).u64(raft).done()
  )

export const decode = (
  groupId: GroupId,
  record: Uint8Array
): Result.Result<Seals, RecordCorrupted> =>
  Record.decodeAs(identityOf(groupId), record, (reader) => {
    reader.version(version)
    const storage = reader.u64()
    return { storage, raft: reader.u64() }
  })
