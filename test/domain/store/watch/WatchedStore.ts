/** A store with a history, and a list of every change that was ever made to it. */

import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import type { LogIndex, Revision } from "../../../../src/domain/Ids.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import { open } from "../../../../src/domain/replication/apply/SealedValueStore.ts"
import * as StoreChanges from "../../../../src/domain/replication/apply/StoreChanges.ts"
import type {
  KeyRange,
  StateTransaction,
  Table
} from "../../../../src/domain/storage/StateTransaction.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import { ChangeFeed } from "../../../../src/domain/store/watch/ChangeFeed.ts"
import * as ChangeReading from "../../../../src/domain/store/watch/ChangeReading.ts"
import * as History from "../../../../src/domain/store/watch/History.ts"
import * as Awkward from "../../../support/AwkwardData.ts"
import {
  allKeys,
  clusterId,
  groupId,
  stateOnDisk,
  storageKeyId,
  text
} from "../../replication/apply/Replica.ts"

export type Step = readonly [key: string, value: string | undefined]

/** `bytesMax` limits the history. It may be smaller than the format allows. */
export function watchedStore({
  bytesMax,
  isSealed = false
}: {
  readonly bytesMax: number
  readonly isSealed?: boolean
}) {
  const { contents, store } = stateOnDisk()
  const state = ReplicatedState.initial({ groupId, clusterId })
  if (isSealed) {
    const active = { ...state.sidecar.active, storage: storageKeyId }
    state.sidecar = { ...state.sidecar, active, storageEnvelopeIndex: 1 as LogIndex }
  }
  const feed = new ChangeFeed(1 as Revision)
  const allChanges: Array<{ revision: number; changes: Array<string> }> = []
  const parts = { groupId, keys: allKeys, counters: new Counters(), feed, state }
  state.history = History.kept(
    undefined,
    { bytesMax },
    { index: 1 as LogIndex, revision: 0 as Revision }
  )

  const trimmed = { readCount: 0 }
  const counting = (transaction: StateTransaction): StateTransaction =>
    Object.assign(Object.create(transaction), {
      remove: (table: Table, key: Uint8Array) => transaction.remove(table, key),
      range: (table: Table, range: KeyRange) => {
        const rows = transaction.range(table, range)
        trimmed.readCount += rows.length
        return rows
      }
    })

  return {
    /** How many rows trimming has read. */
    trimmed,
    contents,
    feed,
    state,
    store,
    told: allChanges,
    /** Applies one request. */
    request: (steps: ReadonlyArray<Step>) => {
      const before = state.applied.revision
      store.transact((transaction) => {
        StoreChanges.change({ ...parts, transaction }, (values) => {
          for (const [key, value] of steps) {
            if (value === undefined) values.remove(Awkward.bytesOf(key))
            else values.put(Awkward.bytesOf(key), text(value))
          }
        })
        StoreChanges.trimHistory({ ...parts, transaction: counting(transaction) })
      })
      feed.tell(bytesMax)
      const { revision } = state.applied
      if (revision === before) return
      // Only the last step on each key counts.
      const last = new Map(steps)
      const keys = [...last.keys()].toSorted()
      const changes = keys.map((key) => `${key}=${last.get(key) ?? "-"}`)
      allChanges.push({ revision, changes })
    },
    /** Reads all changes from revision `from` on, page by page. */
    read: (from: number, span = Span.all, fed = feed) => {
      const source = {
        feed: fed,
        reader: store.reader,
        newest: state.applied.revision,
        open: (stored: Uint8Array, key: Uint8Array) =>
          open(stored, key, {
            ...parts,
            sidecar: state.sidecar,
            revision: state.applied.revision
          })
      }
      const found: Array<{ revision: number; changes: Array<string> }> = []
      let pageCount = 0
      for (let next = from as Revision; next <= state.applied.revision; pageCount++) {
        const page = ChangeReading.read(source, { from: next, span })
        for (const { changes, revision } of page.sets) {
          found.push({
            revision,
            changes: changes.map((change) => {
              const key = Awkward.textOf(change.key)
              return `${key}=${change._tag === "Put" ? Buffer.from(change.value) : "-"}`
            })
          })
        }
        next = page.next
      }
      return { found, pageCount }
    }
  }
}
