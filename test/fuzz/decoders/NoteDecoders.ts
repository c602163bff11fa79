/** The notes that a node keeps beside its log (SPEC §8). */
import * as Result from "effect/Result"
import type { Incarnation, LogIndex, MemberId, NodeName, Pin } from "../../../src/domain/Ids.ts"
import type { Member } from "../../../src/domain/membership/members/Member.ts"
import * as PeersNote from "../../../src/domain/replication/integrity/PeersNote.ts"
import * as Note from "../../../src/domain/replication/log/Note.ts"
import type { Decoder } from "../Decoder.ts"
import { codec, groupId, sealedAs } from "./Codec.ts"

const member: Member = {
  id: 1 as MemberId,
  nodeName: "n1" as NodeName,
  incarnation: "ab".repeat(16) as Incarnation,
  address: undefined
}
const members = [member, { ...member, pin: "cd".repeat(32) as Pin }]

export const decoders: ReadonlyArray<Decoder> = [
  codec({
    name: "note",
    modules: ["domain/replication/log/Note.ts"],
    seeds: [Buffer.from("a note")],
    seal: sealedAs(Note.damage),
    refusals: ["RecordCorrupted"],
    decode: (record) => Result.try(() => Note.decode(groupId, Note.damage, record)),
    encode: (body) => Note.encode(groupId, Note.damage, body)
  }),
  codec({
    name: "peers-note",
    modules: ["domain/replication/integrity/PeersNote.ts"],
    seeds: [PeersNote.encode({ index: 9 as LogIndex, rewrappedIndex: 3 as LogIndex, members })],
    refusals: ["Malformed"],
    decode: PeersNote.decode,
    encode: PeersNote.encode
  })
]
