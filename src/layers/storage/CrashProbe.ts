/**
 * Finds a state file that crashes the process (SPEC §26). LMDB trusts its pages, so a zeroed page or a cut
 * file can end in a signal, which no code can catch.
 *
 * A note counts the starts that did not end in an orderly stop. After two of them, a child process walks the
 * file. Only a crash or a missing row counts as damage. A kill, a time-out or any other failure does not.
 * Proof: `test/layers/storage/CrashProbe.test.ts`, `test/e2e/Rebuild.test.ts`.
 */

import { execFile } from "node:child_process"
import { createRequire } from "node:module"
import { basename } from "node:path"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import type { LogWriteFailure } from "../../domain/log/Errors.ts"
import * as Note from "../../domain/log/Note.ts"
import { LocalStore } from "../../services/storage/LocalStore.ts"
import * as LmdbFile from "./LmdbFile.ts"

const uncleanCountMax = 2
const walkMillisMax = 300_000
const crashSignals: ReadonlySet<unknown> = new Set([
  "SIGABRT",
  "SIGBUS",
  "SIGFPE",
  "SIGILL",
  "SIGSEGV"
])

/**
 * The child's program. It is text, so that it needs no file of its own in a bundle. It reads every row, and
 * changes nothing: its write, which reads the list of free pages, is aborted. It copies each value, because a
 * damaged length crashes only a reader that touches the bytes. The map reaches beyond any such length, so
 * that the copy cannot succeed by reading other memory.
 */
const program = `
const [, lmdb, path] = process.argv
const { ABORT, open } = require(lmdb)
const options = { keyEncoding: "binary", encoding: "binary" }
const say = (word) => require("node:fs").writeSync(1, word)
const attempt = (work) => { try { work() } catch { root.resetReadTxn() } }
const mapSize = require("node:fs").statSync(path + "/data.mdb").size + 2 ** 33
say("walking")
const root = open({ path, mapSize, noSubdir: false, maxDbs: 64, overlappingSync: false, ...options })
for (const key of [...root.getKeys({ limit: 64 })]) attempt(() => {
  const table = root.openDB({ name: String(key).replace("\\0", ""), create: false, ...options })
  const { entryCount } = table.getStats()
  let count = 0
  attempt(() => {
    for (const key of table.getKeys({ limit: entryCount + 1 })) if (table.getBinary(key)) count++
  })
  if (count === entryCount) return
  say(" incomplete")
  for (const _ of table.getRange({ limit: entryCount, reverse: true }));
})
root.transactionSync(() => { root.put(Buffer.from("probe"), Buffer.alloc(1 << 24)); return ABORT })
`

/** Walks a file in a child process. Returns the signal of a crash, or `incomplete` if rows are lost. */
export const walk = (path: string): Effect.Effect<string | undefined> =>
  Effect.callback((resume, signal) => {
    // In a packaged application, the executable would start the application instead of the walk.
    if (!basename(process.execPath).startsWith("node")) return resume(Effect.undefined)
    try {
      LmdbFile.requireNotEmpty(path)
      const lmdb = createRequire(import.meta.url).resolve("lmdb")
      // On Linux without `/proc`, `execPath` can be a bare name, which is found through PATH.
      const env = { LD_LIBRARY_PATH: process.env.LD_LIBRARY_PATH, PATH: process.env.PATH }
      const options = { env, signal, timeout: walkMillisMax, killSignal: "SIGKILL" } as const
      execFile(process.execPath, ["-e", program, lmdb, path], options, (error, output) => {
        const hasCrashed = output.startsWith("walking") && crashSignals.has(error?.signal)
        const finding = output.includes("incomplete") ? "incomplete" : undefined
        resume(Effect.succeed(hasCrashed ? String(error?.signal) : finding))
      })
    } catch {
      resume(Effect.undefined)
    }
  })

interface Options {
  /** The directory of the environment. */
  readonly path: string
  /** If true, the file is walked however the last runs ended. */
  readonly isForced: boolean
}

/** Counts this start until the scope closes, and walks the file if that is due. Returns the walk's signal. */
export const guard = Effect.fnUntraced(function* ({
  isForced,
  path
}: Options): Effect.fn.Return<string | undefined, LogWriteFailure, LocalStore | Scope.Scope> {
  const local = yield* LocalStore
  const store = (count: number) => local.writeNote("note/starts", Buffer.of(count))
  const read = (name: Note.Name) => Result.getOrUndefined(Result.try(() => local.readNote(name)))
  const count = read("note/starts")?.[0] ?? 0
  const isDue = isForced || count >= uncleanCountMax
  const finding = isDue ? yield* walk(path) : undefined
  const signal = finding === "incomplete" ? undefined : finding
  // Such a file can crash the replay before any scan runs. With this mark it still opens as the last copy.
  if (finding === "incomplete" && String(read(Note.damage)) !== "outvoted") {
    yield* local.writeNote(Note.damage, Buffer.from("scan"))
  }
  // After a crash of the child, every start walks the file until a walk succeeds.
  if (signal !== undefined) yield* store(uncleanCountMax)
  else yield* Effect.acquireRelease(store(isDue ? 1 : count + 1), () => Effect.ignore(store(0)))
  return signal
})
