/**
 * A copy of the member records beside the log, so that a member without a state can dial its peers (SPEC
 * §26). It never counts for a quorum.
 *
 * Shape: `version 0x01 ‖ index(8) ‖ rewrappedIndex(8) ‖ count(2)`, then `version(1) ‖ member` for each.
 * Proof: `test/layers/replication/engine/StateRebuild.test.ts`.
 */

import type { Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteReader } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { LogIndex } from "../../Ids.ts"
import * as Member from "../../membership/members/Member.ts"
import type { ReplicatedState } from "../apply/ReplicatedState.ts"

export interface PeersNote {
  /** The applied index at which the copy was made. */
  readonly index: LogIndex
  /** The index of the last change of the KEKs. */
  readonly rewrappedIndex: LogIndex
  /** All members, including this node. */
  readonly members: ReadonlyArray<Member.Member>
}

export const of = (
  index: LogIndex,
  { members, sidecar }: Pick<ReplicatedState, "members" | "sidecar">
): PeersNote => ({
  index,
  rewrappedIndex: sidecar.rewrappedIndex,
  members: [...members.byId.values()]
})

export function encode({ index, members, rewrappedIndex }: PeersNote): Buffer {
  const head = ByteWriter.allocate(19).u8(1).u64(index).u64(rewrappedIndex).u16(members.length)
  return Buffer.concat([head.done(), ...members.map(encodeMember)])
}

function encodeMember(member: Member.Member): Buffer {
  const writer = ByteWriter.allocate(1 + Member.bytesOf(member)).u8(Member.versionOf(member))
  return Member.write(writer, member).done()
}

export function decode(body: Uint8Array): Decoded<PeersNote> {
  const reader = new ByteReader("peers note", body)
  reader.version(1)
  const index = reader.u64() as LogIndex
  const rewrappedIndex = reader.u64() as LogIndex
  const members = Array.from({ length: reader.count("u16", 1) }, () =>
    Member.readVersion(reader, reader.versionUpTo(3))
  )
  return reader.end({ index, rewrappedIndex, members })
}
