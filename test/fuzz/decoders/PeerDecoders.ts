/** The formats that arrive at the peer port (SPEC §3, §9, §16). */

import * as Result from "effect/Result"
import { ByteReader } from "../../../src/domain/base/bytes/ByteReader.ts"
import { ByteWriter } from "../../../src/domain/base/bytes/ByteWriter.ts"
import { DataKey } from "../../../src/domain/encryption/DataKey.ts"
import type {
  ClusterId,
  KeyId,
  LogIndex,
  MemberId,
  OpeningId,
  Pin,
  Term
} from "../../../src/domain/Ids.ts"
import * as AdmissionAnswer from "../../../src/domain/replication/peer/AdmissionAnswer.ts"
import { PeerRefused } from "../../../src/domain/replication/peer/Errors.ts"
import * as Frame from "../../../src/domain/replication/peer/Frame.ts"
import * as Handshake from "../../../src/domain/replication/peer/Handshake.ts"
import * as Introduction from "../../../src/domain/replication/peer/Introduction.ts"
import * as Invitation from "../../../src/domain/replication/peer/Invitation.ts"
import * as Join from "../../../src/domain/replication/peer/Join.ts"
import * as JoinSecret from "../../../src/domain/replication/peer/JoinSecret.ts"
import * as KeyProof from "../../../src/domain/replication/peer/KeyProof.ts"
import * as NodeKey from "../../../src/domain/replication/peer/NodeKey.ts"
import * as PeerKeysRecord from "../../../src/domain/replication/peer/PeerKeysRecord.ts"
import * as PeerMessages from "../../../src/domain/replication/peer/PeerMessages.ts"
import * as SealedNodeKey from "../../../src/domain/replication/peer/SealedNodeKey.ts"
import * as Signature from "../../../src/domain/replication/peer/Signature.ts"
import * as SignedMessage from "../../../src/domain/replication/peer/SignedMessage.ts"
import * as Membership from "../../../src/domain/replication/raft/Membership.ts"
import * as MembershipRecord from "../../../src/domain/replication/raft/MembershipRecord.ts"
import type { Message } from "../../../src/domain/replication/raft/Message.ts"
import { type Decoder, piecesOf, refused, type Verdict } from "../Decoder.ts"
import { codec, groupId } from "./Codec.ts"
import { incarnation, nodeName } from "./LogDecoders.ts"

const keyProofOf = (proof: Signature.Signature) =>
  Signature.write(ByteWriter.allocate(Signature.bytes), proof).done()

const member = (id: number) => id as MemberId
const ends = { from: member(2), to: member(1) }
const head = { ...ends, term: 7 as Term }
const at = (term: number, index: number) => ({ term: term as Term, index: index as LogIndex })
const clusterId = "ab".repeat(16) as ClusterId
const malformed = ["Malformed"]

const dek = new DataKey(
  { id: 7 as KeyId, purpose: "storage", clusterId },
  new Uint8Array(32).fill(1)
)
const sealedNodeKey = SealedNodeKey.encode(
  SealedNodeKey.seal(dek, new Uint8Array(61).fill(9), NodeKey.ofSeed(new Uint8Array(32).fill(2)))
)

const joint: Membership.Membership = {
  voters: [member(1), member(2)],
  votersOutgoing: [member(1), member(3)],
  learners: [member(4)],
  learnersNext: [member(3)],
  autoLeave: true
}

const entry = (index: number, kind: "normal" | "noop") => ({
  ...at(5, index),
  kind,
  data: Buffer.from(kind)
})

const messages: ReadonlyArray<Message> = [
  {
    _tag: "Append",
    ...head,
    previous: at(5, 16),
    entries: [entry(17, "normal"), entry(18, "noop")],
    commit: 15 as LogIndex
  },
  { _tag: "AppendResponse", ...head, index: 9 as LogIndex, rejectionHint: at(4, 8) },
  { _tag: "AppendResponse", ...head, index: 9 as LogIndex, rejectionHint: undefined },
  { _tag: "Vote", ...head, last: at(6, 3), isTransfer: true },
  { _tag: "VoteResponse", ...head, granted: true, committed: undefined },
  { _tag: "PreVote", ...head, last: at(6, 3) },
  { _tag: "PreVoteResponse", ...head, granted: false, committed: at(6, 40) },
  { _tag: "Heartbeat", ...head, commit: 3 as LogIndex, readPosition: 4 },
  { _tag: "HeartbeatResponse", ...head, readPosition: 4 },
  { _tag: "InstallSnapshot", ...head, snapshot: { ...at(4, 9), membership: joint } },
  { _tag: "TimeoutNow", ...head },
  { _tag: "TransferLeadership", ...head, transferee: member(3) },
  { _tag: "ReadIndex", ...ends, request: { requester: member(2), requestId: 2n ** 64n - 1n } },
  { _tag: "ReadIndexResponse", ...head, index: 9 as LogIndex, requestId: 1n }
]

