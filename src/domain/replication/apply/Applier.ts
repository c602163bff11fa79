/**
 * Applies committed entries to the state in order. Each entry is applied atomically (SPEC §11).
 *
 * One commit covers several consecutive entries (a run). The commit writes their values, the encryption state
 * (the sidecar), the writer registry and the applied index. If an entry fails, the applied index stays just
 * before that entry.
 *
 * `ApplyHook` decrypts the entries above the cutover index. When the node applies the cutover marker,
 * it first starts to seal new proposals (`WrapFlag`), and only then exposes the new applied index.
 * Proof: `Applier.test.ts`.
 */

import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import type { Counters } from "../../base/telemetry/Counters.ts"
import type { Command } from "../../encryption/Command.ts"
import type { KeyLookup } from "../../encryption/Envelope.ts"
import * as FullRotation from "../../encryption/FullRotation.ts"
import * as KeyDates from "../../encryption/KeyDates.ts"
import * as SidecarState from "../../encryption/SidecarState.ts"
import type * as WriterRegistry from "../../encryption/WriterRegistry.ts"
import type { GroupId, Revision } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import * as Level from "../../membership/level/Level.ts"
import * as Members from "../../membership/members/Members.ts"
import type { Purge } from "../../storage/PurgeRecord.ts"
import type { StateReader, StateTransaction, Table } from "../../storage/StateTransaction.ts"
import type { ValueReader, ValueStore } from "../../store/machine/ValueStore.ts"
import type { RetryDoubts } from "../../store/session/RetryDoubts.ts"
import type * as SessionRecord from "../../store/session/SessionRecord.ts"
import * as SessionTable from "../../store/session/SessionTable.ts"
import { SessionWrites } from "../../store/session/SessionWrites.ts"
import { ChangeFeed } from "../../store/watch/ChangeFeed.ts"
import * as ChangeReading from "../../store/watch/ChangeReading.ts"
import { type AppliedOutcome, answerBytesOf, type RequestOutcome } from "../engine/Outcome.ts"
import type * as Payload from "../log/Payload.ts"
import type { SessionId, SessionSequence } from "../log/Request.ts"
import type { Entry } from "../raft/Entry.ts"
import type { Position } from "../raft/Position.ts"
import { asApplyFailure, NeedsFormat, NeedsKeys, thrownByMachine } from "./ApplyErrorMapping.ts"
import * as ApplyHook from "./ApplyHook.ts"
import {
  changeAccess,
  changeEncryption,
  changeMembership,
  changeRotation,
  register
} from "./ControlEntries.ts"
import type { ApplyFailure } from "./Errors.ts"
import { isApplyFailure } from "./Errors.ts"
import * as PurgeSteps from "./PurgeSteps.ts"
import type { ReplicatedState } from "./ReplicatedState.ts"
import * as RewriteSteps from "./RewriteSteps.ts"
import * as SealedValueStore from "./SealedValueStore.ts"
import * as StoreChanges from "./StoreChanges.ts"

/** What an applier needs from its node: the data keys, the state machine and the store. */
export interface Parts {
  readonly groupId: GroupId
  readonly keys: KeyLookup
  readonly machine: {
    readonly apply: (request: Uint8Array, store: ValueStore) => Uint8Array
    readonly canApply?: (request: Uint8Array, level: number) => boolean
    readonly read: (query: Uint8Array, store: ValueReader) => Uint8Array
  }
  readonly store: {
    readonly reader: StateReader
    readonly hasChecksums?: () => boolean
    readonly transact: <A>(body: (transaction: StateTransaction) => A) => A
  }
  readonly counters: Counters
  /** Returns the format version of this node's log. */
  readonly logFormat: () => number
  /**
   * Called when the applier finds that log encryption is on, before the new applied index becomes visible.
   */
  readonly onCutOver: (cause: "startUp" | "markerApplied" | "snapshotInstalled") => void
  /** Verifies each row that the rewrite visits. */
  readonly checkRow?: RewriteSteps.CheckRow
  /** Set only in a recovery. Without it, an entry that needs a damaged record of a session fails. */
  readonly doubts?: RetryDoubts | undefined
}

