/**
 * The command that deletes expired keys in one revision (SPEC §28). It needs level 12.
 *
 * The payload is `0x0f ‖ 0x01 ‖ count(2)`, then `expiresAt(8) ‖ keyLength(2) ‖ key` for each key.
 * Proof: `DeadlineIndex.test.ts`.
 */

import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as CommandBody from "../../base/bytes/CommandBody.ts"
import * as Limits from "../../Limits.ts"
import type { Deadline } from "./DeadlineIndex.ts"

/** Deletes each key that still has the listed deadline. */
export interface Expire {
  readonly _tag: "Expire"
  readonly deadlines: ReadonlyArray<Deadline>
}

export const opcode = 0x0f
const subTag = 0x01
const overheadBytes = 10

export function encode({ deadlines }: Expire): Buffer {
  const size = deadlines.reduce((bytes, { key }) => bytes + overheadBytes + key.length, 4)
  const writer = ByteWriter.allocate(size).u8(opcode).u8(subTag).u16(deadlines.length)
  for (const { expiresAt, key } of deadlines) writer.u64(expiresAt).u16(key.length).bytes(key)
  return writer.done()
}

export function decode(body: Uint8Array): CommandBody.Decoded<Expire> {
  const format = { name: "command that expires keys", opcode, subTags: { subTag } }
  return CommandBody.decode(format, body, (reader) => {
    const deadlines = Array.from({ length: reader.count("u16", overheadBytes + 1) }, () => ({
      expiresAt: reader.within("u64", 0, Limits.deadlineMax),
      key: reader.block("u16", 1, Limits.keyBytesMax)
    }))
    return { _tag: "Expire", deadlines }
  })
}
