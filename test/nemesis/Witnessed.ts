/**
 * What watchers, lease holders and lock holders observed, in addition to the history of calls. All times
 * come from the same clock as the recorder's.
 */

/** A change to one key. A change without a value is a removal. */
export interface Change {
  readonly key: string
  readonly value?: string | undefined
  /** For a put: the revision that created the key. */
  readonly createRevision?: number | undefined
}

/** An event that a watcher received. An event without changes is a mark: nothing up to it is missing. */
export interface Told {
  readonly revision: number
  readonly at: number
  readonly changes: ReadonlyArray<Change>
}

/** One watch, from its request to its last event. */
export interface Watched {
  readonly watcher: string
  readonly askedAt: number
  /** The first revision requested. If it is omitted, the watch receives only new changes. */
  readonly from?: number | undefined
  readonly told: ReadonlyArray<Told>
}

/** One lease with one key, which only its holder writes. */
export interface Leased {
  readonly holder: string
  readonly key: string
  readonly ttlMillis: number
  /** The times at which the grant and each acknowledged renewal were sent. */
  readonly keptAt: ReadonlyArray<number>
  /** When the holder received `LeaseUnknown`. */
  readonly unknownAt?: number | undefined
  /** When the holder sent the revocation. */
  readonly revokedAt?: number | undefined
  /** When the holder stopped renewing the lease. */
  readonly givenUpAt?: number | undefined
  /** The start time of the last read that still found the key. */
  readonly thereAt?: number | undefined
}

/** One turn at a lock, as its holder observed it. */
export interface Turn {
  readonly holder: string
  readonly fencing: number
  readonly beganAt: number
  /** When the turn finished or was interrupted. */
  readonly endedAt: number
  /** Whether the holder received `LockLost`. */
  readonly isLost: boolean
}

export interface Witnessed {
  readonly watched: ReadonlyArray<Watched>
  readonly leased: ReadonlyArray<Leased>
  readonly turns: ReadonlyArray<Turn>
  /**
   * When the cluster was healed, and the number of elections from then until all leases had ended. It is set
   * only after every watcher has received the final revision.
   */
  readonly healed?: { readonly at: number; readonly elections: number } | undefined
}

/** Mutable: filled in as events happen, so that the records survive a failed episode. */
export interface Notes extends Witnessed {
  readonly watched: Array<Watched>
  readonly leased: Array<Leased>
  readonly turns: Array<Turn>
  healed: Witnessed["healed"]
}

export const begin = (): Notes => ({ watched: [], leased: [], turns: [], healed: undefined })

export const nothing: Witnessed = begin()

/** Whether the witnesses have recorded enough leases and turns for a verdict. */
export const isEnough = ({ leased, turns }: Witnessed): boolean =>
  leased.length >= leasesMin && turns.length >= turnsMin

const leasesMin = 1
const turnsMin = 2

export const summary = ({ leased, turns, watched }: Witnessed): string =>
  `${watched.length} watchers, ${leased.length} leases, ${turns.length} turns at the lock, ${turns.filter(({ isLost }) => isLost).length} lost`

/** The prefix of all keys that have a lease. */
export const leasePrefix = "leased-"
export const lockName = "the-lock"

/** Returns whether a change comes from a lock or the end of a lease, which the history has no call for. */
export const isBeside = ({ key, value }: Change): boolean =>
  key.startsWith(`${lockName}/`) || (key.startsWith(leasePrefix) && value === undefined)

/** Returns the revisions that no call of the history created. */
export const revisionsBeside = ({ watched }: Witnessed): ReadonlySet<number> =>
  new Set(
    watched.flatMap(({ told }) =>
      told.flatMap(({ changes, revision }) =>
        changes.length > 0 && changes.every(isBeside) ? [revision] : []
      )
    )
  )
