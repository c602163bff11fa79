/**
 * Judges whether the files of a stopped member may hold plaintext, before a recovery copies them (SPEC §16).
 *
 * The files may be damaged, and must not change. So a child process reads their metadata, and keeps LMDB's
 * lock file elsewhere. A file that cannot be judged counts as plaintext.
 * Proof: `test/layers/node/restore/WorkingCopy.test.ts`.
 */
import { randomBytes } from "node:crypto"
import { existsSync, rmSync, symlinkSync } from "node:fs"
import { resolve } from "node:path"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as NameSealing from "../../../domain/encryption/names/NameSealing.ts"
import { StateFile } from "../../../domain/encryption/names/StateFile.ts"
import type { StoredReader, StoredTable } from "../../../domain/encryption/names/StoredRows.ts"
import { type LogIndex, NodeName } from "../../../domain/Ids.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import * as Unfinished from "../../../domain/replication/engine/Unfinished.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import * as FileCreationRecord from "../../../domain/storage/FileCreationRecord.ts"
import type { EnvironmentName } from "../../../domain/storage/FormatVersion.ts"
import type { Row } from "../../../domain/storage/StateTransaction.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as LmdbChild from "../../storage/LmdbChild.ts"
import * as LmdbFile from "../../storage/LmdbFile.ts"
import * as OwnFiles from "../../storage/OwnFiles.ts"
import { groupId } from "../Node.ts"

export interface Verdict {
  /** False only if no value and no name can be read from the files, including their free pages. */
  readonly mayHoldPlaintext: boolean
  /** True if the log is encrypted. A recovery may then give an encrypted store without encrypting it. */
  readonly isCutOver: boolean
}

const readMillisMax = 30_000
const rowsMax = 65_536
const tables: ReadonlyArray<StoredTable> = ["applied", "members", "meta", "sidecar", "writers"]

/** `link` is an unused path outside the directory. The caller must hold the directory's lock. */
export const judge = Effect.fnUntraced(function* (
  directory: string,
  link: string
): Effect.fn.Return<Verdict, never, Keystore> {
  const [log, ...folders] = OwnFiles.environmentsIn(directory)
  // A cache has no log file, so no entry can be readable.
  const logIndex = existsSync(LmdbFile.dataFileOf(log!))
    ? yield* unlessFailed(Effect.map(read(log!, link), (stored) => writtenAnewIn(stored, "log")))
    : (Number.MAX_SAFE_INTEGER as LogIndex)
  const states = yield* Effect.forEach(
    folders.filter((folder) => existsSync(LmdbFile.dataFileOf(folder))),
    (folder) => unlessFailed(Effect.flatMap(read(folder, link), judgeState(logIndex)))
  )
  const isClean =
    states.some((state) => state?.isClean && state.isSealedFromStart) ||
    (states.length > 0 && states.every((state) => state?.isClean))
  return { mayHoldPlaintext: !isClean, isCutOver: states.some((state) => state?.isCutOver) }
})

interface StateVerdict extends Pick<Verdict, "isCutOver"> {
  readonly isClean: boolean
  /** True if the cluster never stored a plaintext value, so that an unreadable older state has none. */
  readonly isSealedFromStart: boolean
}

const judgeState = (logIndex: LogIndex | undefined) =>
  Effect.fnUntraced(function* (
    stored: StoredReader
  ): Effect.fn.Return<StateVerdict | undefined, unknown, Keystore> {
    const keystore = yield* Keystore
    const file = new StateFile({ groupId, stored, drawBytes: randomBytes })
    const head = yield* Effect.fromResult(ReplicatedState.loadHead(file.reader, groupId))
    if (head === undefined || head.sidecar.raftEnvelopeCutoverIndex === 0) return undefined
    yield* keystore.unwrap(head.sidecar.keys)
    file.unlock(keystore.get)
    const state = (yield* Effect.fromResult(ReplicatedState.load(file.reader, groupId)))!
    const unfinished = Unfinished.of({
      nodeName: NodeName.make("survivor"),
      members: state.members,
      sidecar: state.sidecar,
      resealing: state.resealing,
      kekRemovedIndex: Position.noIndex,
      writtenAnew: () => ({ log: logIndex, state: writtenAnewIn(stored, "state") }),
      mayHoldNames: () => NameSealing.mayHoldNames(file.head, file.reader, groupId)
    })
    const isClean = !unfinished.some(({ step }) => Unfinished.isOfEncryption(step))
    return { isClean, isCutOver: true, isSealedFromStart: state.members.isSealedFromStart }
  })

const unlessFailed = <A, R>(
  step: Effect.Effect<A, unknown, R>
): Effect.Effect<A | undefined, never, R> => Effect.catchCause(step, () => Effect.undefined)

function writtenAnewIn(stored: StoredReader, environment: EnvironmentName): LogIndex | undefined {
  const record = stored.get("meta", Buffer.from(FileCreationRecord.key))
  return record && Result.getOrThrow(FileCreationRecord.decode(environment, groupId, record))
}

/** The child prints the rows of {@link tables} as JSON. LMDB puts its lock file beside the link. */
const programOf = (link: string): string => `
const root = open({ path: ${JSON.stringify(link)}, noSubdir: true, readOnly: true, mapSize, maxDbs: 64, ...options })
const rows = ${JSON.stringify(tables)}.flatMap((name) =>
  [...(root.openDB({ name, ...options })?.getRange({ limit: ${rowsMax} }) ?? [])]
    .map(({ key, value }) => [name, key.toString("hex"), value.toString("hex")]))
process.stdout.write(JSON.stringify(rows))
`

/** Returns a reader of the small tables of one environment. Its ranges ignore their bounds. */
const read = (folder: string, link: string): Effect.Effect<StoredReader, unknown> =>
  Effect.acquireUseRelease(
    Effect.try(() => symlinkSync(resolve(LmdbFile.dataFileOf(folder)), link)),
    () => outputOf(programOf(link), folder).pipe(RunningClock.timeout(readMillisMax)),
    () => Effect.sync(() => [link, `${link}-lock`].map((path) => rmSync(path, { force: true })))
  ).pipe(Effect.map((output) => readerOf(JSON.parse(output))))

const outputOf = (program: string, folder: string): Effect.Effect<string> =>
  Effect.callback((resume) => {
    const child = LmdbChild.start(program, folder)
    let output = ""
    child.stdout.on("data", (text) => {
      output += text
    })
    child.once("close", () => resume(Effect.succeed(output)))
    return Effect.sync(() => child.kill("SIGKILL"))
  })

function readerOf(rows: ReadonlyArray<readonly [StoredTable, string, string]>): StoredReader {
  const range = (table: StoredTable): ReadonlyArray<Row> =>
    rows
      .filter(([name]) => name === table)
      .map(([, key, value]) => ({ key: Buffer.from(key, "hex"), value: Buffer.from(value, "hex") }))
  return {
    range,
    // Only the tables of users' data are walked.
    walk: () => [],
    get: (table, key) => range(table).find((row) => Buffer.compare(row.key, key) === 0)?.value
  }
}