const node: Handshake.Node = {
  memberId: member(2),
  nodeName,
  incarnation: incarnation("2"),
  bootCount: 3,
  openingId: "d".repeat(32) as OpeningId,
  endpoint: "127.0.0.1:4000",
  address: "[::1]:4001"
}

const introduction: Introduction.Introduction = {
  nodeName,
  incarnation: incarnation("2"),
  address: { host: "127.0.0.1", port: 4001 },
  listDigest: "e".repeat(32),
  hasKek: true,
  softwareVersion: "0.1.0"
}

const voucher = { by: Buffer.alloc(32, 1), proof: Buffer.alloc(64, 2) }
const pins = new Map([[member(2), "ab".repeat(32) as Pin]])

const answers: ReadonlyArray<AdmissionAnswer.AdmissionAnswer> = [
  { _tag: "Admitted", clusterId, memberId: member(4) },
  { _tag: "Admitted", clusterId, memberId: member(4), pins },
  { _tag: "Waiting", leader: undefined },
  { _tag: "Waiting", leader: { host: "::1", port: 99 } },
  { _tag: "Refused", reason: "nameTaken" }
]

const frame = (type: Frame.FrameType, body: string): Buffer =>
  Buffer.concat([Frame.header(type, body.length), Buffer.from(body)])

/** A small limit, as for an unidentified peer, so that mutations often exceed it. */
const frameBytesMax = 600

function readFrames(pieces: ReadonlyArray<Uint8Array>): {
  readonly verdict: Verdict
  frames: Buffer
} {
  const reader = new Frame.FrameReader({ bytesMax: frameBytesMax })
  const frames: Array<Buffer> = []
  for (const piece of pieces) {
    const result = reader.push(piece)
    if (Result.isFailure(result)) {
      return { verdict: refused(result.failure), frames: Buffer.concat([]) }
    }
    for (const { body, type } of result.success) frames.push(Frame.header(type, body.length), body)
  }
  const kind = `${Math.min(4, frames.length / 2)}`
  const verdict: Verdict = { _tag: "Accepted", kind, spelling: undefined }
  return { verdict, frames: Buffer.concat(frames) }
}

const frameDecoder: Decoder = {
  name: "frames",
  modules: ["domain/replication/peer/Frame.ts"],
  seeds: [
    frame("hello", "hello"),
    Buffer.concat([frame("messages", "m"), frame("alive", ""), frame("chunk", "c".repeat(300))]),
    frame("end", "").subarray(0, 3)
  ],
  refusals: malformed,
  run: (bytes, random) => {
    const whole = readFrames([bytes])
    const inPieces = readFrames(piecesOf(bytes, random))
    const isSame =
      JSON.stringify(whole.verdict) === JSON.stringify(inPieces.verdict) &&
      whole.frames.equals(inPieces.frames)
    if (!isSame)
      return { _tag: "Contradiction", says: "the frames change when the input arrives in pieces" }
    // The decoded frames must be a prefix of the input. The rest is an incomplete frame.
    return whole.verdict._tag === "Accepted"
      ? {
          ...whole.verdict,
          spelling: Buffer.concat([whole.frames, bytes.subarray(whole.frames.length)])
        }
      : whole.verdict
  }
}

const secret = JoinSecret.make(Buffer.alloc(32, 7)).text

/** Adapts a parser of text that a user pastes or saves. The parser rejects by returning `undefined`. */
const textDecoder = <A>(
  decoder: Omit<Decoder, "refusals" | "run">,
  parse: (bytes: Buffer) => A
) => ({
  ...decoder,
  refusals: malformed,
  run: (bytes: Uint8Array): Verdict => {
    const isAccepted = parse(Buffer.from(bytes)) !== undefined
    return isAccepted
      ? { _tag: "Accepted", kind: "one", spelling: undefined }
      : refused({ _tag: "Malformed" })
  }
})

const encodeMembership = (membership: Membership.Membership): Buffer =>
  MembershipRecord.write(
    ByteWriter.allocate(MembershipRecord.bytesOf(membership)),
    membership
  ).done()

