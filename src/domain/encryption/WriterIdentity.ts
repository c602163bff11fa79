/**
 * The identity of a writer (a node that encrypts log entries), and its encoding (SPEC §3, §6).
 *
 * Shape (numbers in parentheses are sizes in bytes): `length(1) ‖ nodeName ‖ incarnation(16)`.
 * Proof: `Registration.test.ts`.
 */
import type { ByteReader } from "../base/bytes/ByteReader.ts"
import type { ByteWriter } from "../base/bytes/ByteWriter.ts"
import type { Incarnation, NodeName } from "../Ids.ts"
import * as Limits from "../Limits.ts"

/** A node's name and the id of its data directory. A wiped node is a new writer, even under its old name. */
export interface WriterIdentity {
  /** The name of the writer's node. */
  readonly nodeName: NodeName
  /** Distinguishes the data directories that have had this name. */
  readonly incarnation: Incarnation
}

/** The minimum encoded size of an identity: the size when the node's name has one character. */
export const bytesMin = 18

export const equals = (a: WriterIdentity, b: WriterIdentity): boolean =>
  a.nodeName === b.nodeName && a.incarnation === b.incarnation

/** Returns the number of bytes that {@link write} writes. */
export const bytesOf = ({ nodeName }: WriterIdentity): number => 17 + nodeName.length

export const write = (writer: ByteWriter, { incarnation, nodeName }: WriterIdentity): ByteWriter =>
  writer.u8(nodeName.length).ascii(nodeName).hex128(incarnation)

/** Reads an identity. Rejects an invalid node name as `outOfRange`. */
export function read(reader: ByteReader): WriterIdentity {
  const name = reader.block("u8", 1, Limits.nodeNameBytesMax).toString("latin1")
  if (!/^[A-Za-z0-9_.-]*$/.test(name)) reader.refuse("outOfRange")
  const incarnation = reader.hex128() as Incarnation
  return { nodeName: name as NodeName, incarnation }
}
