/**
 * Imports keys and values into a cluster, from an export, JSON lines, CSV or another tool (SPEC §2).
 *
 * The keys are written in batches. Each batch is one transaction of puts, and only a few batches are in
 * memory at a time. An import is safe to run again, because it writes the same values. Importing an
 * incomplete export always fails. A reader returns each key once, so the order of the batches is free.
 * Proof: `test/layers/procedures/KvTransfer.test.ts`, `test/e2e/KvTransfer.test.ts`.
 */

import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import type { TextUnreadable } from "../../domain/base/bytes/Errors.ts"
import type { Revision } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import { AccessDenied } from "../../domain/membership/grants/Errors.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import type { ExportInvalid, KeyValueLineInvalid } from "../../domain/store/kv/Errors.ts"
import { type ExportedEntry, ExportReader } from "../../domain/store/kv/ExportFormat.ts"
import * as FirstRevision from "../../domain/store/kv/FirstRevision.ts"
import * as ForeignFormats from "../../domain/store/kv/ForeignFormats.ts"
import * as KeyValueCsv from "../../domain/store/kv/KeyValueCsv.ts"
import { KeyValueReader } from "../../domain/store/kv/KeyValueLines.ts"
import * as WaiterKey from "../../domain/store/lease/WaiterKey.ts"
import type { KvStore } from "../../services/store/KvStore.ts"
import * as ExpiringWrites from "../base/calls/ExpiringWrites.ts"
import * as PathText from "../base/runtime/PathText.ts"
import * as InputFile from "./InputFile.ts"
import * as Procedure from "./Procedure.ts"
import * as SystemReason from "./SystemReason.ts"

/** The input of an import could not be opened or read. */
export class ImportReadFailure extends ReadableError.Tagged("ImportReadFailure")<{
  readonly from: string
  readonly cause: Error
}> {
  override get message() {
    return `the data could not be read from ${this.from} (${SystemReason.of(this.cause)})`
  }
}

/**
 * The import stopped early. Some keys may already be written, and are not rolled back.
 *
 * No predicate of `Failure` matches this error, not even in an outage. Test its `cause` instead:
 * `Failure.mayRepeatIdempotent(error.cause)` is true in an outage, and false for bad input.
 */
export class ImportStopped extends ReadableError.Tagged("ImportStopped")<{
  /** At least this many keys were written. */
  readonly count: number
  /** The failure of the store, or the error in the input. */
  readonly cause: Error
}> {
  override get message() {
    const advice =
      this.cause instanceof AccessDenied
        ? "the import will be denied again until you change the input or the client's rights. Repeating it is then safe"
        : "importing again is safe, because it writes the same values"
    return `the import stopped after writing at least ${this.count} keys (${this.cause.message}); ${advice}`
  }
}

/** The part of a store that an import uses. */
export type Target = Pick<KvStore["Service"], "raiseRevision"> &
  ExpiringWrites.Store<{ readonly revision: Revision }, Error, Error>

/** The result of `importKeys`. */
export type Imported = {
  /** The number of keys written. */
  readonly count: number
  /** The revision of the last transaction, or 0 if there was none. */
  readonly revision: Revision
  /** The store's revision after it was raised above the revisions of the exporting cluster. */
  readonly raisedRevision?: Revision
  /** The number of keys that were skipped, because they had a lease. Absent if there were none. */
  readonly skippedLeased?: number
  /** The columns of a table, or the fields of JSON lines, that were left out. Absent if there were none. */
  readonly skippedFields?: ReadonlyArray<string>
  /** Describes what the import did not keep, such as leased keys or the revision of an export. */
  readonly warning?: string
}

/** A file format of keys and values. */
export interface Format {
  /** Creates the reader for one pass over the input. */
  readonly reader: () => {
    readonly push: (piece: Uint8Array) => Entries
    /** Signals the end of the input. */
    readonly end: () => Entries
    readonly warning?: () => string | undefined
    readonly skippedFields?: ReadonlySet<string>
    /** The number of keys that were skipped, because they would outlive the holders of their leases. */
    readonly leasedCount?: () => number
    /** Whether the start of the input has announced keys with deadlines. */
    readonly hasDeadlines?: () => boolean
    /** Returns the revision of the exporting cluster, once the input has ended. */
    readonly lastRevision?: () => Revision | undefined
  }
}

type Entries = Result.Result<
  ReadonlyArray<ExportedEntry>,
  ExportInvalid | KeyValueLineInvalid | TextUnreadable
>

/** The format of `kv export`. */
export const exported: Format = {
  reader: () => {
    const reader = new ExportReader()
    let lastRevision: Revision | undefined
    let [markedCount, waiterCount] = [0, 0]
    return {
      push: (piece) =>
        Result.map(reader.push(piece), (entries) => {
          const kept = entries.filter(({ key }) => !WaiterKey.isMarked(key))
          markedCount += entries.length - kept.length
          for (const { key } of kept) if (WaiterKey.hasForm(key)) waiterCount += 1
          return kept
        }),
      leasedCount: () => markedCount,
      end: () =>
        Result.map(reader.end(), (summary) => {
          lastRevision = summary.lastRevision
          return []
        }),
      hasDeadlines: () => reader.hasDeadlines,
      lastRevision: () => lastRevision,
      // These keys are kept, because a token can have the same form.
      warning: () =>
        waiterCount === 0
          ? undefined
          : `${waiterCount} imported keys end in a slash and 32 hex digits, as the locks of 1.13.0 do; if the export included leased keys, delete the keys of the locks, or those locks stay held forever`
    }
  }
}

