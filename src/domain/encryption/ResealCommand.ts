/**
 * The commands that seal anew what the state still has in clear, or under an old storage DEK (SPEC §18).
 *
 * A step says how far it goes, and not what it finds: each replica goes on where the one before has ended.
 * Proof: `Payload.test.ts`.
 *
 * Shape, of a payload: `0x09 ‖ 0x01 ‖ keyId(4)` begins; `0x09 ‖ 0x02 ‖ keyId(4) ‖ rowsMax(4) ‖ bytesMax(4)`
 * goes on.
 */
import * as Result from "effect/Result"
import { ByteReader } from "../bytes/ByteReader.ts"
import { ByteWriter } from "../bytes/ByteWriter.ts"
import type { Malformed } from "../bytes/Errors.ts"
import { UnknownOpcode } from "../bytes/Errors.ts"
import type { KeyId } from "../Ids.ts"

/** Everything is to be under this storage DEK. */
export interface BeginReseal {
  readonly _tag: "BeginReseal"
  readonly keyId: KeyId
}

/** Goes through so many rows at most, and no further than the one that reaches so many bytes. */
export interface Reseal {
  readonly _tag: "Reseal"
  readonly keyId: KeyId
  readonly rowsMax: number
  readonly bytesMax: number
}

export type ResealCommand = BeginReseal | Reseal

/** What applying one did. All but `Applied` changed nothing. */
export type ResealOutcome =
  | {
      readonly _tag: "Applied"
      /** Rows that were not under that DEK yet. A replica with a damaged row counts fewer. */
      readonly sealedCount: number
    }
  | {
      readonly _tag: /** It was begun for that DEK before. */
        | "AlreadySo"
        /** That DEK is not the active one (any more), or there is nothing left to do. */
        | "Stale"
        /** Members of the cluster may not know what this is. */
        | "LevelTooLow"
    }

export const opcode = 0x09
const subTags = { begin: 1, step: 2 } as const

export const encode = (command: ResealCommand): Buffer =>
  command._tag === "BeginReseal"
    ? ByteWriter.allocate(6).u8(opcode).u8(subTags.begin).u32(command.keyId).done()
    : ByteWriter.allocate(14)
        .u8(opcode)
        .u8(subTags.step)
        .u32(command.keyId)
        .u32(command.rowsMax)
        .u32(command.bytesMax)
        .done()

export function decode(body: Uint8Array): Result.Result<ResealCommand, Malformed | UnknownOpcode> {
  const reader = new ByteReader("reseal command", body)
  reader.choice(opcode, opcode, "unknownTag")
  const subTag = reader.u8()
  if (body.length > 1 && subTag !== subTags.begin && subTag !== subTags.step) {
    return Result.fail(new UnknownOpcode({ opcode, subTag }))
  }
  const keyId = reader.within("u32", 1, 0xffffffff) as KeyId
  if (subTag === subTags.begin) return reader.end({ _tag: "BeginReseal", keyId })
  const rowsMax = reader.within("u32", 1, 0xffffffff)
  return reader.end({
    _tag: "Reseal",
    keyId,
    rowsMax,
    bytesMax: reader.within("u32", 1, 0xffffffff)
  })
}
