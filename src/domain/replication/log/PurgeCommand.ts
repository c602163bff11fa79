/**
 * The commands of a purge (SPEC §7, §27). Proof: `PurgeFormats.test.ts`.
 *
 * Shapes, with sizes in bytes:
 * - `0x0d 0x01 ‖ graceMillis(4)` begins a purge.
 * - `0x0d 0x02 ‖ begunIndex(8) ‖ count(1)`, then `sessionId(16) ‖ sequence(8)` each, drops results.
 * - `0x0d 0x03 ‖ begunIndex(8)` drops a part of the history.
 * - `0x0d 0x04 ‖ begunIndex(8)` records that every member has passed the closing check.
 */

import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as CommandBody from "../../base/bytes/CommandBody.ts"
import type { LogIndex } from "../../Ids.ts"
import type { SessionId, SessionSequence } from "./Request.ts"

/** `begunIndex` identifies the purge, so a late step cannot advance a newer purge. */
export type PurgeCommand =
  | { readonly _tag: "BeginPurge"; readonly graceMillis: number }
  | {
      readonly _tag: "PurgeResults"
      readonly begunIndex: LogIndex
      /** Each session drops its results up to and including this write. */
      readonly writes: ReadonlyArray<SessionSequence>
    }
  | { readonly _tag: "PurgeHistory"; readonly begunIndex: LogIndex }
  | { readonly _tag: "FinishPurge"; readonly begunIndex: LogIndex }

/** Twice the time for which a client retries a write by default. */
export const graceMillisDefault = 60_000
export const graceMillisMax = 3_600_000
/** The sessions of one entry. Applying the entry reads all their results. */
export const writesMax = 16

export const opcode = 0x0d
const subTags = { BeginPurge: 1, PurgeResults: 2, PurgeHistory: 3, FinishPurge: 4 } as const
const writeBytes = 24

export function encode(command: PurgeCommand): Buffer {
  const begin = (bytes: number): ByteWriter =>
    ByteWriter.allocate(2 + bytes)
      .u8(opcode)
      .u8(subTags[command._tag])
  if (command._tag === "BeginPurge") return begin(4).u32(command.graceMillis).done()
  if (command._tag !== "PurgeResults") return begin(8).u64(command.begunIndex).done()
  const { begunIndex, writes } = command
  const writer = begin(9 + writeBytes * writes.length)
    .u64(begunIndex)
    .u8(writes.length)
  for (const { sequence, sessionId } of writes) writer.hex128(sessionId).u64(sequence)
  return writer.done()
}

export const decode = (body: Uint8Array): CommandBody.Decoded<PurgeCommand> =>
  CommandBody.decode({ name: "purge command", opcode, subTags }, body, (reader, subTag) => {
    switch (subTag) {
      case subTags.BeginPurge:
        return { _tag: "BeginPurge", graceMillis: reader.within("u32", 0, graceMillisMax) }
      case subTags.PurgeResults: {
        const begunIndex = reader.u64() as LogIndex
        const writes = Array.from({ length: reader.within("u8", 1, writesMax) }, () => ({
          sessionId: reader.hex128() as SessionId,
          sequence: reader.u64()
        }))
        return { _tag: "PurgeResults", begunIndex, writes }
      }
      case subTags.PurgeHistory:
        return { _tag: "PurgeHistory", begunIndex: reader.u64() as LogIndex }
      default:
        return { _tag: "FinishPurge", begunIndex: reader.u64() as LogIndex }
    }
  })