/** The JSON lines format. The keys can be in any order. */
export const ownLines: Format = { reader: () => new KeyValueReader() }

const batchBytesMax = Limits.mebibyte
const batchesInFlightMax = 4

type Bytes = Stream.Stream<Uint8Array, ImportReadFailure>

/** The progress of `importKeys`. The `check` step is skipped unless the input is a regular file. */
export type Event =
  | Procedure.Step<"check" | "write">
  | InputFile.Read
  /** `count` is the number of keys written so far. */
  | { readonly _tag: "Written"; readonly count: number }

/** The errors of `importKeys`. After `ImportStopped`, some keys may already be written. */
export type Failure =
  | ExportInvalid
  | ImportReadFailure
  | ImportStopped
  | KeyValueLineInvalid
  | TextUnreadable

export const formatNames = ["export", "jsonl", "csv", "etcd", "consul", "vault", "env"] as const

/** Whether an import in this format accepts a prefix. The other formats already hold complete keys. */
export const takesPrefix = (name: (typeof formatNames)[number]): boolean =>
  name === "vault" || name === "env"

/** Returns the format with this name. `options` applies only to CSV, and `prefix` to `vault` and `env`. */
export const formatOf = (
  name: (typeof formatNames)[number],
  options: KeyValueCsv.Options,
  prefix: string = ""
): Format =>
  ({
    export: exported,
    jsonl: ownLines,
    // A table has a header row. Its keys can be in any order.
    csv: { reader: () => new KeyValueCsv.KeyValueCsvReader(options) },
    etcd: { reader: ForeignFormats.etcd },
    consul: { reader: ForeignFormats.consul },
    vault: { reader: () => ForeignFormats.vault(prefix) },
    env: { reader: () => ForeignFormats.env(prefix) }
  })[name]

export const readFailure = (from: string) => (cause: Error) =>
  new ImportReadFailure({ from: PathText.of(from), cause })

/**
 * Imports the input. A file is validated in full before the first write. A pipe or a stream can be read only
 * once, so some keys might already be written when an invalid line is found.
 */
export const make = (
  target: Target,
  input: InputFile.Input,
  format: Format = exported
): Procedure.Procedure<Imported, Event, Failure> =>
  Procedure.make(
    Effect.fnUntraced(function* (report: Procedure.Report<Event>) {
      const { bytes } = InputFile.reporting(input, report)
      const source: Bytes = Stream.mapError(bytes, readFailure(input.name))
      let deadlines: Deadlines | undefined
      if (input.isRepeatable) {
        yield* report({ _tag: "Step", step: "check" })
        deadlines = yield* Stream.runFold(
          entriesOf(source, format.reader()),
          (): Deadlines => [],
          widen
        )
      }
      yield* report({ _tag: "Step", step: "write" })
      return yield* importAll(target, { source, format, report, deadlines })
    })
  )

/** Parses the input piece by piece, and fails at the first error. */
const entriesOf = (source: Bytes, reader: ReturnType<Format["reader"]>) => {
  const end = Stream.suspend(() => Stream.fromEffect(Effect.fromResult(reader.end())))
  return source.pipe(
    Stream.mapEffect((piece) => Effect.fromResult(reader.push(piece))),
    Stream.concat(end)
  )
}

const hasDeadline = ({ expiresAt }: ExportedEntry): boolean => expiresAt !== undefined

/** The earliest and the latest deadline of an input, if it has deadlines. */
type Deadlines = readonly [] | readonly [earliest: number, latest: number]

function widen(
  [earliest = Infinity, latest = 0]: Deadlines,
  entries: ReadonlyArray<ExportedEntry>
): Deadlines {
  for (const { expiresAt } of entries) {
    earliest = Math.min(earliest, expiresAt ?? earliest)
    latest = Math.max(latest, expiresAt ?? latest)
  }
  return earliest > latest ? [] : [earliest, latest]
}

/** Fails unless the target accepts these expiries by its own clock. The puts never run. */
const requireExpiries = (
  target: Target,
  { key }: ExportedEntry,
  expiries: ReadonlyArray<ExpiringWrites.LifetimeOptions>
): Effect.Effect<unknown, Error> =>
  Effect.forEach(expiries, (expiry) =>
    ExpiringWrites.txn(target, {
      compares: [],
      onSuccess: [],
      onFailure: [ExpiringWrites.putOf(key, new Uint8Array(), expiry)]
    })
  )

interface Job {
  readonly source: Bytes
  readonly format: Format
  readonly report: Procedure.Report<Event>
  /** Known only if the input was read in full before. */
  readonly deadlines: Deadlines | undefined
}

