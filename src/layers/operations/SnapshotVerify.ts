/**
 * Verifies a snapshot file by unwrapping every data key and decrypting every sealed value (SPEC §16). Proof:
 * `test/e2e/Snapshot.test.ts`.
 */
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { DataKey } from "../../domain/encryption/DataKey.ts"
import { KekMismatch } from "../../domain/encryption/Errors.ts"
import * as SlottedDek from "../../domain/encryption/SlottedDek.ts"
import * as StorageEnvelope from "../../domain/encryption/StorageEnvelope.ts"
import type { GroupId, KeyId } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Value from "../../domain/kv/Value.ts"
import { SnapshotState } from "../../domain/snapshot/SnapshotState.ts"
import type { TableRow } from "../../domain/snapshot/SnapshotStream.ts"
import { KekProvider } from "../../services/encryption/KekProvider.ts"
import * as SnapshotReading from "./SnapshotReading.ts"

const groupId = 0 as GroupId

/** Some values cannot be decoded or decrypted, although the file itself is intact. */
export class SnapshotValuesUnreadable extends Data.TaggedError("SnapshotValuesUnreadable")<{
  readonly unreadable: number
  readonly keyCount: number
}> {
  override get message() {
    return `${this.unreadable} of ${this.keyCount} values cannot be read, because they were damaged before the snapshot was saved; keep your older snapshots, and check the metric sealog_open_failures_total on the nodes`
  }
}

export const verify = Effect.fnUntraced(function* (
  path: string,
  authentication: SnapshotReading.Authentication
) {
  const state = new SnapshotState()
  const counts = { keyCount: 0, sealedCount: 0, unreadable: 0 }
  const keys = yield* Effect.cached(keysOf(path, state))
  const checkRow = (row: TableRow, dataKeys: ReadonlyMap<KeyId, DataKey>) => {
    counts.keyCount += 1
    const value = Value.decode(row.value)
    const isSealed = Result.isSuccess(value) && value.success.isSealed
    if (isSealed) counts.sealedCount += 1
    if (!isReadable(row, value, dataKeys)) counts.unreadable += 1
  }
  let authenticated = false
  yield* SnapshotReading.read(yield* SnapshotReading.opened(path), {
    authentication,
    begin: (_, isAuthenticated) =>
      Effect.sync(() => {
        authenticated = isAuthenticated
      }),
    rows: (rows) =>
      Effect.gen(function* () {
        for (const row of rows) state.add(row)
        const storeRows = rows.filter(({ table }) => table === "kv")
        if (storeRows.length === 0) return
        const dataKeys = yield* keys
        for (const row of storeRows) checkRow(row, dataKeys)
      })
  })
  const { unreadable, ...totals } = counts
  const dekCount = (yield* keys).size
  if (unreadable > 0) {
    return yield* new SnapshotValuesUnreadable({ unreadable, keyCount: totals.keyCount })
  }
  return { ...totals, dekCount, authenticated }
})

const isReadable = (
  { key }: TableRow,
  value: ReturnType<typeof Value.decode>,
  dataKeys: ReadonlyMap<KeyId, DataKey>
): boolean => {
  if (Result.isFailure(value)) return false
  const { bytes, isSealed, revision } = value.success
  if (!isSealed) return true
  const place = { groupId, revision, storeKey: key }
  return Result.isSuccess(StorageEnvelope.open({ ...place, keys: (id) => dataKeys.get(id) }, bytes))
}

/** Unwraps every data key of the cluster. */
export const keysOf = Effect.fnUntraced(function* (path: string, snapshot: SnapshotState) {
  const state = yield* Effect.fromResult(snapshot.load(groupId))
  invariant(state !== undefined, "a snapshot has a state")
  const wrapped = state.sidecar.keys
  const dataKeys = new Map<KeyId, DataKey>()
  if (wrapped.length === 0) return dataKeys
  const kek = yield* Effect.flatMap(KekProvider, ({ load }) => load)
  if (kek === undefined) return yield* new SnapshotReading.SnapshotKeyMissing()
  for (const identity of wrapped) {
    const key = SlottedDek.unwrap({ kek, identity }, identity.wrapped)
    if (Result.isFailure(key)) {
      return yield* new KekMismatch({ keyIds: [identity.id], opening: { kind: "snapshot", path } })
    }
    dataKeys.set(identity.id, key.success)
  }
  return dataKeys
})
