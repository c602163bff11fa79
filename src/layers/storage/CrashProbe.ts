/**
 * Finds a file that crashes the process (SPEC §26). LMDB trusts its pages, so a zeroed page or a cut
 * file can end in a signal, which no code can catch.
 *
 * A note counts the starts that did not end in an orderly stop. After two of them, a child process walks the
 * file. It walks a file that ends before its last page at once. Only a crash or a missing row counts as
 * damage. A kill, a time-out or any other failure does not.
 * Proof: `test/layers/storage/CrashProbe.test.ts`, `test/e2e/Rebuild.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import * as PeersNote from "../../domain/integrity/PeersNote.ts"
import type { FileDamaged } from "../../domain/integrity/StateDamage.ts"
import type { LogWriteFailure } from "../../domain/log/Errors.ts"
import * as Note from "../../domain/log/Note.ts"
import { LocalStore } from "../../services/storage/LocalStore.ts"
import * as LmdbChild from "./LmdbChild.ts"
import * as LmdbFile from "./LmdbFile.ts"
import * as LmdbHeader from "./LmdbHeader.ts"
import * as Underway from "./Underway.ts"

const uncleanCountMax = 2
const walkMillisMax = 300_000
/** A damaged file that no peer replaces gets this many starts to stay up for `trialMillis`. */
const trialsMax = 2
const trialMillis = 10_000

/**
 * The child's program. It reads every row, and changes nothing: its one write transaction is aborted. That
 * write reads the list of free pages, and touches each table's last rows, because some damage kills only a
 * writer. The program copies each value, because a damaged length crashes only a reader of the bytes. It
 * closes each cursor, because an open cursor keeps a failed transaction, which would hide the later tables.
 */
const program = `
const say = (word) => fs.writeSync(1, word)
const attempt = (work) => { try { work() } catch { root.resetReadTxn() } }
const each = (range, visit) => {
  const cursor = range[Symbol.iterator]()
  try {
    for (let next = cursor.next(); !next.done; next = cursor.next()) visit(next.value)
  } finally { cursor.return() }
}
say("walking")
const root = openRoot()
const lastKeys = new Map()
for (const key of [...root.getKeys({ limit: 64 })]) attempt(() => {
  const table = root.openDB({ name: String(key).replace("\\0", ""), create: false, ...options })
  const { entryCount } = table.getStats()
  let count = 0
  attempt(() => each(table.getKeys({ limit: entryCount + 1 }), (key) => table.getBinary(key) && count++))
  if (count === entryCount) return lastKeys.set(table, [...table.getKeys({ limit: 4096, reverse: true })])
  say(" incomplete")
  each(table.getRange({ limit: entryCount, reverse: true }), () => {})
})
root.transactionSync(() => {
  root.put(Buffer.from("probe"), Buffer.alloc(1 << 24))
  for (const [table, keys] of lastKeys) for (const key of keys) table.put(key, key)
  return ABORT
})
`

/** The signal of a crash, `incomplete` if rows are lost, or `unknown` if the walk proved nothing. */
export type Finding = `SIG${string}` | "incomplete" | "unknown"

export const isDamage = (finding: Finding | undefined): finding is Exclude<Finding, "unknown"> =>
  finding !== undefined && finding !== "unknown"

export const isSignal = (finding: Finding | undefined): finding is `SIG${string}` =>
  isDamage(finding) && finding !== "incomplete"

export function describe(finding: Finding, isShort: boolean): string {
  const what = isSignal(finding)
    ? `reading it ends in ${finding}`
    : "some of its rows cannot be read"
  return isShort ? `it is cut short, and ${what}` : what
}

/** All nodes of the process share these turns. After a kill, hundreds of them can be due for a walk. */
const turns = Semaphore.makeUnsafe(3)

/** Walks a file in a child process. Returns `undefined` for a sound file. */
export const walk = (path: string): Effect.Effect<Finding | undefined> =>
  turns.withPermit(walkNow(path))

