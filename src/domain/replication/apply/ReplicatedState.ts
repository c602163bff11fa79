/**
 * The in-memory copy of the replicated metadata: encryption, members and progress. This module also loads and
 * saves that metadata (SPEC §8).
 *
 * The encryption state (the sidecar) and the applied index are saved together, so they always match.
 * Proof: `ReplicatedState.test.ts`.
 */
import * as Result from "effect/Result"
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import type { KeyPurpose } from "../../encryption/DataKey.ts"
import { type SidecarInconsistent, SidecarOfAnotherCommit } from "../../encryption/Errors.ts"
import * as FullRotation from "../../encryption/FullRotation.ts"
import * as KeyDates from "../../encryption/KeyDates.ts"
import * as SidecarRecord from "../../encryption/SidecarRecord.ts"
import * as SidecarState from "../../encryption/SidecarState.ts"
import * as WriterRecord from "../../encryption/WriterRecord.ts"
import * as WriterRegistry from "../../encryption/WriterRegistry.ts"
import type { ClusterId, GroupId, LogIndex, Revision, Term } from "../../Ids.ts"
import * as Members from "../../membership/members/Members.ts"
import * as MembersRecord from "../../membership/members/MembersRecord.ts"
import * as PurgeRecord from "../../storage/PurgeRecord.ts"
import * as RewriteRecord from "../../storage/RewriteRecord.ts"
import type { StateReader, StateTransaction, Table } from "../../storage/StateTransaction.ts"
import * as HistoryRecord from "../../store/watch/HistoryRecord.ts"
import * as AppliedRecord from "./AppliedRecord.ts"
import * as SealsRecord from "./SealsRecord.ts"

export const singleton: Buffer = Buffer.from([0])

export class ReplicatedState {
  readonly groupId: GroupId
  sidecar: SidecarState.SidecarState
  registry: WriterRegistry.WriterRegistry
  members: Members.Members
  applied: AppliedRecord.Applied
  /**
   * The number of items sealed under each active DEK. The field is `undefined` until the cluster reaches
   * `Level.rewrite`.
   */
  seals: SealsRecord.Seals | undefined
  /** The progress of the rewrite, or `undefined` if no rewrite was ever started. */
  resealing: RewriteRecord.Resealing | undefined
  /** The size and first revision of the watch history, or `undefined` if history was never requested. */
  history: HistoryRecord.History | undefined
  /** When the data keys were created, or `undefined` if the cluster's level is too low for key dates. */
  keyDates: KeyDates.KeyDates | undefined
  /** The progress of the latest purge, or `undefined` if no purge was ever begun. */
  purge: PurgeRecord.Purge | undefined
  /** The progress of the latest full rotation, or `undefined` if none was ever begun. */
  rotation: FullRotation.FullRotation | undefined
  /** The checksum of the sidecar record that was last saved or loaded. The initial value is 0. */
  sidecarChecksum: number

  constructor(
    fields: Pick<
      ReplicatedState,
      | "groupId"
      | "sidecar"
      | "registry"
      | "members"
      | "applied"
      | "history"
      | "keyDates"
      | "sidecarChecksum"
      | "purge"
      | "resealing"
      | "rotation"
      | "seals"
    >
  ) {
    this.groupId = fields.groupId
    this.sidecar = fields.sidecar
    this.registry = fields.registry
    this.members = fields.members
    this.applied = fields.applied
    this.resealing = fields.resealing
    this.history = fields.history
    this.seals = fields.seals
    this.keyDates = fields.keyDates
    this.purge = fields.purge
    this.rotation = fields.rotation
    this.sidecarChecksum = fields.sidecarChecksum
  }

  copy(): ReplicatedState {
    return new ReplicatedState(this)
  }

  /**
   * Replaces the encryption state. If an active data key changes, its count of sealed items restarts at 0.
   */
  changeSidecar(sidecar: SidecarState.SidecarState): void {
    const { active } = this.sidecar
    this.sidecar = sidecar
    if (this.seals === undefined) return
    const { raft, storage } = this.seals
    this.seals = {
      storage: active.storage === sidecar.active.storage ? storage : 0,
      raft: active.raft === sidecar.active.raft ? raft : 0
    }
  }

