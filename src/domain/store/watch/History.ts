/**
 * The past changes that are still available to watchers. Every replica keeps the same changes, up to a byte
 * limit (SPEC §22).
 *
 * The history holds every change at revision `since` or later. A revision is always dropped as a whole.
 * Proof: `History.test.ts` compares the history with a plain list of the changes.
 */
import * as Result from "effect/Result"
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Envelope from "../../encryption/Envelope.ts"
import * as SidecarState from "../../encryption/SidecarState.ts"
import type { GroupId, LogIndex, Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type {
  KeyRange,
  Row,
  StateReader,
  StateTransaction
} from "../../storage/StateTransaction.ts"
import { behind } from "../../storage/StateTransaction.ts"
import * as Value from "../kv/Value.ts"
import type { KeepHistory } from "./HistoryCommand.ts"
import * as HistoryRecord from "./HistoryRecord.ts"
import type { NotedRow } from "./NotedChanges.ts"

type History = HistoryRecord.History

/** The fields of `SealedValueStore.Reading` that trimming needs. */
interface Reading {
  readonly groupId: GroupId
  readonly sidecar: SidecarState.SidecarState
  readonly revision: Revision
  readonly hasChecksums?: boolean | undefined
  readonly isSole?: boolean | undefined
}

/** Whether the history is enabled. */
export const isKept = (history: History | undefined): history is History =>
  history !== undefined && history.bytesMax > 0

/** A node reports its watches to the leader this often: hourly, if the history expires after a day. */
export const renewalMillisOf = (historyIdleMillis: number): number => historyIdleMillis / 24

/**
 * Applies a `KeepHistory` command, which enables, resizes or disables the history. A newly enabled history
 * starts at the next revision.
 */
export function kept(
  previous: History | undefined,
  { bytesMax }: Pick<KeepHistory, "bytesMax">,
  at: { readonly index: LogIndex; readonly revision: Revision }
): History {
  const next = (at.revision + 1) as Revision
  const since = isKept(previous) && bytesMax > 0 ? previous.since : next
  const hasRows = previous !== undefined && previous.bytes > 0
  return {
    oldest: hasRows ? previous.oldest : since,
    since,
    bytes: previous?.bytes ?? 0,
    bytesMax,
    askedIndex: at.index
  }
}

/** Appends the changes of one request. */
export function grown(
  transaction: StateTransaction,
  history: History,
  { revision, rows }: { readonly revision: Revision; readonly rows: ReadonlyArray<NotedRow> }
): History {
  let { bytes } = history
  for (const { key, stored } of rows) {
    transaction.put("history", HistoryRecord.rowKeyOf(revision, key), stored)
    bytes += HistoryRecord.costOf(key, stored)
  }
  return { ...history, bytes }
}

/**
 * The limits of one read. They are small, because trimming reads synchronously and delays the entry that is
 * being applied.
 */
const page = { limit: 256, bytesMax: 256 * Limits.kibibyte }
/** A page reaches this far past the rows that are due. Trimming must see the first row that stays. */
const pageMarginBytes = 8 * Limits.kibibyte
/**
 * Trimming shrinks the history to below its size limit, so that the next few entries need no trimming. This
 * is the largest margin that it aims for.
 */
const slackBytesMax = 256 * Limits.kibibyte

/** Applying one log entry trims at most about this many rows. Later entries trim the remaining rows. */
const rowsMax = 2_048

/**
 * Trims the history. First deletes any leftover rows from before `since`. Then deletes the oldest revisions
 * until the history fits its size limit. While the history is enabled, the newest revision is never dropped.
 *
 * A damaged body changes nothing. If a row's revision or size is in doubt, this function throws
 * `RecordCorrupted`, because the members would trim differently. A sole member drops its history instead.
 */
export function trimmed(
  transaction: StateTransaction,
  history: History,
  reading: Reading
): History {
  const { groupId, isSole, revision: newest } = reading
  const { bytesMax } = history
  let { since } = history
  const isWithinLimits = (bytes: number, oldest: Revision) => bytes <= bytesMax && oldest >= since
  if (history.bytes === 0 || isWithinLimits(history.bytes, history.oldest)) return history
  const targetBytes = bytesMax - Math.min(slackBytesMax, bytesMax / 4)
  let { bytes, oldest } = history
  let rowCount = 0
  const tolerance = { toleratesBody: true, isTolerant: isSole }
  const dueBytes = () => (oldest < since ? page.bytesMax : bytes - targetBytes)
  for (const row of rowsFrom(transaction, oldest, tolerance, dueBytes)) {
    const { key, value } = row
    const revision = soundRevisionOf(row, reading)
    if (revision === undefined) {
      if (!isSole || row.lost !== undefined) {
        throw new RecordCorrupted({ record: "history", groupId, reason: "inconsistent" })
      }
      since = (newest + 1) as Revision
    } else if (revision >= oldest) {
      const isLast = bytesMax > 0 && revision >= newest
      const isDone = bytes <= targetBytes && revision >= since
      if (isLast || isDone || rowCount >= rowsMax) break
      oldest = (revision + 1) as Revision
    }
    transaction.remove("history", key)
    bytes = Math.max(0, bytes - HistoryRecord.costOf(HistoryRecord.keyOf({ key }), value))
    rowCount += 1
  }
  return { ...history, bytes, oldest, since: oldest > since ? oldest : since }
}

/**
 * Returns the row's revision, or `undefined` if its key or header is damaged. Without checksums, the key, the
 * header and the start of the envelope must agree.
 */
function soundRevisionOf(row: Row, reading: Reading): Revision | undefined {
  if (row.damage === "head" || HistoryRecord.keyOf(row).length === 0) return undefined
  const revision = HistoryRecord.revisionOf(row)
  if (revision > reading.revision) return undefined
  if (reading.hasChecksums || HistoryRecord.isRemoval(row.value)) return revision
  const header = Result.getOrUndefined(Value.decode(row.value))
  if (header?.revision !== revision) return undefined
  const hasSoundFlags = header.isSealed
    ? header.bytes[0] === Envelope.version
    : !SidecarState.isValueSealed(reading.sidecar, revision)
  return hasSoundFlags ? revision : undefined
}

/** One step of a purge deletes about this much, but always whole revisions. */
const purgeStep = { rowsMax: 1_024, bytesMax: 4 * Limits.mebibyte }

/**
 * Deletes some of the oldest revisions up to and including `through`, even the newest revision. None of them
 * is left once `oldest` is above `through`.
 * Damage is treated as in {@link trimmed}.
 */
export function purged(
  transaction: StateTransaction,
  history: History,
  through: Revision,
  reading: Reading
): History {
  const { groupId, isSole } = reading
  let { bytes, oldest, since } = history
  let rowCount = 0
  const from = (first: number): History => ({
    ...history,
    bytes,
    oldest: first as Revision,
    since: Math.max(since, first) as Revision
  })
  for (const row of rowsFrom(transaction, oldest, { toleratesBody: true, isTolerant: isSole })) {
    const revision = soundRevisionOf(row, reading)
    if (revision === undefined) {
      if (!isSole || row.lost !== undefined) {
        throw new RecordCorrupted({ record: "history", groupId, reason: "inconsistent" })
      }
      since = (reading.revision + 1) as Revision
    } else if (revision >= oldest) {
      if (revision > through) break
      if (rowCount >= purgeStep.rowsMax || history.bytes - bytes >= purgeStep.bytesMax)
        return from(oldest)
      oldest = (revision + 1) as Revision
    }
    transaction.remove("history", row.key)
    bytes = Math.max(0, bytes - HistoryRecord.costOf(HistoryRecord.keyOf(row), row.value))
    rowCount += 1
  }
  return from(Math.max(oldest, through + 1))
}

/**
 * Lazily yields the rows starting at `revision`, reading one page at a time. `dueBytes` estimates how much
 * more the caller will take. It only sizes the pages, and never changes which rows are yielded.
 */
export function* rowsFrom(
  reader: StateReader,
  revision: Revision,
  tolerance?: Pick<KeyRange, "isTolerant" | "toleratesBody">,
  dueBytes = (): number => page.bytesMax
): Generator<Row> {
  let from: Uint8Array = HistoryRecord.from(revision)
  for (;;) {
    const bytesMax = Math.min(page.bytesMax, Math.max(0, dueBytes()) + pageMarginBytes)
    const rows = reader.range("history", { from, ...page, bytesMax, ...tolerance })
    yield* rows
    const last = rows.at(-1)
    // Only an empty page marks the end. A page with few rows may have been cut short by the byte limit.
    if (last === undefined) return
    from = behind(last.key)
  }
}
