/**
 * The command that enables, resizes or disables the history for watchers (SPEC §22).
 *
 * Proof: `Payload.test.ts`.
 *
 * The payload is `0x0a ‖ 0x01 ‖ bytesMax`, where `bytesMax` takes 8 bytes.
 */

import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as CommandBody from "../../base/bytes/CommandBody.ts"
import * as Limits from "../../Limits.ts"

export interface KeepHistory {
  readonly _tag: "KeepHistory"
  /** The size limit of the history. 0 disables it. */
  readonly bytesMax: number
}

export const opcode = 0x0a
const subTag = 0x01

export const encode = ({ bytesMax }: Omit<KeepHistory, "_tag">): Buffer =>
  ByteWriter.allocate(10).u8(opcode).u8(subTag).u64(bytesMax).done()

export const decode = (body: Uint8Array): CommandBody.Decoded<KeepHistory> =>
  CommandBody.decode({ name: "history command", opcode, subTags: { subTag } }, body, (reader) => {
    const bytesMax = reader.within("u64", 0, Limits.historyBytesMax)
    return { _tag: "KeepHistory", bytesMax }
  })
