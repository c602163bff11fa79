/**
 * Updates the store when a request is applied or a lease ends. Each request and each ended lease gets its own
 * revision. The changes are recorded for watchers (SPEC §7, §22, §23).
 *
 * Proof: `Applier.test.ts`, `test/domain/store/watch/History.test.ts`.
 */

import type { Counters } from "../../base/telemetry/Counters.ts"
import type { KeyLookup } from "../../encryption/Envelope.ts"
import type { GroupId, LogIndex } from "../../Ids.ts"
import type { StateTransaction } from "../../storage/StateTransaction.ts"
import type { Expire } from "../../store/expiry/ExpireCommand.ts"
import type { RaiseRevision } from "../../store/kv/RevisionCommand.ts"
import type { EndLeases, LeaseCommand } from "../../store/lease/LeaseCommand.ts"
import * as LeaseTable from "../../store/lease/LeaseTable.ts"
import type { ChangeFeed } from "../../store/watch/ChangeFeed.ts"
import * as History from "../../store/watch/History.ts"
import type { KeepHistory } from "../../store/watch/HistoryCommand.ts"
import { NotedChanges } from "../../store/watch/NotedChanges.ts"
import type { AppliedOutcome } from "../engine/Outcome.ts"
import type { ReplicatedState } from "./ReplicatedState.ts"
import { type Reading, SealedValueStore } from "./SealedValueStore.ts"

/** The context of the commit in progress. */
export interface CommitContext {
  readonly groupId: GroupId
  readonly keys: KeyLookup
  readonly counters: Counters
  readonly feed: ChangeFeed
  readonly transaction: StateTransaction
  readonly hasChecksums?: boolean | undefined
  /** The in-memory state, which these functions update in place. */
  readonly state: ReplicatedState
}

/**
 * Runs `body` against the store as one request. Then saves the new revision, and records the changes so that
 * watchers can read them.
 */
export function change<A>(changing: CommitContext, body: (store: SealedValueStore) => A): A {
  const { feed, state, transaction } = changing
  const { history } = state
  const isKept = History.isKept(history)
  const changeLog = isKept || feed.hasKeyWaits ? new NotedChanges() : undefined
  const store = new SealedValueStore(transaction, readingOf(changing), changeLog)
  const result = unlessDamaged(store, body)
  const { revision } = store
  if (!isKept && revision > state.applied.revision) feed.noteGap(revision)
  state.applied = { ...state.applied, revision }
  state.sealed("storage", store.sealCount)
  if (changeLog?.isEmpty !== false) return result
  const changes = { revision, rows: changeLog.rows() }
  feed.noteKeys(changes)
  if (!isKept) return result
  state.history = History.grown(transaction, history, changes)
  feed.note(changes)
  return result
}

/** Throws the damage that `body` met, whatever `body` itself returned or threw. */
function unlessDamaged<A>(store: SealedValueStore, body: (store: SealedValueStore) => A): A {
  try {
    const result = body(store)
    if (store.damage === undefined) return result
  } catch (error) {
    if (store.damage === undefined) throw error
  }
  throw store.damage
}

const readingOf = ({ counters, groupId, hasChecksums, keys, state }: CommitContext): Reading => ({
  counters,
  groupId,
  keys,
  hasChecksums,
  sidecar: state.sidecar,
  revision: state.applied.revision,
  isSole: state.members.byId.size === 1
})

/** Drops the next part of the watch history that the latest purge covers. Throws `RecordCorrupted`. */
export function purgeHistory(changing: CommitContext): void {
  const { state, transaction } = changing
  if (state.purge === undefined) return
  state.history &&= History.purged(
    transaction,
    state.history,
    state.purge.revision,
    readingOf(changing)
  )
}

/** Trims the watch history, as the last step of an entry. Throws `RecordCorrupted`. */
export function trimHistory(changing: CommitContext): void {
  const { state, transaction } = changing
  state.history &&= History.trimmed(transaction, state.history, readingOf(changing))
}

/** Applies a history command, a lease command, `Expire` or `RaiseRevision`. */
export function apply(
  changing: CommitContext,
  command: Expire | KeepHistory | LeaseCommand | RaiseRevision,
  index: LogIndex
): AppliedOutcome {
  const { feed, groupId, state, transaction } = changing
  switch (command._tag) {
    case "KeepHistory": {
      const { revision } = state.applied
      const previous = state.history
      state.history = History.kept(previous, command, { index, revision })
      if (History.isKept(previous) && command.bytesMax === 0) {
        const dropped = { since: previous.since, until: state.history.since }
        feed.backlog.stage(transaction, dropped, feed.since)
      }
      return { _tag: "HistoryKept" }
    }
    case "RaiseRevision":
      // The skipped revisions have no changes, so the history and the feed stay complete.
      if (command.atLeast > state.applied.revision) {
        state.applied = { ...state.applied, revision: command.atLeast }
      }
      return { _tag: "RevisionRaised" }
    case "Expire": {
      const deletions = change(changing, (store) =>
        command.deadlines.filter((deadline) => store.expire(deadline))
      )
      return { _tag: "KeysExpired", count: deletions.length }
    }
    case "GrantLease":
      return { _tag: "LeaseGranted", outcome: LeaseTable.grant(transaction, groupId, command) }
    case "EndLeases":
      return { _tag: "LeasesEnded", count: endLeases(changing, command) }
    case "RecordLeaseTimes":
      LeaseTable.recordTimes(transaction, groupId, command)
      return { _tag: "LeaseTimesRecorded" }
  }
}

/**
 * Removes each lease and its keys. Each lease gets its own revision. Returns the number of leases removed.
 */
function endLeases(changing: CommitContext, { leaseIds }: EndLeases): number {
  const { groupId, transaction } = changing
  let count = 0
  for (const leaseId of leaseIds) {
    const keys = LeaseTable.end(transaction, groupId, leaseId)
    if (keys === undefined) continue
    count += 1
    change(changing, (store) => {
      for (const key of keys) store.remove(key)
    })
  }
  return count
}
