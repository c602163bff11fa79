/**
 * The handshake between two nodes: how each identifies itself, and when one refuses the other (SPEC §3, §9).
 *
 * The dialling node sends a hello and receives a welcome or a refusal. Each side checks the other's greeting.
 *
 * Three kinds of node are always refused: a node of another cluster, a wiped node that reuses its old name,
 * and a node with a rolled-back disk. If they were accepted, Raft would count their votes and
 * acknowledgements. Proof: `Handshake.test.ts`.
 *
 * Shapes (numbers in parentheses are sizes in bytes):
 * - hello: `"SEALOGP" ‖ version(1) 0x01 ‖ clusterId(16) ‖ groupId(2) ‖ to(8) ‖ node`. Version 0x02 appends
 *   vouchers (see `Voucher`), and is used if both ends support it.
 * - welcome: the same as a hello, in the other direction
 * - refusal: `reason(1) ‖ memberId(8) ‖ nameLength(1) ‖ nodeName`, which names the refused node
 * - the `node` field of a hello: `memberId(8) ‖ nameLength(1) ‖ nodeName ‖ incarnation(16) ‖ bootCount(8) ‖
 *   openingId(16) ‖ endpointLength(1) ‖ endpoint ‖ addressLength(1) ‖ address`
 */

import * as Result from "effect/Result"
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as Endpoint from "../../Endpoint.ts"
import * as WriterIdentity from "../../encryption/WriterIdentity.ts"
import type {
  ClusterId,
  GroupId,
  Incarnation,
  MemberId,
  NodeName,
  OpeningId,
  Pin
} from "../../Ids.ts"
import { PeerRefused, type PeerRefusedReason } from "./Errors.ts"
import type { Signature } from "./Signature.ts"
import * as Voucher from "./Voucher.ts"

/** The identity that a node sends in its greeting. */
export interface Node {
  readonly memberId: MemberId
  readonly nodeName: NodeName
  readonly incarnation: Incarnation
  readonly bootCount: number
  readonly openingId: OpeningId
  /** The node's client endpoint as `HOST:PORT`, or "" if the node serves no clients. */
  readonly endpoint: string
  /**
   * The sender's peer address as `HOST:PORT`. The receiver dials this address if its own member list does not
   * include the sender yet.
   */
  readonly address: string
}

/** The first frame in each direction. */
export interface Greeting {
  readonly clusterId: ClusterId
  readonly groupId: GroupId
  readonly node: Node
  /** The member that the sender believes it is talking to. */
  readonly to: MemberId
  /**
   * Signed statements that a key belongs to a member. In a hello, the dialling node presents the vouchers
   * that it has collected. In a welcome, the answering node gives new vouchers to the dialling node.
   */
  readonly vouchers?: ReadonlyArray<Signature> | undefined
}

/**
 * Identifies one start (an *opening*) of a peer on its data directory. A node remembers the latest start of
 * each peer, in order to detect a disk that was rolled back.
 */
export interface SeenOpening {
  readonly bootCount: number
  readonly openingId: OpeningId
}

/** What this node's configuration records about a member. */
export interface KnownMember {
  readonly nodeName: NodeName
  readonly incarnation: Incarnation | undefined
  readonly pin?: Pin | undefined
}

/** The local state against which a node checks a greeting. */
export interface Local {
  readonly clusterId: ClusterId
  readonly groupId: GroupId
  readonly memberId: MemberId
  /** Looks up a member in the configuration. The member's `incarnation` (directory id) may be unknown. */
  readonly memberOf: (id: MemberId) => KnownMember | undefined
  /** Whether the id might belong to a member that joined too recently to be in this node's configuration. */
  readonly isNewer: (id: MemberId) => boolean
  /**
   * Checks a node that claims to have joined recently (`isNewer`). Returns the reason to refuse the node, if
   * any. `shown` is the pin of the key that the node authenticated with.
   */
  readonly newcomerRefusal: (
    greeting: Greeting,
    shown: Pin | undefined
  ) => PeerRefusedReason | undefined
  /**
   * Returns the boot count and opening id that this node has on disk for a peer's data directory. If the peer
   * reports a higher boot count, this node must store the new values before it answers.
   */
  readonly seenOf: (incarnation: Incarnation) => SeenOpening | undefined
}

const magic = "SEALOGP"
const plainVersion = 0x01
const vouchedVersion = 0x02
const nameBytesMax = 64
const endpointBytesMax = 255

/** The size limit of a greeting. A receiver accepts nothing longer from an unidentified sender. */
export const bytesMax =
  magic.length + 1 + 26 + 8 + 1 + nameBytesMax + 42 + 2 * endpointBytesMax + Voucher.allBytesMax

/**
 * Whether the public key that the peer presented is acceptable for the member. If the member has a recorded
 * pin, `shown` (the pin of the presented key) must match it. If no pin is recorded, any key is accepted.
 */
export const isKeyOf = (member: { readonly pin?: Pin | undefined } | undefined, shown?: Pin) =>
  member?.pin === undefined || member.pin === shown

/**
 * Returns why the sender of the greeting is refused, or `undefined` if the sender is accepted. `shown` is the
 * pin of the key that the sender authenticated with.
 */