/** The outcomes of the applied entries, and the reason why the next entry was not applied. */
export interface Run {
  /** One outcome per applied entry, in order. */
  readonly outcomes: ReadonlyArray<AppliedOutcome>
  /** The data keys that the next entry introduces. The caller must unwrap them, then retry the entry. */
  readonly missingKeys: ReadonlyArray<SidecarState.WrappedKey>
  /**
   * The version of the log format that the next entry needs. The caller must upgrade the log, then retry the
   * entry.
   */
  readonly missingFormat: number | undefined
  /** Why the next entry cannot be applied. No later entry is applied either. */
  readonly failure: ApplyFailure | undefined
}

const nothing = { missingKeys: [], missingFormat: undefined, failure: undefined }

/** The result of an attempt that committed its entries. */
interface Committed {
  readonly _tag: "Committed"
  readonly outcomes: ReadonlyArray<AppliedOutcome>
}

/** An attempt that committed nothing, because it stopped at the entry at `offset`. */
interface Stopped extends Omit<Run, "outcomes"> {
  readonly _tag: "Stopped"
  readonly offset: number
}

/** A node creates a new applier at each start. Only the engine's fiber mutates it, but any fiber may read. */
export class Applier {
  private readonly parts: Parts
  private readonly writes = new SessionWrites()
  private state: ReplicatedState
  /** The most recent changes, and the watchers that wait for more. */
  readonly feed: ChangeFeed

  /** Creates an applier for `state`. Calls `onCutOver` at once if the log is already encrypted. */
  constructor(parts: Parts, state: ReplicatedState) {
    this.parts = parts
    this.state = state
    this.feed = new ChangeFeed((state.applied.revision + 1) as Revision)
    if (state.sidecar.raftEnvelopeCutoverIndex !== 0) parts.onCutOver("startUp")
  }

  get position(): Position {
    return this.state.applied
  }

  get revision() {
    return this.state.applied.revision
  }

  get sidecar(): SidecarState.SidecarState {
    return this.state.sidecar
  }

  get registry(): WriterRegistry.WriterRegistry {
    return this.state.registry
  }

  get members(): Members.Members {
    return this.state.members
  }

  get seals() {
    return this.state.seals
  }

  /** When the data keys were created, if known. */
  get keyDates() {
    return this.state.keyDates
  }

  /** The size and first revision of the watch history, or `undefined` if no history is kept. */
  get history() {
    return this.state.history
  }

  /** The progress of the rewrite, which reseals all rows under the active DEK. */
  get resealing() {
    return this.state.resealing
  }

  /** The progress of the latest full rotation, which replaces all data keys. */
  get rotation(): FullRotation.FullRotation | undefined {
    return this.state.rotation
  }

  /** The progress of the latest purge. */
  get purge(): Purge | undefined {
    return this.state.purge
  }

  /**
   * Replaces the applied state with a snapshot's state. Call this after the snapshot is installed and its
   * data keys are unwrapped. If the snapshot was taken after the cutover, this method first makes the node
   * seal new proposals (`WrapFlag`), and then exposes the new applied index (SPEC §13).
   */
  restore(state: ReplicatedState): void {
    invariant(state.applied.index > this.position.index, "a snapshot is above the applied index")
    if (state.sidecar.raftEnvelopeCutoverIndex !== 0) this.parts.onCutOver("snapshotInstalled")
    this.state = state
    this.writes.forget()
    this.feed.restart((state.applied.revision + 1) as Revision)
  }

  /** Returns the next page of changes to the queried keys. Throws `ValueCorrupted` if a value is damaged. */
  readChanges(query: ChangeReading.ChangeQuery): ChangeReading.ChangePage {
    const reading = this.reading()
    const reader = this.valueRows
    const open = (stored: Uint8Array, key: Uint8Array) =>
      SealedValueStore.open(stored, key, reading)
    return ChangeReading.read({ feed: this.feed, reader, newest: this.revision, open }, query)
  }