  sealed(purpose: KeyPurpose, count = 1): void {
    if (this.seals === undefined || count === 0) return
    this.seals = { ...this.seals, [purpose]: this.seals[purpose] + count }
  }

  /**
   * Starts counting the items sealed under each active DEK. Earlier items were not counted, so each count
   * starts from an estimate. The storage count starts at the current revision, and the raft count starts at
   * the applied index.
   */
  beginCounting(): void {
    const { index, revision } = this.applied
    this.seals ??= { storage: revision, raft: index }
  }

  /** Saves each record that has changed since `before`. The applied index is always saved. */
  save(transaction: StateTransaction, before: ReplicatedState | undefined): void {
    const { applied, groupId, history, keyDates, members, registry, resealing, seals, sidecar } =
      this
    if (sidecar === before?.sidecar) {
      this.sidecarChecksum = before.sidecarChecksum
    } else {
      const record = SidecarRecord.encodeRecord(groupId, sidecar)
      this.sidecarChecksum = Record.checksumIn(record)
      transaction.put("sidecar", singleton, record)
    }
    const { sidecarChecksum } = this
    const progress = AppliedRecord.encode(groupId, { ...applied, sidecarChecksum })
    transaction.put("applied", singleton, progress)
    if (seals !== undefined && seals !== before?.seals) {
      transaction.put("sidecar", SealsRecord.key, SealsRecord.encode(groupId, seals))
    }
    if (resealing !== undefined && resealing !== before?.resealing) {
      const record = RewriteRecord.encode(groupId, resealing)
      transaction.put("sidecar", RewriteRecord.key, record)
    }
    if (history !== undefined && history !== before?.history) {
      transaction.put("sidecar", HistoryRecord.key, HistoryRecord.encode(groupId, history))
    }
    if (keyDates !== undefined && keyDates !== before?.keyDates) {
      transaction.put("sidecar", KeyDates.key, KeyDates.encode(groupId, keyDates))
    }
    if (this.purge !== undefined && this.purge !== before?.purge) {
      transaction.put("sidecar", PurgeRecord.key, PurgeRecord.encode(groupId, this.purge))
    }
    if (this.rotation !== undefined && this.rotation !== before?.rotation) {
      transaction.put("sidecar", FullRotation.key, FullRotation.encode(groupId, this.rotation))
    }
    const previousWriters = before?.registry ?? WriterRegistry.empty
    if (registry !== previousWriters) {
      for (const { key, value } of WriterRecord.changed(groupId, previousWriters, registry)) {
        transaction.put("writers", key, value)
      }
    }
    const previousMembers = before?.members ?? Members.empty
    if (members === previousMembers) return
    for (const { key, value } of MembersRecord.changed(groupId, previousMembers, members)) {
      if (value === undefined) transaction.remove("members", key)
      else transaction.put("members", key, value)
    }
  }
}

/** The state of a new cluster, before its first entry. */
export const initial = (options: {
  readonly groupId: GroupId
  readonly clusterId: ClusterId
}): ReplicatedState =>
  new ReplicatedState({
    groupId: options.groupId,
    sidecar: SidecarState.initial(options.clusterId),
    registry: WriterRegistry.empty,
    members: Members.empty,
    applied: { index: 0 as LogIndex, term: 0 as Term, revision: 0 as Revision },
    resealing: undefined,
    history: undefined,
    seals: undefined,
    keyDates: undefined,
    purge: undefined,
    rotation: undefined,
    sidecarChecksum: 0
  })

/** The failures of loading the applied state. */
export type LoadFailure = RecordCorrupted | SidecarInconsistent | SidecarOfAnotherCommit

/** Turns damage into a failure. A reader throws at a wrong checksum, or a record that it cannot decrypt. */
function reading<A, E>(read: () => Result.Result<A, E>): Result.Result<A, E | RecordCorrupted> {
  try {
    return read()
  } catch (error) {
    if (error instanceof RecordCorrupted) return Result.fail(error)
    throw error
  }
}

