/**
 * Every limit of the system, and how the limits depend on each other.
 *
 * The limits of a persisted format are part of that format, and its decoder enforces them. Lowering a limit
 * would make a replica halt at an entry that an older release accepted. A limit can be raised only after
 * every member supports the new value. The relations are asserted when this module is loaded.
 */
import { invariant } from "./Invariant.ts"

export const kibibyte = 1024
export const mebibyte = 1024 * kibibyte

// ── The key-value store (SPEC §7) ────────────────────────────────────────────────────────────────

/** A key has at least 1 byte. The limit leaves room for the store's prefix within LMDB's 1,978 bytes. */
export const keyBytesMax = kibibyte
/** The size of a value before it is sealed. */
export const valueBytesMax = mebibyte
/** The size of one encoded request. */
export const requestBytesMax = 4 * mebibyte
/** Applies separately to the compares, the then-operations and the else-operations of a transaction. */
export const transactionOperationsMax = 128
/** The entries that one range request returns. The client fetches the rest with the continuation. */
export const rangeEntriesMax = 10_000
/**
 * The bytes of keys and values in one response, and the bytes decrypted for one request. A range stops before
 * it exceeds the limit, and a transaction that would exceed it is rejected. `api/SealogApi` asserts how the
 * limit relates to a message on the wire.
 */
export const answerBytesMax = 4 * mebibyte
/** The largest key that LMDB accepts with the page sizes in use. */
export const lmdbKeyBytesMax = 1978

// ── Encryption (SPEC §4–§6) ──────────────────────────────────────────────────────────────────────

/** A wrapped data key has 61 bytes under a local KEK. The rest is room for slots and for a KMS's output. */
export const wrappedDekBytesMax = kibibyte
/** The data keys that a sidecar holds at a time. Retired keys do not count. */
export const dataKeysMax = 1024
export const nodeNameBytesMax = 64
/** Writer ids are 1..65535 and never reused. */
export const writerIdMax = 0xffff
/** Local epochs are u16. The leader rotates the raft key when an epoch passes {@link epochRotationMark}. */
export const localEpochMax = 0xffff
/** The epochs above this mark are reserved for openings before the rotation completes (SPEC §6). */
export const epochRotationMark = 0xff00
/** Every decoder rejects a greater revision. */
export const revisionMax = 2 ** 48 - 1

// ── Client sessions (SPEC §7) ────────────────────────────────────────────────────────────────────

/** The sessions that may be open at a time. */
export const sessionsMax = 4096
/** The results kept per session. The pending writes of a client span at most half as many. */
export const sessionResultsMax = 128
/** The bytes of results kept per session. The newest result is always kept. */
export const sessionResultBytesMax = mebibyte

// ── Watching, and leases (SPEC §22, §23) ─────────────────────────────────────────────────────────

/** The bounds of the watch history's size. The largest transaction fits once older changes are dropped. */
export const historyBytesMin = 8 * mebibyte
export const historyBytesMax = 64 * 1024 * mebibyte
export const historyBytesDefault = 64 * mebibyte
/** The leases that may exist at a time. */
export const leasesMax = 16_384
/**
 * The longest that the leases of a removed client live. The leader notices the expiry a few seconds later, so
 * the leases end within a minute.
 */
export const orphanedLeaseMillis = 50_000
/** The keys attached to one lease. They are all deleted in one turn. */
export const leaseKeysMax = 1_024
/** The bounds of a lease's time to live. */
export const leaseMillisMin = 1_000
export const leaseMillisMax = 30 * 24 * 60 * 60_000

/** The stored size of one value in the state's tables: a value with its envelope, or a result. */
export const stateValueBytesMax = 8 * mebibyte

// ── The log (SPEC §7–§10) ────────────────────────────────────────────────────────────────────────

/** The bytes that a proposal envelope and a raft envelope add to a payload. */
export const proposalOverheadBytes = 9 + 34
/** The data of one entry. A batch closes before it exceeds this limit, and the largest request fits. */
export const entryDataBytesMax = 8 * mebibyte