  /** Runs a query against the applied state. Throws `ValueCorrupted` if a value is damaged. */
  read(query: Uint8Array): Uint8Array {
    return this.parts.machine.read(query, SealedValueStore.reader(this.valueRows, this.reading()))
  }

  /** Reads a range's current rows without decrypting them. Throws `ValueCorrupted` if a row is damaged. */
  readRows(query: SealedValueStore.PageQuery): SealedValueStore.StoredPage {
    const reading = this.reading()
    // Keep references to the data keys. The caller decrypts the rows later, and a DEK may be retired by then.
    const dataKeys = new Map(reading.sidecar.keys.map(({ id }) => [id, reading.keys(id)]))
    const keys = dataKeys.get.bind(dataKeys)
    return SealedValueStore.storedPage(this.valueRows, { ...reading, keys }, query)
  }

  /** Returns the lease or the deadline of a key, if it has either. Throws `ValueCorrupted`. */
  lifetimeOf(key: Uint8Array): ReturnType<typeof SealedValueStore.lifetimeOf> {
    return SealedValueStore.lifetimeOf(this.valueRows, key, this.parts.groupId)
  }

  private get valueRows(): StateReader {
    return SealedValueStore.forQueries(this.parts.store.reader)
  }

  private reading(): SealedValueStore.Reading {
    const { counters, groupId, keys } = this.parts
    const hasChecksums = this.parts.store.hasChecksums?.()
    return {
      counters,
      keys,
      groupId,
      hasChecksums,
      sidecar: this.state.sidecar,
      revision: this.revision
    }
  }

  /** Returns a client's session, with the index of the last applied entry that used it. */
  session(sessionId: SessionId): Payload.IdleSession | undefined {
    return SessionTable.seen(this.parts.store.reader, this.parts.groupId, sessionId)
  }

  /** Returns the newest write whose result a session holds. Throws `RecordCorrupted` and `ValueCorrupted`. */
  newestWrite(sessionId: SessionId): SessionSequence | undefined {
    return new SessionWrites().newest(this.parts.store.reader, this.context(this.state), sessionId)
  }

  /** Throws `RecordCorrupted` if a purge's next step through the history would. Changes nothing. */
  rehearsePurge(): void {
    try {
      this.parts.store.transact((transaction): never => {
        StoreChanges.purgeHistory(this.changing(this.state.copy(), transaction))
        throw rollback
      })
    } catch (error) {
      if (error !== rollback) throw error
    }
  }

  /** Returns true if the state machine can read this request, or if the machine has no `canApply` method. */
  canApply(request: Uint8Array): boolean {
    return this.parts.machine.canApply?.(request, this.members.level) !== false
  }

  /**
   * Applies a request to the current state, then discards the changes. Returns false if the request is
   * unreadable or causes an exception. Use this dry run to check an untrusted request before proposing it.
   */
  tryApply(request: Uint8Array): boolean {
    return this.canApply(request) && this.rehearse(request) === undefined
  }

  /** Returns false if the write's session answers it. Throws `RecordCorrupted` and `ValueCorrupted`. */
  isNewWrite(write: SessionSequence): boolean {
    return this.writes.find(this.parts.store.reader, this.context(this.state), write)._tag === "New"
  }

  /** Returns what applying and storing a request would throw now, if anything. Changes nothing. */
  rehearse(request: Uint8Array): { readonly error: unknown } | undefined {
    try {
      return this.parts.store.transact((plain): never => {
        const [state, transaction] = [this.state.copy(), reachingRows(plain)]
        this.applyContent(request, state, transaction)
        StoreChanges.trimHistory(this.changing(state, transaction))
        throw rollback
      })
    } catch (error) {
      return error === rollback ? undefined : { error }
    } finally {
      this.feed.drop()
    }
  }

