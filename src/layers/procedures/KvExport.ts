/**
 * Exports all keys and values, one page at a time (SPEC §2).
 *
 * An export holds one revision, or fails before its last line, without which no import succeeds. Only a
 * rescue goes on when the node closes its view. Success is reported only after the whole export is written.
 * Proof: `test/layers/procedures/KvTransfer.test.ts`, `test/e2e/KvTransfer.test.ts`.
 */

import * as Effect from "effect/Effect"
import { PlatformError } from "effect/PlatformError"
import * as Schedule from "effect/Schedule"
import * as Stream from "effect/Stream"
import type { Revision } from "../../domain/Ids.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import { KeyTooLarge, ValueCorrupted } from "../../domain/store/kv/Errors.ts"
import { type ExportSummary, ExportWriter } from "../../domain/store/kv/ExportFormat.ts"
import type { LostKeys } from "../../domain/store/kv/LostKeys.ts"
import * as Span from "../../domain/store/kv/Span.ts"
import type { RangeOptions, RangePage } from "../../services/store/KvStore.ts"
import * as OneRevision from "../library/values/OneRevision.ts"
import * as NewFile from "./NewFile.ts"
import * as ProgressMeter from "./ProgressMeter.ts"
import * as SystemReason from "./SystemReason.ts"

export class ExportFileExists extends ReadableError.Tagged("ExportFileExists")<{
  readonly path: string
}> {
  override get message() {
    return `${this.path} exists already, and an export never overwrites a file; choose another path`
  }
}

/** Writing the export failed. Any partial output lacks the final checksum line, so importing it fails. */
export class ExportWriteFailure extends ReadableError.Tagged("ExportWriteFailure")<{
  readonly to: string
  readonly cause: Error
}> {
  override get message() {
    if (SystemReason.isReaderGone(this.cause)) {
      return "the export is incomplete: the program that was reading it stopped before the end"
    }
    return `the export could not be written to ${this.to} (${SystemReason.of(this.cause)}); free some space or choose another destination, then export again`
  }
}

/** The node closed the export's view while clients wrote, so a key that moved could be missing. */
export class ExportRevisionLost extends ReadableError.Tagged("ExportRevisionLost") {
  override get message() {
    return "the export is incomplete: clients wrote, and the node could not keep the export's revision, for example because of a slow reader, a compaction or low disk space. Stop the writers, or write to a file with --out, which tries five times. With --stale, an export may mix revisions"
  }
}

/** The part of a client that an export uses. */
export interface Source {
  readonly range: (options: RangeOptions) => Effect.Effect<RangePage, Error>
  /** The approximate number of keys, if it is known. */
  readonly keyCount?: Effect.Effect<number | undefined, Error>
  /** Set if `range` reads without a leader. Such a rescue may hold several revisions. */
  readonly isStale?: boolean
  /** Leaves out the keys that no member can read, instead of failing. May also hold several revisions. */
  readonly skipsDamaged?: boolean
  /** The keys to export. Default: all keys. */
  readonly span?: Span.Span
  /** Exports leased keys too. An import makes them permanent. */
  readonly includesLeased?: boolean
  /** Returns a warning about the pages that were read, if there is one. */
  readonly warning?: () => string | undefined
}

export interface Summary extends ExportSummary, Pick<RangePage, "lost"> {
  /** The number of leased keys that were left out. */
  readonly skippedLeased: number
  /** Set if leased or expired keys were exported. */
  readonly warning?: string
}

const attemptsMax = 5
const firstPauseMillis = 100

/**
 * Writes every key to a new file, which is durable on success and removed on failure. Starts again if the
 * revision is lost.
 */
export const toFile = Effect.fnUntraced(function* (source: Source, path: string) {
  const toFailure = (cause: PlatformError) =>
    cause.reason._tag === "AlreadyExists"
      ? new ExportFileExists({ path })
      : new ExportWriteFailure({ to: path, cause })
  const attempt = NewFile.write(path, (write) =>
    exportAll(source, (text) => write(new TextEncoder().encode(text)))
  ).pipe(Effect.mapError((error) => (error instanceof PlatformError ? toFailure(error) : error)))
  return yield* Effect.retry(attempt, {
    while: (error) => error instanceof ExportRevisionLost,
    schedule: Schedule.exponential(firstPauseMillis),
    times: attemptsMax - 1
  })
})

