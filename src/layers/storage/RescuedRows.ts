/**
 * Copies the reachable rows of a damaged state file into a new file, whose pages are sound (SPEC §26). The
 * rows keep their stored bytes, so this needs no key, and their readers still verify them.
 *
 * A table is walked from both ends, and then from the borders of the leaves inside each remaining gap. In a
 * table of names, an empty row stands for each gap. That row fails its checksum, so a key in the gap does not
 * look absent.
 * Proof: `test/layers/node/restore/RescueBasics.test.ts`, `test/layers/node/restore/Rescue.test.ts`.
 */
import { statSync, truncateSync } from "node:fs"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import * as RowChecksum from "../../domain/encryption/names/RowChecksum.ts"
import {
  prefixOf,
  type StoredTable,
  storedTables
} from "../../domain/encryption/names/StoredRows.ts"
import type { GroupId } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import { DataDirectoryFailure } from "../../domain/storage/Errors.ts"
import * as FormatVersion from "../../domain/storage/FormatVersion.ts"
import { ChildWalker, type Walk, type WalkedRow } from "./ChildWalker.ts"
import * as LeafBorders from "./LeafBorders.ts"
import * as LmdbEnvironment from "./LmdbEnvironment.ts"
import * as LmdbFile from "./LmdbFile.ts"
import * as LmdbHeader from "./LmdbHeader.ts"
import type { Databases } from "./StateRowsLmdb.ts"

/** What a table lacks. */
export interface Loss {
  readonly table: StoredTable
  /** The old file's count of rows less the new file's, or `undefined` if the old count is lost too. */
  readonly rowCount: number | undefined
  /** True if an empty row stands wherever rows are missing. */
  readonly isLocated: boolean
}

/** Rows may be missing between these two keys. `undefined` is the table's edge. */
interface Gap {
  readonly after: string | undefined
  readonly before: string | undefined
}

/** The search inside the gaps of one table starts at most this many walks. Each can cost a process. */
const searchesMax = 4_096
const searchedTables: ReadonlyArray<StoredTable> = ["kv", "names", "leases"]
const searchesPerGap = 32
/** A damaged page shows at most a few rows of other pages before its walk ends. */
const straysMax = 8
const doubtfulBytesMax = 64 * Limits.mebibyte

type Target = Omit<LmdbEnvironment.Options<StoredTable>, "environment" | "tables"> & {
  readonly groupId: GroupId
  /** Shows the progress until the scope closes. */
  readonly showRows: (
    total: Effect.Effect<number, DataDirectoryFailure>
  ) => Effect.Effect<{ readonly add: (count: number) => void }, never, Scope.Scope>
}

/** Copies the environment at `path`, which it may change, to `target`, which must not exist. */
export const copy: (
  path: string,
  target: Target
) => Effect.Effect<ReadonlyArray<Loss>, DataDirectoryFailure> = Effect.fnUntraced(function* (
  path: string,
  target: Target
) {
  const { directory } = target
  const { tables } = yield* LmdbEnvironment.acquire({
    ...target,
    environment: "state",
    tables: storedTables
  })
  const walker = yield* Effect.acquireRelease(
    Effect.sync(() => new ChildWalker(path)),
    (open) => Effect.promise(() => open.close())
  )
  const attempt = <A>(work: () => Promise<A>) =>
    Effect.tryPromise({
      try: work,
      catch: (cause) => new DataDirectoryFailure({ directory, operation: "copy the rows", cause })
    })
  const { add } = yield* target.showRows(attempt(() => rowCountIn(walker)))
  const copyTable = (table: StoredTable) =>
    attempt(() => new TableCopy(walker, table, tables[table], add).run())
  const ofMeta = yield* copyTable("meta")
  if (hasChecksums(tables, target.groupId)) Result.try(() => fillUp(path, target.mapSizeBytes))
  const others = storedTables.filter((table) => table !== "meta")
  const losses = [ofMeta, ...(yield* Effect.forEach(others, copyTable))]
  if (!losses.some((loss) => loss?.table === "names")) deriveFormat(tables, target.groupId)
  return losses.filter((loss) => loss !== undefined)
}, Effect.scoped)

