/**
 * Stores a node's own identity and counters in the table `local` (SPEC §3, §6). The record also holds the
 * boot count and opening id that each known peer last reported.
 *
 * The node's epochs and its boot count never decrease. If peers see a lower number than before, they know
 * that the node's disk was restored from an old copy. The peers detect the old copy before the node votes.
 *
 * A damaged record is reported as corruption, and is never mistaken for the missing record of a new node.
 * Proof: `LocalRecord.test.ts`.
 *
 * The body is wrapped in a checksummed {@link Record}, whose checksum also covers the group id. The body has
 * these parts, in order (numbers in parentheses are sizes in bytes):
 * - `version 0x02 ‖ isAdmitted(1)`, followed by `clusterId(16) ‖ memberId(8)` if admitted
 * - `bootCount(8) ‖ nodeNameLength(1) ‖ nodeName ‖ incarnation(16)`
 * - `epochCount(2)`, then `keyId(4) ‖ epoch(2)` for each epoch, ascending by key
 * - `peerCount(4)`, then `incarnation(16) ‖ bootCount(8) ‖ openingId(16)` for each peer, ascending
 */
import type * as Result from "effect/Result"
import type { ByteReader } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import * as WriterIdentity from "../../encryption/WriterIdentity.ts"
import type {
  ClusterId,
  GroupId,
  Incarnation,
  KeyId,
  LocalEpoch,
  MemberId,
  NodeName,
  OpeningId
} from "../../Ids.ts"
import type { SeenOpening } from "../peer/Handshake.ts"

/** The cluster that the data directory belongs to, and this node's member id in that cluster. */
export interface AdmittedAs {
  readonly clusterId: ClusterId
  readonly memberId: MemberId
}

/** The identity and counters of one data directory. Never replicated. */
export interface LocalRecord {
  readonly nodeName: NodeName
  /** A random id, generated when the directory was created. */
  readonly incarnation: Incarnation
  readonly groupId: GroupId
  /** This field is `undefined` until the node founds or joins a cluster, and never changes after that. */
  readonly admitted: AdmittedAs | undefined
  /** How many times a node has started on this data directory, including the current start. */
  readonly bootCount: number
  /**
   * The last local epoch that this node used with each raft DEK. An epoch is a counter that the node
   * increments once per start, before it first encrypts log entries.
   */
  readonly epochs: ReadonlyMap<KeyId, LocalEpoch>
  /**
   * The boot count and opening id that each peer last reported, keyed by the peer's incarnation. If a peer
   * later reports a lower boot count, its disk was restored from an old copy.
   */
  readonly peers: ReadonlyMap<Incarnation, SeenOpening>
}

const version = 0x02
const epochBytes = 6
const peerBytes = 40

/** Encodes the record. The maps are sorted first, so equal records always have the same bytes. */
export function encode(local: LocalRecord): Buffer {
  const epochs = [...local.epochs].sort(([a], [b]) => a - b)
  const peers = [...local.peers].sort(([a], [b]) => (a < b ? -1 : 1))
  const { admitted } = local
  const listBytes = 6 + epochBytes * epochs.length + peerBytes * peers.length
  const admittedBytes = admitted === undefined ? 0 : 24
  const size = 10 + admittedBytes + WriterIdentity.bytesOf(local) + listBytes
  const writer = ByteWriter.allocate(size).u8(version)
  if (admitted === undefined) writer.u8(0)
  else writer.u8(1).hex128(admitted.clusterId).u64(admitted.memberId)
  WriterIdentity.write(writer.u64(local.bootCount), local).u16(epochs.length)
  for (const [keyId, epoch] of epochs) writer.u32(keyId).u16(epoch)
  writer.u32(peers.length)
  for (const [incarnation, { bootCount, openingId }] of peers) {
    writer.hex128(incarnation).u64(bootCount).hex128(openingId)
  }
  return Record.encode(identity(local.groupId), writer.done())
}

/** Decodes the record of this group. Fails with a `RecordCorrupted` error whose label is `local`. */
export const decode = (
  groupId: GroupId,
  record: Uint8Array
): Result.Result<LocalRecord, RecordCorrupted> =>
  Record.decodeAs(identity(groupId), record, (reader) => {
    reader.version(version)
    const isAdmitted = reader.choice(0, 1, "unknownFlag") === 1
    const admitted = isAdmitted ? readAdmitted(reader) : undefined
    const bootCount = reader.u64()
    const { incarnation, nodeName } = WriterIdentity.read(reader)
    const epochs = readEpochs(reader)
    const peers = readPeers(reader)
    return { nodeName, incarnation, groupId, admitted, bootCount, epochs, peers }
  })

const readAdmitted = (reader: ByteReader): AdmittedAs => ({
  clusterId: reader.hex128() as ClusterId,
  memberId: reader.within("u64", 1, Number.MAX_SAFE_INTEGER) as MemberId
})

function readEpochs(reader: ByteReader): ReadonlyMap<KeyId, LocalEpoch> {
  const epochs = new Map<KeyId, LocalEpoch>()
  let previous = 0
  for (
    let remaining = reader.count("u16", epochBytes);
    remaining > 0 && !reader.isRefused;
    remaining--
  ) {
    const keyId = reader.within("u32", 1, 0xffffffff) as KeyId
    if (keyId <= previous) reader.refuse("notCanonical")
    previous = keyId
    epochs.set(keyId, reader.u16() as LocalEpoch)
  }
  return epochs
}

function readPeers(reader: ByteReader): ReadonlyMap<Incarnation, SeenOpening> {
  const peers = new Map<Incarnation, SeenOpening>()
  let previous = ""
  for (
    let remaining = reader.count("u32", peerBytes);
    remaining > 0 && !reader.isRefused;
    remaining--
  ) {
    const incarnation = reader.hex128() as Incarnation
    if (incarnation <= previous) reader.refuse("notCanonical")
    previous = incarnation
    peers.set(incarnation, { bootCount: reader.u64(), openingId: reader.hex128() as OpeningId })
  }
  return peers
}

const identity = (groupId: GroupId): Record.Identity => ({ label: "local", groupId })
