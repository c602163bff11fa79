/**
 * Finds a file that crashes the process (SPEC §26). LMDB trusts its pages, so a zeroed page or a cut
 * file can end in a signal, which no code can catch.
 *
 * A note counts the starts that did not end in an orderly stop. After two of them, a child process walks the
 * file. It walks a file that ends before its last page at once. Only a crash, a missing row or a malformed
 * page counts as damage. A kill, a time-out or any other failure does not.
 * Proof: `test/layers/storage/CrashProbe.test.ts`, `test/layers/storage/CrashProbeDecision.test.ts`,
 * `test/e2e/Rebuild.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import * as Explanation from "../../domain/Explanation.ts"
import * as PeersNote from "../../domain/replication/integrity/PeersNote.ts"
import type { FileDamaged } from "../../domain/replication/integrity/StateDamage.ts"
import type { LogWriteFailure } from "../../domain/replication/log/Errors.ts"
import * as Note from "../../domain/replication/log/Note.ts"
import { LocalStore } from "../../services/storage/LocalStore.ts"
import * as LmdbChild from "./LmdbChild.ts"
import * as LmdbFile from "./LmdbFile.ts"
import * as LmdbHeader from "./LmdbHeader.ts"
import * as PageCheck from "./PageCheck.ts"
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
const program = `${PageCheck.program}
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
  if (hasMalformedPage()) say(" malformed")
  root.put(Buffer.from("probe"), Buffer.alloc(1 << 24))
  for (const [table, keys] of lastKeys) for (const key of keys) table.put(key, key)
  return ABORT
})
`

/**
 * The signal of a crash, `incomplete` if rows are lost, `malformed` if a page could crash a writer, or
 * `unknown` if the walk proved nothing.
 */
export type Finding = `SIG${string}` | "incomplete" | "malformed" | "unknown"

export const isDamage = (finding: Finding | undefined): finding is Exclude<Finding, "unknown"> =>
  finding !== undefined && finding !== "unknown"

export const isSignal = (finding: Finding | undefined): finding is `SIG${string}` =>
  finding?.startsWith("SIG") === true