/** The total size of the responses to one batch. */
export const batchAnswerBytesMax = 16 * mebibyte
/** A run of applied entries ends once its responses reach this size. The next entry starts a new run. */
export const runAnswerBytesMax = 8 * mebibyte

// ── A log in a database (SPEC §25) ───────────────────────────────────────────────────────────────

/** The entries and records of one commit. The largest entry fits, with room for others. */
export const sharedCommitBytesMax = 2 * entryDataBytesMax
/** The length of a shared log's name, in characters. */
export const sharedLogNameMax = 255

// ── The disk (SPEC §8) ───────────────────────────────────────────────────────────────────────────

/** The page size of both the log environment and the state environment. */
export const lmdbPageBytes = 8 * kibibyte
/**
 * The bytes of applied keys and values that may queue behind the state commit in progress. That commit may
 * hold as much again. The limit is checked after each run, so one run may exceed it.
 */
export const stateWaitingBytesMax = 16 * mebibyte
/**
 * The number of keys in that queue. They are all passed to LMDB in one turn, which blocks other work. A run
 * that starts below the limit may exceed it.
 */
export const stateWaitingCountMax = 8_192
/**
 * The bytes that one run may add to that queue: the values of its entries, and the responses that sessions
 * record. A single entry may have the largest size. The run ends after the entry whose responses exceed
 * their limit.
 */
export const stateRunBytesMax = entryDataBytesMax + runAnswerBytesMax + batchAnswerBytesMax
/** The snapshot rows written in one commit. As much again may be buffered during the commit. */
export const stagedBatchBytes = 4 * mebibyte
/** The lowest free-space mark at which commits stop. It is room for 1,000 pages that a commit copies. */
export const freeBytesHaltMin = 8 * mebibyte

// ── Between members ──────────────────────────────────────────────────────────────────────────────

/** The size of a frame. The largest entry fits if it is alone in its message. */
export const frameBytesMax = entryDataBytesMax + 64 * kibibyte
/**
 * The size of the entries in one append. All founding entries fit, so a node receives all of them or none.
 * With only some, it would know too few voters, and they could elect a leader that lacks the rest.
 */
export const appendBytesMax = mebibyte
/** The voters that a cluster can be founded with. More can be added later. */
export const foundingVotersMax = 7
/** The nodes whose openings this node tracks although it does not yet know them as members. */
export const strangersMax = 64
/** The sessions of one client that is identified by its key. */
export const ownedSessionsMax = 256
/** The clients that may have access at a time. */
export const grantsMax = 1_024
/** The snapshot bytes in one frame. Larger pieces are split. */
export const snapshotFrameBytesMax = 256 * kibibyte
/** The greatest term that a message may carry. No cluster will ever hold that many elections. */
export const termMax = 2 ** 48 - 1

invariant(keyBytesMax <= lmdbKeyBytesMax - 64, "a key and the store's prefix fit in an LMDB key")
invariant(keyBytesMax <= 0xffff, "a key's length fits in 2 bytes")
invariant(
  keyBytesMax + valueBytesMax + kibibyte <= requestBytesMax,
  "a put of the largest key and value fits in a request"
)
invariant(
  keyBytesMax + valueBytesMax <= answerBytesMax,
  "an answer has room for the largest key and value, so that every range makes progress"
)
invariant(
  requestBytesMax + proposalOverheadBytes + kibibyte <= entryDataBytesMax,
  "the largest request, sealed, fits in an entry"
)
invariant(answerBytesMax <= batchAnswerBytesMax, "a batch has room for the largest answer")
invariant(transactionOperationsMax <= 0xff, "the counts of a transaction fit in 1 byte")
invariant(epochRotationMark < localEpochMax, "a rotation begins before the epochs are exhausted")
invariant(
  dataKeysMax * (wrappedDekBytesMax + kibibyte) <= entryDataBytesMax,
  "a rewrap of every data key fits in an entry"
)
invariant(wrappedDekBytesMax <= 0xffff, "the length of a wrapped data key fits in 2 bytes")
invariant(revisionMax <= Number.MAX_SAFE_INTEGER, "a revision is exact")