async function rowCountIn(walker: ChildWalker): Promise<number> {
  for (const table of storedTables)
    await walker.walk({ table, reverse: false, isCountOnly: true }, () => {})
  return [...walker.rowCounts.values()].reduce((sum, count) => sum + count, 0)
}

function hasChecksums({ meta }: Databases, groupId: GroupId): boolean {
  const version = FormatVersion.check("state", groupId, meta.get(FormatVersion.key))
  return Result.isSuccess(version) && FormatVersion.stateFormatOf(version.success).hasChecksums
}

/**
 * Fills a cut file up with zeros, which take no disk space. A search that reaches a missing page costs a
 * process, but at a page of zeros it only fails. A large value can now end in zeros, so this needs checksums.
 */
function fillUp(path: string, bytesMax: number): void {
  const file = LmdbFile.dataFileOf(path)
  const { size } = statSync(file)
  const bytes = LmdbHeader.fileBytesOf(LmdbHeader.soundOnesIn(file)[0]!)
  if (size < bytes) truncateSync(file, Math.min(bytes, size + bytesMax))
}

/** Replaces a lost format record if the rows prove the format: they have checksums, and no name tree. */
function deriveFormat({ kv, meta, names }: Databases, groupId: GroupId): void {
  const stored = FormatVersion.check("state", groupId, meta.get(FormatVersion.key))
  const isLost = Result.isFailure(stored) && stored.failure._tag === "RecordCorrupted"
  if (!isLost || LmdbEnvironment.rowCountOf(names) > 0) return
  if (![...kv.getRange({ limit: 16 })].some((row) => RowChecksum.hasSoundHead("kv", row))) return
  const version = FormatVersion.stateVersionOf({ hasChecksums: true, isSealed: false })
  meta.putSync(FormatVersion.key, FormatVersion.encode("state", groupId, version))
}

class TableCopy {
  private readonly walker: ChildWalker
  private readonly table: StoredTable
  private readonly target: LmdbEnvironment.TableDatabase
  private readonly onRows: (count: number) => void
  private readonly batch = new Map<string, Buffer>()
  private batchBytes = 0
  /** True once a row was out of order. Its true place is then unknown. */
  private isDisordered = false
  private hasMetDamage = false

  constructor(
    walker: ChildWalker,
    table: StoredTable,
    target: LmdbEnvironment.TableDatabase,
    onRows: (count: number) => void
  ) {
    this.onRows = onRows
    this.walker = walker
    this.table = table
    this.target = target
  }

  async run(): Promise<Loss | undefined> {
    const { table, target } = this
    const after = await this.walk({ reverse: false })
    const expected = this.walker.rowCounts.get(table)
    if (expected === undefined) return { table, rowCount: undefined, isLocated: false }
    const missingCount = (): number => expected - LmdbEnvironment.rowCountOf(target)
    if (missingCount() === 0 && !this.isDisordered) return undefined
    const gaps = await this.search({
      after,
      before: await this.walk({ reverse: true, end: after })
    })
    if (missingCount() <= 0 && !this.isDisordered) return undefined
    // A walk also reaches the table's end if a page has silently dropped rows.
    const isLocated =
      prefixOf(table) !== 0 &&
      missingCount() < expected &&
      !this.isDisordered &&
      (this.hasMetDamage || gaps.every(({ before }) => before))
    for (const gap of isLocated ? gaps : []) {
      const key = `${gap.after ?? ""}00`
      if (key !== gap.before) this.batch.set(key, Buffer.alloc(0))
    }
    this.flush()
    return { table, rowCount: missingCount(), isLocated }
  }

  /** Copies the rows that lie between damaged pages. Returns the gaps that remain. */
  private async search(first: Gap): Promise<ReadonlyArray<Gap>> {
    if (!searchedTables.includes(this.table)) return [first]
    const file = LmdbFile.dataFileOf(this.walker.path)
    const gaps = new Map([[first, await LeafBorders.read(file, (key) => isInside(first, key))]])
    let remaining = searchesMax
    for (const [gap, borders] of gaps) {
      const { after, before } = gap
      const tried = new Set<string>()
      for (const start of sampleOf(borders)) {
        if (remaining-- <= 0) break
        tried.add(start)
        const highest = await this.walk({ reverse: false, start, end: before })
        const lowest = await this.walk({ reverse: true, start: highest ?? start, end: after })
        if (highest === undefined && lowest === undefined) continue
        gaps.delete(gap)
        for (const part of [
          { after, before: lowest ?? start },
          { after: highest ?? start, before }
        ]) {
          gaps.set(
            part,
            borders.filter((key) => isInside(part, key) && !tried.has(key))
          )
        }
        break
      }
    }
    return [...gaps.keys()]
  }