/** Reads only the record of the last applied entry. Returns `undefined` if the state is empty. */
export function appliedOf(
  state: StateReader,
  groupId: GroupId
): Result.Result<AppliedRecord.AppliedRecord | undefined, RecordCorrupted> {
  return reading<AppliedRecord.AppliedRecord | undefined, RecordCorrupted>(() => {
    const bytes = state.get("applied", singleton)
    return bytes === undefined ? Result.succeed(undefined) : AppliedRecord.decode(groupId, bytes)
  })
}

/** Reads only the cutover index of a state. Returns 0 before the cutover, or if the state is empty. */
export function cutoverOf(
  state: StateReader,
  groupId: GroupId
): Result.Result<LogIndex, RecordCorrupted | SidecarInconsistent> {
  return reading(() => {
    const bytes = state.get("sidecar", singleton)
    if (bytes === undefined) return Result.succeed(0 as LogIndex)
    const sidecar = SidecarRecord.decodeRecord(groupId, bytes)
    return Result.map(sidecar, ({ raftEnvelopeCutoverIndex }) => raftEnvelopeCutoverIndex)
  })
}

/** The parts of the state that are never encrypted, so they can be read without a data key. */
export type Head = Pick<ReplicatedState, "applied" | "registry" | "sidecar" | "sidecarChecksum">

/** Loads only the {@link Head} of the state. Returns `undefined` if the state is empty. */
export function loadHead(
  state: StateReader,
  groupId: GroupId
): Result.Result<Head | undefined, LoadFailure> {
  return reading<Head | undefined, LoadFailure>(() => {
    const appliedBytes = state.get("applied", singleton)
    const sidecarBytes = state.get("sidecar", singleton)
    const isEmpty = (table: Table) => state.range(table, { limit: 1 }).length === 0
    if (!appliedBytes && !sidecarBytes && isEmpty("applied") && isEmpty("sidecar"))
      return Result.succeed(undefined)
    if (appliedBytes === undefined) return missingRecord("applied", groupId)
    if (sidecarBytes === undefined) return missingRecord("sidecar", groupId)
    return Result.gen(function* () {
      const { sidecarChecksum, ...applied } = yield* AppliedRecord.decode(groupId, appliedBytes)
      const sidecar = yield* SidecarRecord.decodeRecord(groupId, sidecarBytes)
      if (Record.checksumIn(sidecarBytes) !== sidecarChecksum) {
        return yield* Result.fail(new SidecarOfAnotherCommit({ appliedIndex: applied.index }))
      }
      const registry = yield* WriterRecord.decodeTable(groupId, state.range("writers", {}))
      return { applied, registry, sidecar, sidecarChecksum }
    })
  })
}

/**
 * Loads the whole state, or returns `undefined` if it is empty. A sealed state file must be unlocked first.
 */
export function load(
  state: StateReader,
  groupId: GroupId
): Result.Result<ReplicatedState | undefined, LoadFailure> {
  return reading(() =>
    Result.gen(function* () {
      const head = yield* loadHead(state, groupId)
      if (head === undefined) return undefined
      const members = yield* MembersRecord.decodeTable(groupId, state.range("members", {}))
      const rows = state.range("sidecar", {})
      const optional = <A>({ decode, key }: OptionalRecord<A>) => {
        const row = rows.find((one) => Buffer.compare(one.key, key) === 0)
        return row === undefined ? Result.succeed(undefined) : decode(groupId, row.value)
      }
      const records = {
        resealing: yield* optional(RewriteRecord),
        seals: yield* optional(SealsRecord),
        history: yield* optional(HistoryRecord),
        keyDates: yield* optional(KeyDates),
        purge: yield* optional(PurgeRecord),
        rotation: yield* optional(FullRotation)
      }
      // An optional record with a damaged key looks absent, so every stored row must have been loaded.
      const loadedCount = [head, ...Object.values(records)].filter(Boolean).length
      if (rows.length > loadedCount) return yield* missingRecord("sidecar", groupId)
      return new ReplicatedState({ ...head, ...records, groupId, members })
    })
  )
}

interface OptionalRecord<A> {
  readonly key: Uint8Array
  readonly decode: (groupId: GroupId, record: Uint8Array) => Result.Result<A, RecordCorrupted>
}

const missingRecord = (record: string, groupId: GroupId) =>
  Result.fail(new RecordCorrupted({ record, groupId, reason: "missing" }))