  /**
   * Applies as many entries as possible in one commit. Stops early if the results reach
   * `Limits.runAnswerBytesMax` or if `isOver` returns true. Both conditions are checked only after an entry,
   * so the first entry is always attempted. Throws `StateWriteFailure` if the commit fails.
   */
  apply(entries: ReadonlyArray<Entry>, isOver = never): Run {
    let until = entries.length
    let endsRun = isOver
    let stoppedBy: Omit<Run, "outcomes"> = nothing
    while (until > 0) {
      const attempt = this.commit(entries, { until, isOver: endsRun })
      if (attempt._tag === "Committed") {
        const { outcomes } = attempt
        // `stoppedBy` says why the entry at `until` cannot be applied. A limit may have ended this commit
        // before that entry. In that case, leave it to a later call to return the reason.
        return outcomes.length < until ? { outcomes, ...nothing } : { outcomes, ...stoppedBy }
      }
      until = attempt.offset
      stoppedBy = attempt
      // One entry could not be applied, so the commit was rolled back. Retry only the entries before it. They
      // have already run within the time limit, so the retry ignores that limit. With the limit, the retry
      // could stop early, and the next call would reach the failing entry and roll back again.
      endsRun = never
    }
    return { outcomes: [], ...stoppedBy }
  }

  /**
   * Applies at most the first `until` entries in one commit. If an entry cannot be applied, commits nothing
   * and returns that entry's offset.
   */
  private commit(
    entries: ReadonlyArray<Entry>,
    { isOver, until }: { readonly until: number; readonly isOver: () => boolean }
  ): Committed | Stopped {
    const next = this.state.copy()
    const outcomes: Array<AppliedOutcome> = []
    try {
      this.parts.store.transact((transaction) => {
        let answerBytes = 0
        while (outcomes.length < until) {
          const outcome = this.applyEntry(entries[outcomes.length]!, next, transaction)
          outcomes.push(outcome)
          answerBytes += answerBytesOf(outcome)
          if (answerBytes >= Limits.runAnswerBytesMax || isOver()) break
        }
        next.save(transaction, this.state)
      })
    } catch (error) {
      this.writes.forget()
      this.feed.drop()
      const offset = outcomes.length
      if (error instanceof NeedsKeys) {
        return { _tag: "Stopped", offset, ...nothing, missingKeys: error.keys }
      }
      if (error instanceof NeedsFormat) {
        return { _tag: "Stopped", offset, ...nothing, missingFormat: error.format }
      }
      if (!isApplyFailure(error)) throw error
      return { _tag: "Stopped", offset, ...nothing, failure: error }
    }
    if (next.sidecar.raftEnvelopeCutoverIndex !== 0) this.parts.onCutOver("markerApplied")
    const retiredKeys = SidecarState.retiredSince(this.state.sidecar, next.sidecar)
    const { purge } = this.state
    this.state = next
    this.feed.tell(next.history?.bytesMax ?? 0)
    // An idle watcher must pass the revision of a purge before the history drops that revision.
    if (next.purge?.begunIndex !== purge?.begunIndex)
      this.feed.mark((this.revision + 1) as Revision)
    if (next.purge !== purge && next.history !== undefined) {
      this.feed.dropBefore(next.history.since)
      this.feed.backlog.clear()
    }
    // The feed's in-memory changes may be sealed under a data key that was just retired, so drop them.
    // Watchers then read those changes from the stored history, which is sealed under a newer key.
    if (retiredKeys.length > 0) this.feed.restart((this.revision + 1) as Revision)
    this.parts.counters.entriesApplied += outcomes.length
    return { _tag: "Committed", outcomes }
  }

