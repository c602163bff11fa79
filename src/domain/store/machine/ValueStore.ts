/**
 * A state machine's view of the replicated store: plaintext values by key, with revisions.
 *
 * The store, not the state machine, encrypts values (SPEC §5), assigns revisions, and commits each change
 * together with the applied index. A view is valid for one call only. Do not modify the bytes that you pass
 * in or get back. A key has 1 to 1,024 bytes; any other length is a bug in the state machine and stops the
 * node.
 *
 * The implementation is in `src/domain/replication/apply/`. Proof: `test/domain/replication/apply/`.
 */
import type { LeaseId, Revision } from "../../Ids.ts"

/** The revisions at which a key was created and last written. */
export interface KeyRevisions {
  /** The revision of the last request that wrote this key. */
  readonly revision: Revision
  /** The revision of the request that created this key. */
  readonly createRevision: Revision
}

/** A value as a read returns it, with the revisions of its key. */
export interface StoredValue extends KeyRevisions {
  /** The bytes of the value, already decrypted. */
  readonly value: Uint8Array
  /**
   * The key's lease, or `null` if it has none. Only a read with `withExpiry` sets this field. A custom
   * store may never set it, so an absent field means that the lease is unknown.
   */
  readonly lease?: LeaseId | null
  /** The key's deadline in Unix milliseconds, if it has one. Only a read with `withExpiry` sets it. */
  readonly expiresAt?: number
}

/** One entry of a range: a key with its value and revisions. */
export interface KeyedValue extends StoredValue {
  /** The whole key, including any prefix that the range selected. */
  readonly key: Uint8Array
}

/** Selects the keys that a state machine reads with `range`, and limits the size of the page. */
export interface RangeQuery {
  /** The lower bound, which is included. Keys are ordered as unsigned bytes. */
  readonly from: Uint8Array
  /** The upper bound, which is excluded. With `undefined`, the range extends past the last key. */
  readonly until: Uint8Array | undefined
  /** The maximum number of entries; at least 1. */
  readonly limit: number
  /** The maximum total size of a page's keys and values. The first entry is returned even if it is larger. */
  readonly bytesMax: number
}

/** One page of a range, as a state machine reads it. */
export interface RangePage {
  /** The entries in ascending order of their keys. */
  readonly entries: ReadonlyArray<KeyedValue>
  /** False if a limit cut the page short. In that case the page is not empty, and more entries follow. */
  readonly isComplete: boolean
}

/**
 * A state machine's read-only view of the store. The view is valid for one call only. Do not modify the bytes
 * that it returns.
 */
export interface ValueReader {
  /** The store's revision, which increases by one with every request that changes the store. */
  readonly revision: Revision
  /**
   * Returns `undefined` if the key does not exist. Throws `ValueCorrupted` if the stored bytes cannot be
   * decoded or decrypted.
   */
  readonly get: (key: Uint8Array) => StoredValue | undefined
  /** Reads the revisions without returning the value. Throws `ValueCorrupted` if they may be damaged. */
  readonly revisionsOf: (key: Uint8Array) => KeyRevisions | undefined
  /** Returns the first entries that fit the limits, and decrypts only those. Throws `ValueCorrupted`. */
  readonly range: (query: RangeQuery) => RangePage
}

/**
 * A state machine's view of the store while it applies one request. Reads see what the same request has
 * already written. All writes of the request share one revision.
 *
 * If a call meets a damaged row, the node halts at this request, even if you catch the error.
 *
 * A key has 1 to 1,024 bytes; any other length halts the node. Do not modify the bytes that you pass in.
 */
export interface ValueStore extends ValueReader {
  /**
   * Writes a value and returns this request's revision. If you pass a `lease`, the key is deleted when the
   * lease ends. The lease must have room for the key. If you pass no lease, the key is detached from its
   * current lease.
   */
  readonly put: (key: Uint8Array, value: Uint8Array, lease?: LeaseId) => Revision
  /** Removes a key. Returns false and changes nothing if the key does not exist. */
  readonly remove: (key: Uint8Array) => boolean
  /**
   * Returns why the keys cannot be attached to the lease, or `undefined` if they can. A store without leases
   * does not have this method.
   */
  readonly leaseProblem?: (
    lease: LeaseId,
    keys: ReadonlyArray<Uint8Array>
  ) => "unknown" | "full" | undefined
}