export function describe(finding: Finding, isShort: boolean): string {
  const flaw =
    finding === "malformed" ? "one of its pages is malformed" : "some of its rows cannot be read"
  const what = isSignal(finding) ? `reading it ends in ${finding}` : flaw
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
        const said = (["incomplete", "malformed"] as const).find((word) => output.includes(word))
        resume(Effect.succeed(hasCrashed ? (signal as Finding) : (said ?? otherwise)))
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

/** What a start knows about the earlier runs and about its files. */
export interface Facts {
  /** The number of starts since the last orderly stop, or since the last walk that found no damage. */
  readonly uncleanCount: number
  readonly isForced: boolean
  /** The state file ends before its last page. */
  readonly isShort: boolean
  /** No peer could replace the state. */
  readonly isSole: boolean
  /** The last run ended during a scan. */
  readonly wasScanning: boolean
  /** What the walks found. A file that was not walked counts as sound. */
  readonly state?: Finding | undefined
  readonly log?: Finding | undefined
}

export interface Decision {
  /** `try` opens a damaged file, because nothing better is at hand. */
  readonly action: "open" | "try" | "refuse"
  /** The file that is tried or refused. */
  readonly culprit?: { readonly environment: "log" | "state"; readonly finding: Finding }
  /** The count that the next start reads if this run crashes at once. */
  readonly uncleanCount: number
  /** A damaged state can crash the replay before any scan runs. With a mark, it opens as the last copy. */
  readonly marksState: boolean
  /** Whether the next start still learns that a run ended during a scan. */
  readonly keepsScanNote: boolean
  readonly walkRisk?: Verdict["walkRisk"]
}

/** Decides whether a node opens its files. */
export function decide(facts: Facts): Decision {
  const { isSole, log, state, uncleanCount, wasScanning } = facts
  // With this count, every start walks the files until a walk succeeds.
  const refusal = { action: "refuse", uncleanCount: uncleanCountMax } as const
  if (state !== undefined && isStateUnfit(facts)) {
    const culprit = { environment: "state", finding: state } as const
    return { ...refusal, culprit, marksState: false, keepsScanNote: true }
  }
  const isSuspected = isSole && wasScanning && state !== undefined
  const notes = { marksState: isDamage(state), keepsScanNote: isSuspected }
  const walkRisk = isSignal(state) ? "proven" : isSuspected ? "suspected" : undefined
  const [environment, finding] = isDamage(state)
    ? (["state", state] as const)
    : (["log", log] as const)
  if (!isDamage(finding)) {
    return { action: "open", uncleanCount: isDue(facts) ? 1 : uncleanCount + 1, ...notes, walkRisk }
  }
  const culprit = { environment, finding }
  // One refusal ends a loop of crashes with advice. The next start tries again, so nothing is locked.
  if (uncleanCount >= uncleanCountMax + trialsMax) return { ...refusal, culprit, ...notes }
  const trialCount = Math.max(uncleanCount, uncleanCountMax) + 1
  return { action: "try", culprit, uncleanCount: trialCount, ...notes, walkRisk }
}

const isDue = ({ isForced, uncleanCount, wasScanning }: Facts): boolean =>
  isForced || wasScanning || uncleanCount >= uncleanCountMax

/** A forced rebuild reads the old file only to refuse a wrong directory, so it takes no risk for that. */
function isStateUnfit({ isForced, isShort, isSole, state, uncleanCount }: Facts): boolean {
  if (state === undefined) return false
  if (state === "unknown") return isForced && (isShort || uncleanCount > 0)
  return isShort || isForced || (isSignal(state) && !isSole)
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
  const peers = read(Note.peers)
  const facts: Facts = {
    uncleanCount: read("note/starts")?.[0] ?? 0,
    isForced,
    isShort: LmdbHeader.isShort(LmdbFile.dataFileOf(path)),
    isSole: ((peers && Result.getOrUndefined(PeersNote.decode(peers)))?.members.length ?? 1) < 2,
    wasScanning: Underway.has(path, "scan")
  }
  const state = isDue(facts) || facts.isShort ? yield* walk(path) : undefined
  const isLogDue = facts.uncleanCount >= uncleanCountMax && !isStateUnfit({ ...facts, state })
  const decision = decide({ ...facts, state, log: isLogDue ? yield* walk(logPath) : undefined })
  const { action, culprit, uncleanCount, walkRisk } = decision

  if (decision.marksState && String(read(Note.damage)) !== "outvoted") {
    yield* local.writeNote(Note.damage, Buffer.from("scan"))
  }
  if (!decision.keepsScanNote) Underway.end(path, "scan")
  if (culprit === undefined) {
    yield* Effect.acquireRelease(store(uncleanCount), () => Effect.ignore(store(0)))
    if (walkRisk === "suspected") {
      yield* Effect.logWarning(
        "the process ended during a scan, so scans are paused until you run `sealog check`"
      )
    }
    return { walkRisk }
  }
  const { environment, finding } = culprit
  const file = LmdbFile.dataFileOf(environment === "log" ? logPath : path)
  const cause = LmdbFile.damaged(file, describe(finding, facts.isShort && environment === "state"))
  if (action === "refuse")
    return yield* Effect.as(store(uncleanCount), { refusal: { environment, cause } })
  const endTrial = Effect.ignore(store(uncleanCountMax))
  yield* Effect.acquireRelease(store(uncleanCount), () => endTrial)
  // A member with peers rebuilds its state, so nobody should follow the advice to replace it.
  const needsAdvice = facts.isSole || environment === "log"
  yield* Effect.logWarning(needsAdvice ? cause.message : Explanation.of(cause).finding)
  yield* Effect.forkScoped(Effect.delay(endTrial, trialMillis))
  return { walkRisk }
})