  private applyEntry(
    entry: Entry,
    state: ReplicatedState,
    transaction: StateTransaction
  ): AppliedOutcome {
    const expectedIndex = state.applied.index + 1
    invariant(entry.index === expectedIndex, "entries are applied in order, each exactly once")
    let outcome: AppliedOutcome
    try {
      outcome = this.dispatch(entry, state, transaction)
      StoreChanges.trimHistory(this.changing(state, transaction))
    } catch (error) {
      throw asApplyFailure(error, entry, this.parts.groupId)
    }
    state.applied = { ...state.applied, index: entry.index, term: entry.term }
    return outcome
  }

  private dispatch(
    entry: Entry,
    state: ReplicatedState,
    transaction: StateTransaction
  ): AppliedOutcome {
    switch (entry.kind) {
      case "noop":
        return { _tag: "Noop" }
      case "registration":
        return register(entry, state, this.parts.groupId)
      case "membership":
        return changeMembership(entry, state, this.parts.groupId)
      case "normal": {
        const payload = this.payloadOf(entry, state.sidecar)
        if (SidecarState.isEntrySealed(state.sidecar, entry.index)) state.sealed("raft")
        const { doubts } = this.parts
        const apply = () => this.applyPayload(entry, payload, state, transaction)
        if (doubts === undefined) return apply()
        return doubts.around(payload, entry.index, apply) ?? { _tag: "Noop" }
      }
    }
  }

  private applyPayload(
    entry: Entry,
    payload: Payload.Payload,
    state: ReplicatedState,
    transaction: StateTransaction
  ): AppliedOutcome {
    switch (payload._tag) {
      case "Requests":
        return this.applyRequests(entry, payload.requests, state, transaction)
      case "OpenSession": {
        const opening = { sessionId: payload.sessionId, index: entry.index }
        const outcome = SessionTable.open(transaction, this.parts.groupId, opening)
        return { _tag: "SessionOpened", outcome }
      }
      case "ExpireSessions": {
        this.writes.forget()
        const isSole = state.members.byId.size === 1
        const count = SessionTable.expire(transaction, this.parts.groupId, payload.sessions, {
          isSole
        })
        return { _tag: "SessionsExpired", count }
      }
      case "RaiseLevel": {
        if (payload.level > this.parts.logFormat()) throw new NeedsFormat(payload.level)
        const { members, outcome } = Members.raised(state.members, payload)
        state.members = members
        if (members.level === Level.rewrite) state.beginCounting()
        if (members.level === Level.sealingCopies) {
          // Sessions count their results in another way from here on, and no leader proposes steps.
          this.writes.forget()
          if (state.resealing?.endedIndex === 0) RewriteSteps.leaveToCopies(state, entry.index, 0)
        }
        return { _tag: "Level", outcome }
      }
      case "GrantAccess":
      case "ChangeAccess":
      case "RevokeAccess":
      case "ClusterKeySeen":
      case "OpenAccess":
        return changeAccess(payload, state, transaction)
      case "RenewClusterKey":
        // A renewal answers a leak, which may include the keys of a running rotation.
        state.rotation = FullRotation.restarted(state.rotation, entry.index)
        return changeAccess(payload, state, transaction)
      case "BeginRotation":
      case "FinishRotation":
        return changeRotation(payload, entry, state)
      case "DateKeys":
        state.keyDates = KeyDates.dated(state.keyDates, payload, state.sidecar.keys)
        return { _tag: "KeysDated" }
      case "BeginReseal":
      case "ResealAll":
      case "Reseal": {
        const reading = { ...this.reading(), sidecar: state.sidecar }
        this.writes.forget()
        const outcome = RewriteSteps.apply(payload, entry.index, state, {
          transaction,
          reading,
          checkRow: this.parts.checkRow
        })
        return { _tag: "Resealing", outcome }
      }
      case "BeginPurge":
      case "PurgeResults":
      case "PurgeHistory":
      case "FinishPurge":
        PurgeSteps.apply(this.changing(state, transaction), this.writes, payload, entry.index)
        return { _tag: "Purged" }
      case "KeepHistory":
      case "GrantLease":
      case "RaiseRevision":
      case "Expire":
      case "EndLeases":
      case "RecordLeaseTimes":
        return StoreChanges.apply(this.changing(state, transaction), payload, entry.index)
      default:
        return this.applyCommand(entry, payload, state)
    }
  }