const importAll = (
  target: Target,
  { deadlines, format, report, source }: Job
): Effect.Effect<Imported, ImportStopped> =>
  Effect.flatMap(Clock.currentTimeMillis, (nowMillis) => {
    const batches = new Batches()
    let [count, dueCount] = [0, 0]
    let revision = 0 as Revision
    const write = (batch: Batch): Effect.Effect<void, Error> => {
      const onSuccess = batch.map(({ expiresAt, key, value }) =>
        ExpiringWrites.putOf(key, value, { expiresAt })
      )
      // The cluster decides which keys are due, because the clock of this machine may be wrong.
      dueCount += batch.filter(
        (entry) => hasDeadline(entry) && entry.expiresAt! <= nowMillis
      ).length
      return Effect.flatMap(
        ExpiringWrites.txn(target, { compares: [], onSuccess, onFailure: [] }),
        (done) => {
          count += batch.length
          if (done.revision > revision) revision = done.revision
          return report({ _tag: "Written", count })
        }
      )
    }
    const reader = format.reader()
    const expiries = () =>
      deadlines?.map((expiresAt) => ({ expiresAt })) ??
      (reader.hasDeadlines?.() ? [{ ttl: Limits.ttlMillisMin }] : [])
    return entriesOf(source, reader).pipe(
      Stream.map((entries) => batches.add(entries)),
      Stream.concat(Stream.sync(() => batches.rest())),
      Stream.flattenIterable,
      Stream.mapEffect((batch, at) =>
        at === 0
          ? Effect.as(requireExpiries(target, batch[0]!, expiries()), batch)
          : Effect.succeed(batch)
      ),
      Stream.mapEffect(write, { concurrency: batchesInFlightMax, unordered: true }),
      Stream.runDrain,
      Effect.mapError((cause) => new ImportStopped({ count, cause })),
      Effect.flatMap(() => raiseAbove(target, reader.lastRevision?.())),
      Effect.map((outcome): Imported => {
        const due =
          dueCount > 0 &&
          `${dueCount} imported keys are past their deadline, so they expire at once`
        const skippedLeased = reader.leasedCount?.() ?? 0
        const leased =
          skippedLeased > 0 &&
          `${skippedLeased} keys were skipped, because they had a lease, whose holder does not move with them`
        // An export has a trailer, so an empty one is known to be complete.
        const none =
          count + skippedLeased === 0 &&
          format !== exported &&
          "the input holds no keys, so nothing was imported"
        const warning = [reader.warning?.(), leased, none, due, outcome.warning]
          .filter(Boolean)
          .join(". Also, ")
        const skippedFields = [...(reader.skippedFields ?? [])]
        return {
          count,
          revision,
          ...outcome,
          ...(leased && { skippedLeased }),
          ...(skippedFields.length > 0 && { skippedFields }),
          ...(warning !== "" && { warning })
        }
      })
    )
  })

type RaiseOutcome = Pick<Imported, "raisedRevision" | "warning">

/** Keeps fencing numbers from falling. A failure is only a warning, because all keys are written by now. */
function raiseAbove(
  target: Target,
  lastRevision: Revision | undefined
): Effect.Effect<RaiseOutcome> {
  if (lastRevision === undefined) return Effect.succeed({})
  const warn = (reason: string): RaiseOutcome => ({
    warning: `the revision was not raised (${reason}). New fencing numbers can be lower than those of the exporting cluster, which was at revision ${lastRevision}; reset the systems that compare them`
  })
  if (target.raiseRevision === undefined) return Effect.succeed(warn("this store cannot raise it"))
  const atLeast = Effect.map(Clock.currentTimeMillis, (nowMillis) =>
    FirstRevision.after(lastRevision, { nowMillis })
  )
  return Effect.match(Effect.flatMap(atLeast, target.raiseRevision), {
    onSuccess: ({ revision }) => ({ raisedRevision: revision }),
    onFailure: (failure) => {
      if (failure._tag === "UpgradeUnfinished") return warn("this cluster's level cannot raise it")
      if (failure._tag === "RevisionOutOfRange") return warn("the export's revision is too high")
      return warn(failure.message)
    }
  })
}

type Batch = ReadonlyArray<ExportedEntry>

/** Groups key-value pairs into transactions that stay within the size limits. */
class Batches {
  private batch: Array<ExportedEntry> = []
  private bytes = 0

  /** Adds the entries, and returns any batches that are now full. */
  add(entries: ReadonlyArray<ExportedEntry>): ReadonlyArray<Batch> {
    const full: Array<Batch> = []
    for (const entry of entries) {
      const bytes = entry.key.length + entry.value.length
      const isFull =
        this.batch.length === Limits.transactionOperationsMax || this.bytes + bytes > batchBytesMax
      if (isFull) full.push(...this.rest())
      this.batch.push(entry)
      this.bytes += bytes
    }
    return full
  }

  /** Ends the current batch and returns it in an array. The array is empty if the batch has no entries. */
  rest(): ReadonlyArray<Batch> {
    const { batch } = this
    this.batch = []
    this.bytes = 0
    return batch.length === 0 ? [] : [batch]
  }
}