/** Writes every key through `write`. `name` identifies the destination in error messages. */
export const toWriter = (
  source: Source,
  name: string,
  write: (text: string) => Effect.Effect<void, Error>
) =>
  exportAll(source, (text) =>
    Effect.mapError(write(text), (cause) => new ExportWriteFailure({ to: name, cause }))
  )

const exportAll = Effect.fnUntraced(function* <E>(
  source: Source,
  write: (text: string) => Effect.Effect<void, E>
) {
  const writer = new ExportWriter()
  const progress = yield* ProgressMeter.count({ unit: "keys", totalIs: "about" }, source.keyCount)
  let revisions: Omit<ExportSummary, "count"> | undefined
  const range: Source["range"] = (options) =>
    Effect.map(source.range(options), (page) => {
      const { firstRevision = page.revision, lastRevision = page.revision } = revisions ?? {}
      // With stale reads, the revision can decrease, because the next page might come from a lagging node.
      revisions = {
        firstRevision: Math.min(firstRevision, page.revision) as Revision,
        lastRevision: Math.max(lastRevision, page.revision) as Revision
      }
      return page
    })
  const { includesLeased = false, isStale = false, skipsDamaged = false, span = Span.all } = source
  const lost: Array<LostKeys> = []
  let [count, leasedCount] = [0, 0]
  let hasHeader = false
  const writePage = Effect.fnUntraced(function* (page: RangePage) {
    if (!isStale && !skipsDamaged && revisions!.firstRevision !== revisions!.lastRevision)
      return yield* new ExportRevisionLost()
    const entries = [...page.entries]
    for (const keys of page.lost ?? []) {
      const copies = yield* readAlone(range, span, keys)
      if (copies === undefined) lost.push(keys)
      else entries.push(...copies)
    }
    if (page.lost !== undefined) entries.sort((a, b) => Buffer.compare(a.key, b.key))
    // Write the header only after the first read, so that a refused export writes nothing.
    if (!hasHeader) yield* write(writer.header())
    hasHeader = true
    const permanentEntries = entries.filter(({ lease }) => typeof lease !== "string")
    const keptEntries = includesLeased ? entries : permanentEntries
    leasedCount += entries.length - permanentEntries.length
    count += keptEntries.length
    progress.add(entries.length)
    if (keptEntries.length > 0) yield* write(writer.entries(keptEntries))
  })
  yield* Stream.runForEach(
    OneRevision.pages(range, { span, skipsDamaged, withExpiry: true }),
    writePage
  )
  yield* write(writer.end(revisions!))
  const skippedLeased = includesLeased ? 0 : leasedCount
  const warning = [source.warning?.(), leaseWarning(leasedCount - skippedLeased)]
    .filter(Boolean)
    .join(". Also, ")
  const summary: Summary = {
    count,
    ...revisions!,
    skippedLeased,
    ...(warning !== "" && { warning }),
    ...(skipsDamaged && { lost })
  }
  return summary
}, Effect.scoped)

const leaseWarning = (count: number): string | undefined =>
  count === 0
    ? undefined
    : `the export holds ${count} leased keys; after an import, such keys never expire, and their locks stay held until you delete the keys`

/**
 * Reads lost keys by themselves, because another member may be damaged elsewhere in the same page. Returns
 * `undefined` unless that read finds them all.
 */
function readAlone(
  range: Source["range"],
  within: Span.Span,
  { after, before, key }: LostKeys
): Effect.Effect<RangePage["entries"] | undefined, Error> {
  const { from, until } = Span.boundsOf(within, undefined)
  const span: Span.Span =
    key === undefined ? { _tag: "Between", from, until: before ?? until } : Span.only(key)
  return range({
    span,
    limit: OneRevision.pageEntries,
    // A later page adds nothing to the node's cache, and an empty continuation skips no key.
    continuation: after ?? new Uint8Array(),
    withExpiry: true
  }).pipe(
    Effect.map(({ continuation, entries }) =>
      continuation === undefined && entries.length > 0 ? entries : undefined
    ),
    Effect.catchIf(
      (error) => error instanceof ValueCorrupted || error instanceof KeyTooLarge,
      () => Effect.undefined
    )
  )
}
