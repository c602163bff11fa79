/**
 * The log of a recorded run, and the expected state at each index. The state is a plain map folded over the
 * entries, independent of the code with which a node applies them.
 *
 * `confirm` checks every mark against this history, which shows that it is the run's own.
 */
import { crc32 } from "node:zlib"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { DataKey } from "../../src/domain/encryption/DataKey.ts"
import type { KeyLookup } from "../../src/domain/encryption/Envelope.ts"
import * as RaftEnvelope from "../../src/domain/encryption/RaftEnvelope.ts"
import type { SidecarState } from "../../src/domain/encryption/SidecarState.ts"
import * as WrappedDek from "../../src/domain/encryption/WrappedDek.ts"
import type { KeyId, LogIndex } from "../../src/domain/Ids.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as ReplicatedState from "../../src/domain/replication/apply/ReplicatedState.ts"
import * as Payload from "../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import * as Command from "../../src/domain/store/kv/Command.ts"
import { groupId } from "../../src/layers/node/Node.ts"
import * as StoppedNode from "../../src/layers/node/StoppedNode.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import type { Mark } from "./Mark.ts"
import { kek } from "./Node.ts"

/** A value as it must be stored. */
export interface ExpectedValue {
  readonly value: Buffer
  readonly revision: number
  readonly createRevision: number
  readonly isSealed: boolean
}

/** The expected state after an entry. Immutable. */
export interface Expected {
  readonly index: number
  readonly revision: number
  readonly values: ReadonlyMap<string, ExpectedValue>
  /** How many keys the sidecar holds. */
  readonly keyCount: number
  /** The id of the storage key that the last rotation made active; 0 before any rotation. */
  readonly rotatedKeyId: number
  readonly level: number
  readonly storageEnvelopeIndex: number
  readonly cutoverIndex: number
}

/** The entry that created a revision, and what it changed. */
interface Change {
  readonly index: number
  readonly key: string
  /** `undefined` if it was a deletion. */
  readonly digest: number | undefined
}

const empty: Expected = {
  index: 0,
  revision: 0,
  values: new Map(),
  keyCount: 0,
  rotatedKeyId: 0,
  level: Level.first,
  storageEnvelopeIndex: 0,
  cutoverIndex: 0
}

const everythingBytes = 1 << 30

/** Returns all entries of a log. */
export const entriesOf = ({ reader }: RaftLogStore["Service"]): ReadonlyArray<Entry> =>
  reader.entries(1 as LogIndex, (reader.lastIndex() + 1) as LogIndex, everythingBytes)

/** Unwraps the data keys of a sidecar with the run's KEK. */
export function keysOf(sidecar: SidecarState): KeyLookup {
  const keys = new Map<KeyId, DataKey>()
  for (const identity of sidecar.keys) {
    const key = WrappedDek.unwrap({ kek: kek(), identity }, identity.wrapped)
    keys.set(identity.id, Result.getOrThrow(key))
  }
  return (keyId) => keys.get(keyId)
}

/** Reads the history from the directory of a finished run. No process may be using the directory. */
export const read = (directory: string) =>
  Effect.gen(function* () {
    const state = yield* Effect.fromResult(
      ReplicatedState.loadHead((yield* StateStore).reader, groupId)
    )
    const keys: KeyLookup = state === undefined ? () => undefined : keysOf(state.sidecar)
    return new RunHistory(entriesOf(yield* RaftLogStore), keys)
  }).pipe(Effect.provide(StoppedNode.stores({ directory })), Effect.scoped)

export class RunHistory {
  readonly entries: ReadonlyArray<Entry>
  private readonly states: Array<Expected> = [empty]
  private readonly changes = new Map<number, Change>()

  constructor(entries: ReadonlyArray<Entry>, keys: KeyLookup) {
    this.entries = entries
    for (const entry of entries) this.states.push(this.applyEntry(entry, keys))
  }

  /** Returns `undefined` for an index after the last entry. */
  at(index: number): Expected | undefined {
    return this.states[index]
  }

  /** Every key that was ever written. */
  get keys(): ReadonlySet<string> {
    return new Set([...this.changes.values()].map(({ key }) => key))
  }

