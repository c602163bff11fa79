/**
 * Every limit of the system, and how the limits depend on each other.
 *
 * Some limits are part of a persisted format, and that format's decoder enforces them. Never lower such a
 * limit: a replica would halt at an entry that an older release accepted. Raise such a limit only after every
 * member supports the new value. The dependencies between the limits are asserted when this module is loaded.
 *
 * Proof: `test/domain/store/kv/Command.test.ts`, `test/domain/store/session/SessionTable.test.ts`.
 */
import { invariant } from "./Invariant.ts"

export const kibibyte = 1024
export const mebibyte = 1024 * kibibyte

// ── The key-value store (SPEC §7) ────────────────────────────────────────────────────────────────

/**
 * The maximum size of a stored key; the minimum is 1 byte. LMDB allows keys of up to 1,978 bytes, so there is
 * room for the prefix that the store adds.
 */
export const keyBytesMax = kibibyte
/** The maximum size of a value before it is sealed. */
export const valueBytesMax = mebibyte
/** The maximum size of one encoded request. */
export const requestBytesMax = 4 * mebibyte
/** A node reads requests up to this size from any client, without reserving memory. */
export const smallRequestBytesMax = 64 * kibibyte
/**
 * A transaction has three lists: compares, operations on success, and operations on failure. This is the
 * maximum length of each list.
 */
export const transactionOperationsMax = 128
/** The maximum number of key-value pairs in one page of a range read. The rest come in later pages. */
export const rangeEntriesMax = 10_000
/**
 * The maximum bytes of keys and values in one response. The same limit applies to the bytes decrypted for one
 * request. A page of a range ends before it would exceed the limit. A transaction that would exceed the limit
 * is rejected. `api/SealogApi` asserts that the largest response fits in a message on the wire.
 */
export const answerBytesMax = 4 * mebibyte
/** The memory for the decrypted rows of recent ranges, on each node (SPEC §9). */
export const rangeCacheBytesMax = 24 * mebibyte
/** All those rows go this long after the first one came. A range then meets any damage on the disk. */
export const rangeCacheMillisMax = 30_000
/** The largest key that LMDB accepts with the page sizes in use. */
export const lmdbKeyBytesMax = 1978

// ── Encryption (SPEC §4–§6) ──────────────────────────────────────────────────────────────────────

/**
 * The maximum size of a wrapped (encrypted) data key. A key that is wrapped with one local KEK takes only 61
 * bytes. The limit leaves room to wrap a key for several KEKs, or with a key management service.
 */
export const wrappedDekBytesMax = kibibyte
/** The maximum number of data keys that a cluster holds. Retired keys do not count. */
export const dataKeysMax = 1024
/**
 * Rotation by age stops at this number of data keys. The rest is for the rotations that a cluster cannot do
 * without: 64 raft keys last for eight years of one start a minute (SPEC §6).
 */
export const agedKeysMax: number = dataKeysMax - 64
export const nodeNameBytesMax = 64
/**
 * The highest id of a writer, which is a node that encrypts log entries. Ids start at 1 and are never reused.
 */
export const writerIdMax = 0xffff
/** The highest value of a node's restart counter for one raft data key (`LocalEpoch`), which has 16 bits. */
export const localEpochMax = 0xffff
/**
 * When a node's restart counter (`LocalEpoch`) passes this value, the leader rotates the raft key. This value
 * is below the maximum, {@link localEpochMax}. The difference leaves room for further restarts until the
 * rotation completes (SPEC §6).
 */
export const epochRotationMark = 0xff00
/** The maximum revision. Every decoder rejects a greater value. */
export const revisionMax = 2 ** 48 - 1

/**
 * A restore, an import or an accepted loss raises the revision by at least this much. The old cluster may
 * have issued more revisions after the data was saved, and the new cluster must not reuse them.
 */
export const revisionsAhead = 1_000_000_000

// ── Client sessions (SPEC §7) ────────────────────────────────────────────────────────────────────

/** The maximum number of open sessions. */
export const sessionsMax = 4096
/** How long a client retries by default. After that time without use, a session may have to make room. */
export const retryMillisDefault = 30_000
/**
 * The maximum number of sessions that a leader ends in one log entry. Ending a session deletes its stored
 * results, so a larger entry would block the thread for longer.
 */
export const entrySessionsMax = 64
/**
 * The maximum number of results that a session keeps for retries. The sequence numbers of a client's pending
 * writes span at most half this number. So this limit does not drop a result that a retry still needs.
 */
export const sessionResultsMax = 128
/** The maximum bytes of results kept per session. The newest result is always kept. */
export const sessionResultBytesMax = mebibyte

// ── Watching, and leases (SPEC §22, §23) ─────────────────────────────────────────────────────────

/** The bounds of the watch history's size. Even the minimum has room for the largest transaction. */
export const historyBytesMin = 8 * mebibyte
export const historyBytesMax = 64 * 1024 * mebibyte
export const historyBytesDefault = 64 * mebibyte
/** The maximum number of leases. */
export const leasesMax = 16_384
/**
 * When a client loses access, the time to live of its leases is capped at this value. Those leases must be
 * gone within 60 s. A cap of 50 s leaves the leader 10 s to notice the expiry and end them.
 */
export const orphanedLeaseMillis = 50_000
/**
 * The maximum number of keys per lease. When a lease ends, all its keys are deleted at once, which blocks the
 * thread. This limit keeps that pause short.
 */
