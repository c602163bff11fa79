/**
 * The command that raises the store's revision without changing a key (SPEC §2). It needs level 12.
 *
 * The payload is `0x0e ‖ 0x01 ‖ atLeast`, where `atLeast` takes 8 bytes.
 * Proof: `test/layers/store/RaiseRevision.test.ts`.
 */

import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as CommandBody from "../../base/bytes/CommandBody.ts"
import type { Revision } from "../../Ids.ts"
import { RevisionOutOfRange } from "./Errors.ts"

export interface RaiseRevision {
  readonly _tag: "RaiseRevision"
  readonly atLeast: Revision
}

export const opcode = 0x0e
const subTag = 0x01

/** Half of all revisions are left for writes, because a node halts when the revisions are used up. */
export const revisionMax: number = 2 ** 47

export const refusalOf = (revision: number): RevisionOutOfRange | undefined =>
  Number.isInteger(revision) && revision >= 0 && revision <= revisionMax
    ? undefined
    : new RevisionOutOfRange({ revision, revisionMax })

export const encode = ({ atLeast }: RaiseRevision): Buffer =>
  ByteWriter.allocate(10).u8(opcode).u8(subTag).u64(atLeast).done()

export function decode(body: Uint8Array): CommandBody.Decoded<RaiseRevision> {
  const format = { name: "command that raises the revision", opcode, subTags: { subTag } }
  return CommandBody.decode(format, body, (reader) => {
    const atLeast = reader.within("u64", 0, revisionMax) as Revision
    return { _tag: "RaiseRevision", atLeast }
  })
}