  /** The encrypted entries, which follow the cutover marker. */
  get sealed(): ReadonlyArray<Entry> {
    const { cutoverIndex } = this.last
    if (cutoverIndex === 0) return []
    return this.entries.filter(({ index, kind }) => kind === "normal" && index > cutoverIndex)
  }

  get last(): Expected {
    return this.states.at(-1)!
  }

  /** Returns the index of the entry that created the mark's revision, phase or key, or 0 if there is none. */
  indexOf(mark: Mark): number {
    switch (mark._tag) {
      case "Opening":
      case "Opened":
      case "Began":
      case "Ended":
        return 0
      case "Rotated":
        return this.states.findIndex(({ rotatedKeyId }) => rotatedKeyId === mark.keyId)
      case "Put":
      case "Deleted":
        return mark.revision === 0 ? 0 : this.changeOf(mark.revision).index
      case "StorageEnvelope":
      case "CutOver":
        return mark.index
    }
  }

  /** Throws unless the log agrees with every mark. */
  confirm(marks: ReadonlyArray<Mark>): void {
    for (const mark of marks) if (!this.agrees(mark)) throw new Error(`the log lacks ${mark._tag}`)
  }

  private agrees(mark: Mark): boolean {
    switch (mark._tag) {
      case "Opening":
      case "Opened":
      case "Began":
      case "Ended":
        return true
      case "Rotated":
        return this.indexOf(mark) > 0
      case "Put": {
        const { digest, key } = this.changeOf(mark.revision)
        return key === mark.key && digest === mark.digest
      }
      case "Deleted": {
        if (!mark.deleted) return mark.revision <= this.last.revision
        const { digest, key } = this.changeOf(mark.revision)
        return key === mark.key && digest === undefined
      }
      case "StorageEnvelope":
        return this.last.storageEnvelopeIndex === mark.index
      case "CutOver":
        return this.last.cutoverIndex === mark.index
    }
  }

  private changeOf(revision: number): Change {
    const change = this.changes.get(revision)
    if (change === undefined) throw new Error(`no entry of the log made revision ${revision}`)
    return change
  }

  private applyEntry(entry: Entry, keys: KeyLookup): Expected {
    const before = { ...this.last, index: entry.index as number }
    if (entry.kind !== "normal") return before
    let body = Result.getOrThrow(ProposalEnvelope.decode(entry.data)).body
    if (before.cutoverIndex !== 0) {
      body = Result.getOrThrow(RaftEnvelope.open({ keys, groupId, ...entry }, body))
    }
    const payload = Result.getOrThrow(Payload.decode(body))
    switch (payload._tag) {
      case "Requests":
        return payload.requests.reduce(
          (state, { content }) => this.applyRequest(state, content),
          before
        )
      case "Bootstrap":
        return { ...before, keyCount: 2 }
      case "EnableStorageEnvelope":
        return { ...before, storageEnvelopeIndex: entry.index }
      case "EnableRaftEnvelope":
        return { ...before, cutoverIndex: entry.index }
      case "Rotate":
        return { ...before, keyCount: before.keyCount + 1, rotatedKeyId: payload.keyId }
      case "RaiseLevel":
        return { ...before, level: payload.level }
      case "DateKeys":
        return before
      default:
        throw new Error(`the run is not known to propose ${payload._tag}`)
    }
  }

  private applyRequest(state: Expected, content: Uint8Array): Expected {
    const command = Result.getOrThrow(Command.decode(content))
    if (command._tag !== "Put" && command._tag !== "Delete") return state
    const key = Buffer.from(command.key).toString()
    const existing = state.values.get(key)
    if (command._tag === "Delete" && existing === undefined) return state
    const revision = state.revision + 1
    const values = new Map(state.values)
    values.delete(key)
    if (command._tag === "Put") {
      const createRevision = existing?.createRevision ?? revision
      const isSealed = state.storageEnvelopeIndex !== 0
      values.set(key, { value: Buffer.from(command.value), revision, createRevision, isSealed })
    }
    const digest = command._tag === "Put" ? crc32(command.value) : undefined
    this.changes.set(revision, { index: state.index, key, digest })
    return { ...state, revision, values }
  }
}