const walkNow = (path: string): Effect.Effect<Finding | undefined> =>
  Effect.callback((resume, interruption) => {
    try {
      LmdbFile.requireNotEmpty(path)
      const child = LmdbChild.start(program, path)
      const kill = () => child.kill("SIGKILL")
      const timer = setTimeout(kill, walkMillisMax)
      interruption.addEventListener("abort", kill)
      let output = ""
      child.stdout.on("data", (text) => {
        output += text
      })
      child.once("close", (code, signal) => {
        clearTimeout(timer)
        const hasCrashed = output.startsWith("walking") && LmdbChild.isCrash(signal)
        const otherwise = code === 0 ? undefined : "unknown"
        const finding = output.includes("incomplete") ? "incomplete" : otherwise
        resume(Effect.succeed(hasCrashed ? (signal as Finding) : finding))
      })
    } catch {
      resume(Effect.succeed("unknown"))
    }
  })

interface Options {
  /** The directory of the state's environment. */
  readonly path: string
  readonly logPath: string
  /** If true, the file is walked however the last runs ended. */
  readonly isForced: boolean
}

export interface Verdict {
  /** Set if the node must not use this file now. */
  readonly refusal?: { readonly environment: "log" | "state"; readonly cause: FileDamaged }
  /** See `StateCondition.walkRisk`. */
  readonly walkRisk?: "proven" | "suspected" | undefined
}

/** Counts this start until the scope closes, and walks both files if that is due. */
export const guard = Effect.fnUntraced(function* ({
  isForced,
  logPath,
  path
}: Options): Effect.fn.Return<Verdict, LogWriteFailure, LocalStore | Scope.Scope> {
  const local = yield* LocalStore
  const store = (count: number) => local.writeNote("note/starts", Buffer.of(count))
  const read = (name: Note.Name) => Result.getOrUndefined(Result.try(() => local.readNote(name)))
  const count = read("note/starts")?.[0] ?? 0
  const peers = read(Note.peers)
  const isSole =
    ((peers && Result.getOrUndefined(PeersNote.decode(peers)))?.members.length ?? 1) < 2
  const wasScanning = Underway.has(path, "scan")
  const isDue = isForced || wasScanning || count >= uncleanCountMax
  const isShort = LmdbHeader.isShort(LmdbFile.dataFileOf(path))
  const finding = isDue || isShort ? yield* walk(path) : undefined
  const refusalOf = (environment: "log" | "state", reason: Finding) => {
    const file = LmdbFile.dataFileOf(environment === "log" ? logPath : path)
    const cause = LmdbFile.damaged(file, describe(reason, isShort && environment === "state"))
    return { environment, cause }
  }
  // After a crash of the child, every start walks the file until a walk succeeds.
  const keepProbing = store(uncleanCountMax)
  // A forced rebuild reads the old file only to refuse a wrong directory, so it takes no risk for that.
  const isUnfit = isDamage(finding)
    ? isShort || isForced || (isSignal(finding) && !isSole)
    : isForced && (isShort || count > 0)
  if (finding !== undefined && isUnfit)
    return yield* Effect.as(keepProbing, { refusal: refusalOf("state", finding) })
  // Such a file can crash the replay before any scan runs. With this mark it still opens as the last copy.
  if (isDamage(finding) && String(read(Note.damage)) !== "outvoted") {
    yield* local.writeNote(Note.damage, Buffer.from("scan"))
  }
  const isSuspected = isSole && wasScanning && finding !== undefined
  if (!isSuspected) Underway.end(path, "scan")

  const logFinding = count >= uncleanCountMax ? yield* walk(logPath) : undefined
  const ofLog = isDamage(logFinding) ? refusalOf("log", logFinding) : undefined
  const refusal = isDamage(finding) ? refusalOf("state", finding) : ofLog
  // One refusal ends a loop of crashes with advice. The next start tries again, so nothing is locked.
  if (refusal && count >= uncleanCountMax + trialsMax)
    return yield* Effect.as(keepProbing, { refusal })
  const next = refusal ? Math.max(count, uncleanCountMax) + 1 : isDue ? 1 : count + 1
  yield* Effect.acquireRelease(store(next), () => Effect.ignore(refusal ? keepProbing : store(0)))
  if (refusal !== undefined) {
    yield* Effect.logWarning(refusal.cause.message)
    yield* Effect.forkScoped(Effect.delay(Effect.ignore(keepProbing), trialMillis))
  } else if (isSuspected) {
    yield* Effect.logWarning(
      "the process ended during a scan, so scans are paused until you run `sealog check`"
    )
  }
  return { walkRisk: isSignal(finding) ? "proven" : isSuspected ? "suspected" : undefined }
})