  private payloadOf(entry: Entry, sidecar: SidecarState.SidecarState): Payload.Payload {
    return ApplyHook.openPayload(entry, sidecar, this.parts)
  }

  private applyCommand(entry: Entry, command: Command, state: ReplicatedState): AppliedOutcome {
    return changeEncryption(command, entry, state, this.parts.keys)
  }

  private applyRequests(
    entry: Entry,
    requests: Payload.Requests["requests"],
    state: ReplicatedState,
    transaction: StateTransaction
  ): AppliedOutcome {
    const results = requests.map(({ content, session }, position) => {
      if (session === undefined) return this.applyContent(content, state, transaction)
      const place = { index: entry.index, position }
      return this.applyOnce({ content, place, ...session }, state, transaction)
    })
    this.writes.save(transaction, this.context(state))
    return { _tag: "Results", results }
  }

  private applyContent(
    content: Uint8Array,
    state: ReplicatedState,
    transaction: StateTransaction
  ): Uint8Array {
    const { machine } = this.parts
    return StoreChanges.change(this.changing(state, transaction), (store) => {
      try {
        return machine.apply(content, store)
      } catch (error) {
        throw thrownByMachine(error)
      }
    })
  }

  private changing(
    state: ReplicatedState,
    transaction: StateTransaction
  ): StoreChanges.CommitContext {
    const { counters, groupId, keys } = this.parts
    const hasChecksums = this.parts.store.hasChecksums?.()
    return { counters, groupId, keys, hasChecksums, feed: this.feed, state, transaction }
  }

  /** Applies a write in a session, and stores the result. A retry of the write gets the stored result. */
  private applyOnce(
    write: SessionSequence & {
      readonly content: Uint8Array
      readonly place: SessionRecord.Place
    },
    state: ReplicatedState,
    transaction: StateTransaction
  ): RequestOutcome {
    const context = this.context(state)
    const { doubts } = this.parts
    const lookup =
      doubts === undefined
        ? this.writes.find(transaction, context, write)
        : doubts.find(write, () => this.writes.find(transaction, context, write))
    if (lookup === undefined) return this.applyContent(write.content, state, transaction)
    if (lookup._tag === "Refused") return lookup.refusal
    if (lookup._tag === "Repeated") return lookup.result
    const result = this.applyContent(write.content, state, transaction)
    this.writes.record(transaction, context, { ...write, result })
    if (state.sidecar.storageEnvelopeIndex !== 0) state.sealed("storage")
    return result
  }

  private context({ members, sidecar }: ReplicatedState) {
    const { groupId, keys } = this.parts
    const { level } = members
    const gathers = level >= Level.packedResults
    return { groupId, keys, sidecar, gathers, copiesSeal: level >= Level.sealingCopies }
  }
}

/** Looks up each row that is written, as the store will. The row may be damaged, but not the way to it. */
function reachingRows(transaction: StateTransaction): StateTransaction {
  const reach = (table: Table, key: Uint8Array): StateTransaction => {
    try {
      transaction.get(table, key, 1)
    } catch (error) {
      const isOfRow =
        error instanceof RecordCorrupted &&
        error.record.startsWith(table) &&
        error.reason !== "inconsistent"
      if (!isOfRow) throw error
    }
    return transaction
  }
  return {
    get: (table, key, bytesMax) => transaction.get(table, key, bytesMax),
    range: (table, range) => transaction.range(table, range),
    createRevisionOf: (key) => transaction.createRevisionOf?.(key),
    put: (table, key, value) => reach(table, key).put(table, key, value),
    putLate: (table, key, length, make) => reach(table, key).putLate(table, key, length, make),
    remove: (table, key) => reach(table, key).remove(table, key)
  }
}

const never = (): boolean => false
/** Thrown to roll a transaction back. */
const rollback = new Error("discarded")