export const decoders: ReadonlyArray<Decoder> = [
  textDecoder(
    {
      name: "invitation",
      modules: ["domain/replication/peer/Invitation.ts"],
      seeds: [
        Buffer.from(Invitation.format({ host: "::1", port: 7 }, "ab".repeat(32) as Pin, secret))
      ]
    },
    (bytes) => Invitation.parse(bytes.toString())
  ),
  textDecoder(
    {
      name: "join",
      modules: ["domain/replication/peer/Join.ts"],
      seeds: [
        Buffer.from("n1.example.org:7"),
        Buffer.from(Invitation.format({ host: "::1", port: 7 }, "ab".repeat(32) as Pin, secret))
      ]
    },
    (bytes) => Join.parse(bytes.toString())
  ),
  textDecoder(
    {
      name: "bootstrap-secret",
      modules: ["domain/replication/peer/JoinSecret.ts"],
      seeds: [Buffer.from(`${secret}\n`), Buffer.from(`\ufeff${secret}\r\n`, "utf16le")]
    },
    JoinSecret.parseFile
  ),
  frameDecoder,
  codec({
    name: "greeting",
    modules: ["domain/replication/peer/Handshake.ts"],
    seeds: [
      { node },
      { node: { ...node, endpoint: "", address: "" } },
      { node, vouchers: [voucher, voucher] }
    ].map((fields) => Handshake.encode({ clusterId, groupId, to: member(1), ...fields })),
    refusals: malformed,
    decode: Handshake.decode,
    encode: Handshake.encode
  }),
  codec({
    name: "peer-refusal",
    modules: ["domain/replication/peer/Handshake.ts"],
    seeds: (["diskRolledBack", "otherCluster"] as const).map((reason) =>
      Handshake.encodeRefusal(new PeerRefused({ reason, peer: nodeName, memberId: 3 }))
    ),
    refusals: malformed,
    decode: Handshake.decodeRefusal,
    encode: Handshake.encodeRefusal
  }),
  codec({
    name: "introduction",
    modules: ["domain/replication/peer/Introduction.ts"],
    seeds: [introduction, { ...introduction, listDigest: undefined, hasKek: false }].map(
      Introduction.encode
    ),
    refusals: malformed,
    decode: Introduction.decode,
    encode: Introduction.encode
  }),
  codec({
    name: "admission-answer",
    modules: ["domain/replication/peer/AdmissionAnswer.ts"],
    seeds: answers.map(AdmissionAnswer.encode),
    refusals: malformed,
    decode: AdmissionAnswer.decode,
    encode: AdmissionAnswer.encode
  }),
  codec({
    name: "proven-introduction",
    modules: ["domain/replication/peer/SignedMessage.ts"],
    seeds: [SignedMessage.encode({ signature: voucher, said: Introduction.encode(introduction) })],
    refusals: malformed,
    decode: SignedMessage.decode,
    encode: SignedMessage.encode
  }),
  codec({
    name: "key-proof",
    modules: ["domain/replication/peer/KeyProof.ts"],
    seeds: [keyProofOf(voucher)],
    refusals: malformed,
    decode: KeyProof.decode,
    encode: keyProofOf
  }),
  codec({
    name: "peer-keys",
    modules: ["domain/replication/peer/PeerKeysRecord.ts", "domain/replication/peer/PinTable.ts"],
    seeds: [PeerKeysRecord.empty, { told: pins, vouchers: [voucher] }].map(PeerKeysRecord.encode),
    refusals: ["RecordCorrupted"],
    decode: PeerKeysRecord.decode,
    encode: PeerKeysRecord.encode
  }),
  codec({
    name: "sealed-node-key",
    modules: ["domain/replication/peer/SealedNodeKey.ts"],
    seeds: [sealedNodeKey],
    refusals: ["RecordCorrupted"],
    decode: SealedNodeKey.decode,
    encode: SealedNodeKey.encode
  }),
  codec({
    name: "peer-messages",
    modules: ["domain/replication/peer/PeerMessages.ts"],
    seeds: [
      ...messages.map((message) => PeerMessages.encode([message])),
      PeerMessages.encode(messages)
    ],
    refusals: malformed,
    decode: (bytes) => PeerMessages.decode(ends, bytes),
    encode: PeerMessages.encode
  }),
  codec({
    name: "configuration",
    modules: ["domain/replication/raft/MembershipRecord.ts"],
    seeds: [joint, Membership.make([member(1), member(2)], [member(9)])].map(encodeMembership),
    refusals: malformed,
    decode: (bytes) => {
      const reader = new ByteReader("configuration", bytes)
      return reader.end(MembershipRecord.read(reader))
    },
    encode: encodeMembership
  })
]
