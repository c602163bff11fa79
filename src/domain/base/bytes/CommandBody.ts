/**
 * The body of a log entry that holds a command: `opcode(1) ‖ subTag(1) ‖ fields`. An unknown sub-tag comes
 * from a later release, so it is not reported as damage.
 * Proof: `test/domain/replication/log/Payload.test.ts`.
 */
import * as Result from "effect/Result"
import { ByteReader } from "./ByteReader.ts"
import { type Malformed, UnknownOpcode } from "./Errors.ts"

export type Decoded<A> = Result.Result<A, Malformed | UnknownOpcode>

/** Checks the opcode and the sub-tag, and then calls `read` for the fields. `name` appears in errors. */
export function decode<A>(
  { name, opcode, subTags }: { name: string; opcode: number; subTags: Record<string, number> },
  body: Uint8Array,
  read: (reader: ByteReader, subTag: number) => A
): Decoded<A> {
  const reader = new ByteReader(name, body)
  reader.choice(opcode, opcode, "unknownTag")
  const subTag = reader.u8()
  return body.length > 1 && !Object.values(subTags).includes(subTag)
    ? Result.fail(new UnknownOpcode({ opcode, subTag }))
    : reader.end(read(reader, subTag))
}