export function refusalOf(greeting: Greeting, local: Local, shown?: Pin): PeerRefused | undefined {
  const { clusterId, groupId, node, to } = greeting
  const refuse = (reason: PeerRefusedReason) =>
    new PeerRefused({ reason, peer: node.nodeName, memberId: node.memberId })
  if (clusterId !== local.clusterId) return refuse("otherCluster")
  if (groupId !== local.groupId) return refuse("otherGroup")
  if (to !== local.memberId) return refuse("notThatMember")
  const member = local.memberOf(node.memberId)
  const isNewer = local.isNewer(node.memberId) && node.memberId !== local.memberId
  if (member === undefined && !isNewer) return refuse("notAMember")
  const newcomerReason = member === undefined ? local.newcomerRefusal(greeting, shown) : undefined
  if (newcomerReason !== undefined) return refuse(newcomerReason)
  if (member !== undefined && member.nodeName !== node.nodeName) return refuse("otherName")
  const incarnation = member?.incarnation
  if (incarnation !== undefined && incarnation !== node.incarnation) {
    return refuse("otherIncarnation")
  }
  if (!isKeyOf(member, shown)) return refuse("otherKey")
  return isRolledBack(node, local.seenOf(node.incarnation)) ? refuse("diskRolledBack") : undefined
}

/**
 * Whether a peer's disk was rolled back. `newest` is the latest start of the peer that this node has seen.
 * The disk was rolled back if the peer now reports a lower boot count, or the same boot count with a
 * different `openingId`.
 */
export function isRolledBack(
  { bootCount, openingId }: SeenOpening,
  newest: SeenOpening | undefined
): boolean {
  if (newest === undefined || bootCount > newest.bootCount) return false
  return bootCount < newest.bootCount || openingId !== newest.openingId
}

export function encode({ clusterId, groupId, node, to, vouchers }: Greeting): Buffer {
  const { address, endpoint, nodeName } = node
  const textBytes = nodeName.length + endpoint.length + address.length
  const voucherBytes = vouchers === undefined ? 0 : Voucher.bytesOf(vouchers)
  const writer = ByteWriter.allocate(magic.length + 1 + 26 + 8 + 1 + 42 + textBytes + voucherBytes)
    .ascii(magic)
    .u8(vouchers === undefined ? plainVersion : vouchedVersion)
    .hex128(clusterId)
    .u16(groupId)
    .u64(to)
    .u64(node.memberId)
  WriterIdentity.write(writer, node)
    .u64(node.bootCount)
    .hex128(node.openingId)
    .u8(endpoint.length)
    .ascii(endpoint)
    .u8(address.length)
    .ascii(address)
  return (vouchers === undefined ? writer : Voucher.writeAll(writer, vouchers)).done()
}

/** Decodes a greeting. Fails with `unknownVersion` if the sender uses an unknown protocol version. */
export function decode(bytes: Uint8Array): Decoded<Greeting> {
  const reader = new ByteReader("greeting of a peer", bytes)
  if (reader.bytes(magic.length).toString("latin1") !== magic) reader.refuse("unknownTag")
  const isPlain = reader.versionUpTo(vouchedVersion) === plainVersion
  const clusterId = reader.hex128() as ClusterId
  const groupId = reader.u16() as GroupId
  const to = readMember(reader)
  const memberId = readMember(reader)
  const { incarnation, nodeName } = WriterIdentity.read(reader)
  const bootCount = reader.within("u64", 1, Number.MAX_SAFE_INTEGER)
  const openingId = reader.hex128() as OpeningId
  const endpoint = readEndpoint(reader)
  const address = readEndpoint(reader)
  const node = { memberId, nodeName, incarnation, bootCount, openingId, endpoint, address }
  const greeting = { clusterId, groupId, node, to }
  return reader.end(isPlain ? greeting : { ...greeting, vouchers: Voucher.readAll(reader) })
}

function readEndpoint(reader: ByteReader): string {
  const text = reader.block("u8", 0, endpointBytesMax).toString("latin1")
  const isAddress = text === "" || Endpoint.parse(text) !== undefined
  if (!isAddress || !/^[!-~]*$/.test(text)) reader.refuse("outOfRange")
  return text
}

const readMember = (reader: ByteReader): MemberId =>
  reader.within("u64", 1, Number.MAX_SAFE_INTEGER) as MemberId

const reasons: ReadonlyArray<PeerRefusedReason> = PeerRefused.fields.reason.literals

/** Encodes the reason, and the member id and name of the refused node. */
export function encodeRefusal({ memberId, peer, reason }: PeerRefused): Buffer {
  const name = Buffer.from(peer, "latin1")
  return ByteWriter.allocate(10 + name.length)
    .u8(reasons.indexOf(reason))
    .u64(memberId)
    .u8(name.length)
    .bytes(name)
    .done()
}

export function decodeRefusal(bytes: Uint8Array): Decoded<PeerRefused> {
  const reader = new ByteReader("refusal of a peer", bytes)
  const reason = reasons[reader.choice(0, reasons.length - 1, "unknownTag")]!
  const memberId = reader.u64()
  const peer = reader.block("u8", 0, nameBytesMax).toString("latin1")
  // `peer` is the refused node's name, or a placeholder if that node did not send a readable name.
  if (!/^[ -~]*$/.test(peer)) reader.refuse("outOfRange")
  return Result.map(reader.end({ reason, memberId, peer }), (fields) => new PeerRefused(fields))
}
