/**
 * The whole key space of a node, page by page, as an export (SPEC §2).
 *
 * Holds one page at a time. Each is of its own moment: the revisions at the end of an export say whether
 * they are all of one. What must never happen: an export that is counted as written before the file has
 * it, or said to be of one moment when it is not. Proof: `test/layers/operations/KvTransfer.test.ts`,
 * `test/e2e/KvTransfer.test.ts`.
 */
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { PlatformError } from "effect/PlatformError"
import { type ExportSummary, ExportWriter } from "../../domain/kv/ExportFormat.ts"
import * as Span from "../../domain/kv/Span.ts"
import type { RangeOptions, RangePage } from "../../services/requests/KvStore.ts"
import * as NewFile from "./NewFile.ts"
import * as ProgressMeter from "./ProgressMeter.ts"
import * as SystemReason from "./SystemReason.ts"

export class ExportFileExists extends Data.TaggedError("ExportFileExists")<{
  readonly path: string
}> {
  override get message() {
    return `${this.path} exists already, and an export never overwrites a file; choose another path`
  }
}

/** Where the export was to go could not be written. What is there of it has no end. */
export class ExportWriteFailure extends Data.TaggedError("ExportWriteFailure")<{
  readonly to: string
  readonly cause: Error
}> {
  override get message() {
    if (SystemReason.isReaderGone(this.cause)) {
      return "the export is not whole: the program that reads it has stopped before the end"
    }
    return `the export could not be written to ${this.to} (${SystemReason.of(this.cause)}); make room or choose another place, then export again`
  }
}

/** What an export needs of a client. */
export interface Source {
  readonly range: (options: RangeOptions) => Effect.Effect<RangePage, Error>
  /** About how many keys there are, if somebody knows. */
  readonly keyCount?: Effect.Effect<number | undefined, Error>
}

/** Entries asked for at a time; fewer come if they are large. */
const pageEntries = 1_000

/** Writes every key to a new file, durable when it returns; removes the file if it fails. */
export const toFile = Effect.fnUntraced(function* (source: Source, path: string) {
  const failed = (cause: PlatformError) =>
    cause.reason._tag === "AlreadyExists"
      ? new ExportFileExists({ path })
      : new ExportWriteFailure({ to: path, cause })
  return yield* NewFile.write(path, (write) =>
    exportAll(source, (text) => write(new TextEncoder().encode(text)))
  ).pipe(Effect.mapError((error) => (error instanceof PlatformError ? failed(error) : error)))
})

/** Writes every key through `write`. `name` identifies the destination in a failure. */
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
  let page = yield* source.range({ span: Span.all, limit: pageEntries })
  // Not before: a refused export writes nothing.
  yield* write(writer.header())
  let [firstRevision, lastRevision] = [page.revision, page.revision]
  let count = page.entries.length
  progress.add(count)
  yield* write(writer.entries(page.entries))
  while (page.continuation !== undefined) {
    const { continuation } = page
    page = yield* source.range({ span: Span.all, limit: pageEntries, continuation })
    // A stale page may come from another node, which lags behind the one before.
    if (page.revision < firstRevision) firstRevision = page.revision
    if (page.revision > lastRevision) lastRevision = page.revision
    count += page.entries.length
    progress.add(page.entries.length)
    yield* write(writer.entries(page.entries))
  }
  const revisions = { firstRevision, lastRevision }
  yield* write(writer.end(revisions))
  const summary: ExportSummary = { count, ...revisions }
  return summary
}, Effect.scoped)