  /**
   * Copies the rows of one walk, and returns the farthest key. A row that no lookup finds is kept only if it
   * lies in order between two rows that a lookup does find.
   */
  private async walk(walk: Omit<Walk, "table">): Promise<string | undefined> {
    const precedes = (a: string, b: string): boolean => (walk.reverse ? a > b : a < b)
    let doubtful: Array<WalkedRow> = []
    let doubtfulBytes = 0
    let previous: string | undefined
    const lastKeys: Array<string> = []
    const settle = (next: string | undefined): void => {
      for (const row of doubtful) {
        const isBetween =
          !(previous && precedes(row.key, previous)) && !(next && precedes(next, row.key))
        if (isBetween && (next !== undefined || previous !== undefined)) this.add(row)
      }
      doubtful = []
      doubtfulBytes = 0
    }
    const isBroken = await this.walker.walk({ ...walk, table: this.table }, (row) => {
      if (!row.isConfirmed) {
        this.isDisordered = true
        doubtfulBytes += row.key.length + row.value.length
        if (doubtfulBytes <= doubtfulBytesMax) doubtful.push(row)
        return
      }
      this.isDisordered ||= previous !== undefined && !precedes(previous, row.key)
      this.add(row)
      settle(row.key)
      previous = row.key
      if (lastKeys.push(row.key) > straysMax + 1) lastKeys.shift()
    })
    this.hasMetDamage ||= isBroken
    settle(walk.end)
    this.flush()
    const farthest = await this.lastInStep(walk, lastKeys)
    return farthest && walk.start && precedes(farthest, walk.start) ? undefined : farthest
  }

  /**
   * Returns the last of these keys that the walk reached without skipping a row. A damaged page can point at
   * a sound row far away, and the rows before that one must not count as copied.
   */
  private async lastInStep(
    { reverse, start }: Omit<Walk, "table">,
    keys: ReadonlyArray<string>
  ): Promise<string | undefined> {
    for (const [at, key] of [...keys.entries()].reverse()) {
      let hasSkipped = false
      const back = { reverse: !reverse, start: key, end: keys[at - 1] ?? start, rowsMax: 2 }
      await this.walker.walk({ ...back, table: this.table }, (row) => {
        hasSkipped ||= row.isConfirmed && row.key !== key
      })
      if (!hasSkipped) return key
    }
    return undefined
  }

  /** A damaged key can equal a sound one. The checksum decides between them, and then the lookup. */
  private add({ isConfirmed, key: hex, value }: WalkedRow): void {
    const key = Buffer.from(hex, "hex")
    const other = this.isDisordered ? (this.batch.get(hex) ?? this.target.get(key)) : undefined
    if (other !== undefined) {
      const isSound = RowChecksum.hasSoundHead(this.table, { key, value })
      const isOtherSound = RowChecksum.hasSoundHead(this.table, { key, value: other })
      if (!(isSound === isOtherSound ? isConfirmed : isSound)) return
    }
    if (other === undefined) this.onRows(1)
    this.batch.set(hex, value)
    this.batchBytes += hex.length + value.length
    if (this.batchBytes >= Limits.stagedBatchBytes) this.flush()
  }

  private flush(): void {
    const { batch, target } = this
    if (batch.size === 0) return
    target.transactionSync(() => {
      for (const [key, value] of batch) target.put(Buffer.from(key, "hex"), value)
    })
    batch.clear()
    this.batchBytes = 0
  }
}

const isInside = ({ after = "", before }: Gap, key: string): boolean =>
  after < key && (before === undefined || key < before)

/** Returns evenly spaced keys, so that one wide gap cannot use up all searches. */
function sampleOf(keys: ReadonlyArray<string>): ReadonlyArray<string> {
  const count = Math.min(keys.length, searchesPerGap)
  return Array.from(
    { length: count },
    (_, at) => keys[Math.floor(((at + 0.5) * keys.length) / count)]!
  )
}
