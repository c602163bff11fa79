/**
 * Verifies a snapshot file by unwrapping every data key and decrypting every sealed value (SPEC §16).
 * Proof: `test/layers/node/restore/SnapshotVerify.test.ts`, `test/e2e/Snapshot.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { DataKey } from "../../../domain/encryption/DataKey.ts"
import { KekMismatch } from "../../../domain/encryption/Errors.ts"
import * as SlottedDek from "../../../domain/encryption/SlottedDek.ts"
import type { GroupId, KeyId } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import type { Reading } from "../../../domain/replication/apply/SealedValueStore.ts"
import * as RowCheck from "../../../domain/replication/integrity/RowCheck.ts"
import * as CopyCheck from "../../../domain/replication/snapshot/CopyCheck.ts"
import type { Head } from "../../../domain/replication/snapshot/SnapshotFile.ts"
import { SnapshotState } from "../../../domain/replication/snapshot/SnapshotState.ts"
import type { TableRow } from "../../../domain/replication/snapshot/SnapshotStream.ts"
import * as Value from "../../../domain/store/kv/Value.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as HeldKeks from "../../encryption/keys/HeldKeks.ts"
import * as InputFile from "../../procedures/InputFile.ts"
import * as Procedure from "../../procedures/Procedure.ts"
import * as SnapshotReading from "./SnapshotReading.ts"

const groupId = 0 as GroupId

/** Some values cannot be decoded or decrypted, although the file itself is intact. */
export class SnapshotValuesUnreadable extends ReadableError.Tagged("SnapshotValuesUnreadable")<{
  readonly unreadable: number
  readonly keyCount: number
}> {
  override get message() {
    return `${this.unreadable} of ${this.keyCount} values cannot be read, because they were damaged before the snapshot was saved; keep your older snapshots, and run \`sealog check\`. \`sealog snapshot restore --skip-damaged\` names the damaged keys, and restores the others`
  }
}

/** The snapshot that {@link verifySnapshot} checks. */
export interface Options {
  /** A snapshot file, or a stream of its bytes such as `ClusterOperations.snapshotSave`. */
  readonly from: InputFile.Source
  /** Accepts a snapshot whose origin cannot be verified. Default: false. */
  readonly allowsUnauthenticated?: boolean | undefined
  /** The fingerprint of the cluster that must have signed the snapshot: 32 to 64 hex digits. */
  readonly fingerprint?: string | undefined
}

/** The result of {@link verifySnapshot}. */
export interface Verified {
  /** The metadata of the snapshot file, such as its revision and the time when it was saved. */
  readonly head: Head
  /** Whether a KEK or the fingerprint proved which cluster saved the file. */
  readonly isAuthenticated: boolean
  /** The number of keys. All of them are readable. */
  readonly keyCount: number
  /** The number of keys with an encrypted value. */
  readonly sealedCount: number
  /** The number of data keys. The KEK decrypts all of them. */
  readonly dekCount: number
}

/** The errors of {@link verifySnapshot}. */
export type Failure = Effect.Error<ReturnType<typeof check>>

/**
 * Checks that everything in a snapshot can be decrypted, and counts its keys, like `sealog snapshot verify`.
 * It needs no cluster. Provide the KEK from the source that a restore would use.
 *
 * @example
 * ```ts
 * const { keyCount } = yield* runProcedure(verifySnapshot({ from: "monday.snapshot" }))
 * ```
 */
export const verifySnapshot = (
  options: Options
): Procedure.Procedure<Verified, InputFile.Read, Failure, KekProvider> =>
  Procedure.make(
    Effect.fnUntraced(function* (report: Procedure.Report<InputFile.Read>) {
      // A misspelled `fingerprint` must not skip its check.
      const rules = OptionArguments.only("from", "fingerprint", "allowsUnauthenticated")
      const { fingerprint, from, ...rest } = OptionArguments.of("verifySnapshot", options, rules)
      const allowsUnauthenticated = OptionArguments.switchOf(rest, "allowsUnauthenticated")
      const input = InputFile.reporting(yield* SnapshotReading.openSource(from), report)
      return yield* check(input, { allowsUnauthenticated, fingerprint })
    })
  )

/** Verifies the input of a command, and returns the fields of the command's JSON. */
export const verify = Effect.fnUntraced(function* (
  path: string,
  authentication: SnapshotReading.Authentication
) {
  const input = yield* SnapshotReading.opened(path)
  const { dekCount, isAuthenticated, keyCount, sealedCount } = yield* check(input, authentication)
  return { keyCount, sealedCount, dekCount, authenticated: isAuthenticated }
})

const check = Effect.fnUntraced(function* (
  input: InputFile.Input,
  authentication: SnapshotReading.Authentication
) {
  const state = new SnapshotState()
  const counts = { keyCount: 0, sealedCount: 0, unreadable: 0 }
  const loadReading = yield* Effect.cached(readingOf(input.name, state))
  const checkRow = (row: TableRow, reading: Reading) => {
    if (!RowCheck.isSound(row.table, row, reading)) counts.unreadable += 1
    if (row.table !== "kv") return
    counts.keyCount += 1
    const value = Value.decode(row.value)
    const isSealed = Result.isSuccess(value) && value.success.isSealed
    if (isSealed) counts.sealedCount += 1
  }
  const { origin } = yield* SnapshotReading.read(input, {
    authentication,
    rows: (rows) =>
      Effect.gen(function* () {
        for (const row of rows) state.add(row)
        const storeRows = rows.filter(({ table }) => table === "kv" || table === "leases")
        if (storeRows.length === 0) return
        const reading = yield* loadReading
        for (const row of storeRows) checkRow(row, reading)
      })
  })
  const { unreadable, ...totals } = counts
  const dekCount = (yield* loadReading).sidecar.keys.length
  if (unreadable > 0) {
    return yield* new SnapshotValuesUnreadable({ unreadable, keyCount: totals.keyCount })
  }
  return { ...origin, ...totals, dekCount }
}, SnapshotReading.withOneKekLoad)

/** Returns what is needed to verify the rows of this snapshot. */
export const readingOf = Effect.fnUntraced(function* (path: string, snapshot: SnapshotState) {
  const { dataKeys, state } = yield* keysOf(path, snapshot)
  return CopyCheck.readingOf(state, (id) => dataKeys.get(id))
})

/** Unwraps every data key of the cluster. Also returns the snapshot's state. */
export const keysOf = Effect.fnUntraced(function* (path: string, snapshot: SnapshotState) {
  const state = yield* Effect.fromResult(snapshot.load(groupId))
  invariant(state !== undefined, "a snapshot has a state")
  const wrapped = state.sidecar.keys
  const dataKeys = new Map<KeyId, DataKey>()
  if (wrapped.length === 0) return { dataKeys, state }
  const kek = yield* Effect.flatMap(KekProvider, ({ load }) => load)
  if (kek === undefined) return yield* new SnapshotReading.SnapshotKeyMissing()
  const { mismatched, unwrapped } = HeldKeks.unwrapAll([kek], wrapped)
  const closed = wrapped.find(({ id }) => id === mismatched[0])
  if (closed !== undefined) {
    const slots = SlottedDek.labelsOf(closed.wrapped)
    return yield* new KekMismatch({
      keyIds: [closed.id],
      opening: { kind: "snapshot", path },
      slots
    })
  }
  for (const key of unwrapped) dataKeys.set(key.id, key)
  return { dataKeys, state }
})
