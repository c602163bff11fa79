/**
 * The message that a new node sends to ask for admission to a cluster (SPEC §3, §15).
 *
 * The sender is still unknown, so a receiver accepts at most {@link bytesMax} bytes and trusts none of them.
 * The name and the address are trusted only after an operator confirms them, in a bootstrap list or with
 * `member add`. Proof: `Introduction.test.ts`.
 *
 * Shape (numbers in parentheses are sizes in bytes):
 * `"SEALOGI" ‖ version(1) 0x01 ‖ nameLength(1) ‖ nodeName ‖ incarnation(16) ‖ addressLength(1) ‖ address ‖
 * listDigest(16) ‖ flags(1) ‖ versionLength(1) ‖ softwareVersion`.
 *
 * Bit 0 of the flags is set if the node has a KEK. `listDigest` is the hash of the node's bootstrap list, or
 * zero for a joining node.
 */

import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as Endpoint from "../../Endpoint.ts"
import * as WriterIdentity from "../../encryption/WriterIdentity.ts"
import type { Incarnation, NodeName, Pin } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"

/** How a new node describes itself when it asks for admission to a cluster. */
export interface Introduction {
  /** The name that the node was started with. */
  readonly nodeName: NodeName
  /** The id of the node's data directory. */
  readonly incarnation: Incarnation
  /** The address at which peers will reach the node. */
  readonly address: Endpoint.Endpoint
  /** The digest of the node's bootstrap list as 32 hex digits, or `undefined` for a joining node. */
  readonly listDigest: string | undefined
  /** Whether the node has loaded a KEK. */
  readonly hasKek: boolean
  /** The version of Sealog that the node runs. */
  readonly softwareVersion: string
  /**
   * The pin (hash) of the public key that the node authenticated with. The pin is not part of the encoded
   * message, because the receiver takes it from the connection.
   */
  readonly pin?: Pin | undefined
}

const magic = "SEALOGI"
const version = 0x01
const addressBytesMax = 255
const versionBytesMax = 64
const noDigest = "0".repeat(32)
const kekFlag = 1

/** The size limit of an introduction. A receiver accepts nothing longer from an unidentified sender. */
export const bytesMax =
  magic.length +
  1 +
  1 +
  Limits.nodeNameBytesMax +
  16 +
  1 +
  addressBytesMax +
  16 +
  2 +
  versionBytesMax

export function encode(introduction: Introduction): Buffer {
  const { hasKek, listDigest, nodeName, softwareVersion } = introduction
  const address = Endpoint.format(introduction.address)
  const textBytes = nodeName.length + address.length + softwareVersion.length
  const writer = ByteWriter.allocate(magic.length + 37 + textBytes)
  return WriterIdentity.write(writer.ascii(magic).u8(version), introduction)
    .u8(address.length)
    .ascii(address)
    .hex128(listDigest ?? noDigest)
    .u8(hasKek ? kekFlag : 0)
    .u8(softwareVersion.length)
    .ascii(softwareVersion)
    .done()
}

/** Decodes an introduction. Fails with `unknownVersion` if the sender uses an unknown protocol version. */
export function decode(bytes: Uint8Array): Decoded<Introduction> {
  const reader = new ByteReader("join request", bytes)
  if (reader.bytes(magic.length).toString("latin1") !== magic) reader.refuse("unknownTag")
  reader.version(version)
  const { incarnation, nodeName } = WriterIdentity.read(reader)
  const address = readAddress(reader, 1) ?? { host: "", port: 0 }
  const digest = reader.hex128()
  const hasKek = reader.choice(0, kekFlag, "unknownFlag") === kekFlag
  const softwareVersion = reader.block("u8", 1, versionBytesMax).toString("latin1")
  if (!/^[!-~]*$/.test(softwareVersion)) reader.refuse("outOfRange")
  const listDigest = digest === noDigest ? undefined : digest
  return reader.end({ nodeName, incarnation, address, listDigest, hasKek, softwareVersion })
}

/**
 * Reads an address. It must have a port, and must be in the exact form that `Endpoint.format` produces. With
 * a `bytesMin` of 0, an empty text stands for no address.
 */
export function readAddress(reader: ByteReader, bytesMin: 0 | 1): Endpoint.Endpoint | undefined {
  const text = reader.block("u8", bytesMin, addressBytesMax).toString("latin1")
  if (text === "") return undefined
  const address = Endpoint.parse(text)
  const isCanonical = address !== undefined && Endpoint.format(address) === text
  if (!isCanonical || address.port === 0) reader.refuse("outOfRange")
  return address
}
