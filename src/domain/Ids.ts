/**
 * The identifiers of the system. They are branded types, so the compiler does not let you mix up two kinds of
 * id (SPEC §3, §4, §6).
 *
 * Numbers on disk and on the wire are big-endian. 64-bit numbers are held as JavaScript numbers, and every
 * decoder rejects a value above 2^53 − 1, so arithmetic on them is exact.
 *
 * Proof: `test/domain/replication/log/LocalRecord.test.ts`.
 */
import * as Schema from "effect/Schema"

/** The pattern for the names of nodes and clients. */
export const namePattern = /^[A-Za-z0-9_.-]{1,64}$/

/**
 * The name that the operator chose for a node: 1 to 64 characters of `A-Z a-z 0-9 _ . -`.
 * `NodeName.make("ledger-1")` throws if the name is invalid.
 */
export const NodeName = Schema.String.check(Schema.isPattern(namePattern)).pipe(
  Schema.brand("NodeName")
)
export type NodeName = typeof NodeName.Type

/** 128 random bits as 32 lower-case hex digits. */
const Hex128 = Schema.String.check(Schema.isPattern(/^[0-9a-f]{32}$/))

/**
 * The random id of a data directory, written when the directory is created. A wiped directory gets a new id.
 */
export const Incarnation = Hex128.pipe(Schema.brand("Incarnation"))
export type Incarnation = typeof Incarnation.Type

/** The random id of a cluster, as 32 hex digits. Encrypted data is bound to this id. */
export const ClusterId = Hex128.pipe(Schema.brand("ClusterId"))
export type ClusterId = typeof ClusterId.Type

/** The SHA-256 of a node's public key, as 64 lower-case hex digits. */
export const Pin = Schema.String.check(Schema.isPattern(/^[0-9a-f]{64}$/)).pipe(Schema.brand("Pin"))
export type Pin = typeof Pin.Type
export const isPin: (text: unknown) => text is Pin = Schema.is(Pin)

/**
 * The random id of one *opening*, which is one run of a node from start to stop. It distinguishes two nodes
 * that were started from copies of one data directory, even if they have the same {@link LocalEpoch}
 * (SPEC §6).
 */
export const OpeningId = Hex128.pipe(Schema.brand("OpeningId"))
export type OpeningId = typeof OpeningId.Type

const unsigned = (max: number) => Schema.Int.check(Schema.isBetween({ minimum: 0, maximum: max }))

/** The id of a Raft group, from 0 to 65,535. A node runs only group 0. */
export const GroupId = unsigned(0xffff).pipe(Schema.brand("GroupId"))
export type GroupId = typeof GroupId.Type

/** A member's number in the Raft configuration. Numbers start at 1, and a cluster never reuses them. */
export const MemberId = unsigned(Number.MAX_SAFE_INTEGER).pipe(Schema.brand("MemberId"))
export type MemberId = typeof MemberId.Type

/** A Raft term. The term increases with each election, and is 0 only before the first election. */
export const Term = unsigned(Number.MAX_SAFE_INTEGER).pipe(Schema.brand("Term"))
export type Term = typeof Term.Type

/** A position in the Raft log. The first entry has index 1, and 0 means "before the log". */
export const LogIndex = unsigned(Number.MAX_SAFE_INTEGER).pipe(Schema.brand("LogIndex"))
export type LogIndex = typeof LogIndex.Type

/** The number of a node's state directory, as in `state/0`. Each incoming snapshot gets a higher number. */
export const StateGeneration = unsigned(Number.MAX_SAFE_INTEGER).pipe(
  Schema.brand("StateGeneration")
)
export type StateGeneration = typeof StateGeneration.Type

/** The version number of the whole store. Each request that changes something raises it by one. */
export const Revision = unsigned(2 ** 48 - 1).pipe(Schema.brand("Revision"))
export type Revision = typeof Revision.Type

/** The random 32-bit id of a data key. 0 means "no key". */
export const KeyId = unsigned(0xffffffff).pipe(Schema.brand("KeyId"))
export type KeyId = typeof KeyId.Type

/** The id of a writer (a node that encrypts log entries), from 1 to 65,535. An id is never reused. */
export const WriterId = Schema.Int.check(Schema.isBetween({ minimum: 1, maximum: 0xffff })).pipe(
  Schema.brand("WriterId")
)
export type WriterId = typeof WriterId.Type

/**
 * A 16-bit counter that each node keeps for each raft data key. The node increments the counter once per
 * start, before encrypting any log entry. If the cluster sees the same counter value twice, the node started
 * from an old copy of its disk.
 *
 * The value 0 is a placeholder, which a node sends when it requests a `WriterId` on behalf of another node.
 */
export const LocalEpoch = unsigned(0xffff).pipe(Schema.brand("LocalEpoch"))
export type LocalEpoch = typeof LocalEpoch.Type

/**
 * The id of a lease. If the client that created the lease has an access file, the first half of the id
 * identifies that client.
 */
export const LeaseId = Hex128.pipe(Schema.brand("LeaseId"))
export type LeaseId = typeof LeaseId.Type

/**
 * A 64-bit number that links a log entry to the caller that proposed the entry. At each start, a node picks a
 * random first id and counts up from there.
 */
export type ProposalId = bigint