export const leaseKeysMax = 1_024
/** The bounds of a lease's time to live. */
export const leaseMillisMin = 1_000
export const leaseMillisMax = 30 * 24 * 60 * 60_000
/** The bounds of a key's time to live: one second to ten years (SPEC §28). */
export const ttlMillisMin = 1_000
export const ttlMillisMax: number = 3_653 * 24 * 60 * 60_000
/** The highest deadline that the formats accept, in Unix milliseconds. */
export const deadlineMax: number = 2 ** 48 - 1
/** The most expired keys that one log entry deletes. */
export const expiryKeysMax = 1_024

/**
 * The maximum size of one value in a snapshot. No leader can refuse what a program's own state machine
 * stores, so this limit is far above that of a put. Releases up to 1.11.0 neither write nor read over 8 MiB.
 */
export const stateValueBytesMax = 1024 * mebibyte

// ── The log (SPEC §7–§10) ────────────────────────────────────────────────────────────────────────

/** The bytes that a log entry adds to its payload: 9 for the proposal envelope, and 34 for encryption. */
export const proposalOverheadBytes = 9 + 34
/** The maximum size of one entry's data. Any single request fits, and batches are cut to stay within it. */
export const entryDataBytesMax = 8 * mebibyte

/**
 * The maximum number of operations in the entries that share a sync (`engine/Weight`). The thread applies an
 * entry without a pause, and this many operations take some tens of milliseconds.
 */
export const syncOperationsMax = 1_024
/** The maximum total size of the responses to one batch. */
export const batchAnswerBytesMax = 16 * mebibyte
/** Entries are applied in groups called *runs*. A run ends once its responses reach this total size. */
export const runAnswerBytesMax = 8 * mebibyte

// ── A log in a database (SPEC §25) ───────────────────────────────────────────────────────────────

/** The maximum bytes of entries and records in one commit. The largest entry fits, with room to spare. */
export const sharedCommitBytesMax = 2 * entryDataBytesMax
/** The maximum length of a shared log's name, in characters. */
export const sharedLogNameMax = 255

// ── The disk (SPEC §8) ───────────────────────────────────────────────────────────────────────────

/** The page size of both the log environment and the state environment. */
export const lmdbPageBytes = 8 * kibibyte
/**
 * The maximum bytes of keys and values that are applied but still wait to be written to the state file. The
 * limit is checked only between groups of applied entries, so one group can exceed it. Bytes that are already
 * being committed do not count, so memory can hold twice this amount in total.
 */
export const stateWaitingBytesMax = 16 * mebibyte
/**
 * The maximum number of changed keys that are waiting to be written to the state file. The number is limited
 * because passing the keys to LMDB blocks the thread. The limit is checked between groups of applied entries,
 * so one group can exceed it.
 */
export const stateWaitingCountMax = 8_192
/**
 * The maximum bytes that one run (a group of entries applied together) adds to the next state commit. A run
 * adds the values in its entries, and the responses that are kept for retries. A run checks the size of its
 * responses only after each whole entry. So the responses can exceed `runAnswerBytesMax` by one entry's
 * responses, which take at most `batchAnswerBytesMax`.
 */
export const stateRunBytesMax = entryDataBytesMax + runAnswerBytesMax + batchAnswerBytesMax
/**
 * When a node receives a snapshot, it writes this many bytes of rows in each commit. While one commit runs,
 * the node can buffer the same amount for the next commit.
 */
export const stagedBatchBytes = 4 * mebibyte
/**
 * The lowest allowed value of the setting `freeBytesHalt`, the free disk space below which a node stops. This
 * much space is enough for an LMDB commit to copy 1,000 pages.
 */
export const freeBytesHaltMin = 8 * mebibyte

// ── Slow links (SPEC §9) ─────────────────────────────────────────────────────────────────────────

/**
 * A transfer that keeps this rate is not given up, not repeated, and deposes nobody. It is what a link of
 * 1 Mbit/s carries after the headers of TCP and TLS, with a margin.
 */
export const linkBytesPerMilliMin = 100

// ── Between members ──────────────────────────────────────────────────────────────────────────────

/** The maximum size of a frame between members. A message that holds one entry of the maximum size fits. */
export const frameBytesMax = entryDataBytesMax + 64 * kibibyte
/**
 * The maximum size of the entries in one Raft append message.
 *
 * A new log begins with one entry for each initial voter. These entries must fit in one message, so that a
 * node receives all of them or none. A node with only some of these entries would know too few voters, and
 * would mistake a minority for a majority. That node could then help elect a leader that lacks the remaining
 * entries.
 */
export const appendBytesMax = mebibyte
/** The maximum number of voters in a new cluster. More voters can be added later. */
export const foundingVotersMax = 7
/** The maximum number of strangers that a node tracks. A stranger is a peer not on the member list. */
export const strangersMax = 64
/** The maximum number of sessions of one owner: a grant, or all callers without a grant together. */
export const ownedSessionsMax = 1_024
/** The maximum number of clients that have access. */
export const grantsMax = 1_024
/** The maximum number of prefixes of one client. */
export const grantPrefixesMax = 32
/** The maximum total size of all clients' prefixes besides their first, so that the list fits in a frame. */
export const otherPrefixesBytesMax = 4 * mebibyte
/** The maximum bytes of snapshot data in one frame. A larger chunk is sent as several frames. */
export const snapshotFrameBytesMax = 256 * kibibyte
/** The greatest term that a message may carry. No cluster will ever run that many elections. */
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
