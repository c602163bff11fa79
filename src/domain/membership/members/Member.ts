/**
 * The replicated record of one member: its id, its node identity and its address (SPEC §3, §15).
 *
 * Each member has exactly one encoding, because replicas compare their states byte by byte.
 * Proof: `test/domain/membership/members/MembersRecord.test.ts`.
 *
 * Shape: `memberId(8) ‖ nodeNameLength(1) ‖ nodeName ‖ incarnation(16) ‖ addressLength(1) ‖ address`,
 * followed by `pin(32)` in formats that store pins. The version byte of the enclosing record says which
 * format is used. Numbers in parentheses are sizes in bytes.
 */
import type { ByteReader } from "../../base/bytes/ByteReader.ts"
import type { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as Endpoint from "../../Endpoint.ts"
import * as WriterIdentity from "../../encryption/WriterIdentity.ts"
import type { MemberId, Pin } from "../../Ids.ts"

/**
 * One member of the cluster. A node whose data directory was wiped gets a new `incarnation`, so it is not the
 * same member even if it keeps its name.
 */
export interface Member extends WriterIdentity.WriterIdentity {
  readonly id: MemberId
  /**
   * The address at which peers reach the node. The address is `undefined` if the node created a cluster on
   * its own and does not listen for peers.
   */
  readonly address: Endpoint.Endpoint | undefined
  /**
   * The pin (SHA-256 hash) of the node's public key. Members have no pin while the cluster's level is below
   * `Level.memberPins`.
   */
  readonly pin?: Pin | undefined
  /**
   * Present on a learner that becomes a voter once it has caught up. Always absent below
   * `Level.joiningLearners`.
   */
  readonly isJoining?: true | undefined
}

/** The maximum length of an address as text. */
export const addressBytesMax = 255

/** The size of the smallest encoded member. */
export const bytesMin = 8 + WriterIdentity.bytesMin + 1

const addressText = ({ address }: Member): string =>
  address === undefined ? "" : Endpoint.format(address)

export const bytesOf = (member: Member): number =>
  9 +
  WriterIdentity.bytesOf(member) +
  addressText(member).length +
  (member.pin === undefined ? 0 : 32)

/** Encodes the member, with its pin if it has one, into `writer`. {@link bytesOf} returns the size. */
export const write = (writer: ByteWriter, member: Member): ByteWriter => {
  const address = addressText(member)
  WriterIdentity.write(writer.u64(member.id), member).u8(address.length).ascii(address)
  return member.pin === undefined ? writer : writer.hex256(member.pin)
}

/** The version of the enclosing record: 1 without a pin, 2 with a pin, and 3 for a joining learner. */
export const versionOf = ({ isJoining, pin }: Member): number =>
  pin === undefined ? 1 : isJoining ? 3 : 2

/** Reads a member of a record with this version. A joining learner has the bytes of any member with a pin. */
export function readVersion(reader: ByteReader, version: number): Member {
  if (version === 1) return read(reader)
  return withJoining({ ...read(reader), pin: reader.hex256() as Pin }, version === 3)
}

/** Returns the member with or without the mark of a joining learner. */
export const withJoining = ({ isJoining: _, ...member }: Member, isJoining: boolean): Member =>
  isJoining ? { ...member, isJoining } : member

/**
 * Reads a member. An address that {@link write} would spell differently is rejected, so that each member has
 * only one encoding.
 */
export function read(reader: ByteReader): Member {
  const id = reader.within("u64", 1, Number.MAX_SAFE_INTEGER) as MemberId
  const { incarnation, nodeName } = WriterIdentity.read(reader)
  const text = reader.block("u8", 0, addressBytesMax).toString("latin1")
  const address = text === "" ? undefined : Endpoint.parseStored(text)
  const isCanonical = address !== undefined && Endpoint.format(address) === text
  if (text !== "" && !isCanonical) reader.refuse("notCanonical")
  return { id, nodeName, incarnation, address }
}

/** Compares all fields. */
export const equals = (a: Member, b: Member): boolean =>
  a.id === b.id &&
  a.pin === b.pin &&
  a.isJoining === b.isJoining &&
  WriterIdentity.equals(a, b) &&
  addressText(a) === addressText(b)
