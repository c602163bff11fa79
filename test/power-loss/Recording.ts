/**
 * Records a run of a real node: its data directory, its marks, and every write and sync.
 *
 * A recording is rejected unless its model ends with exactly the files that the run left.
 * Proof: `requireComplete`, which runs on every recording; `test/power-loss/PowerLoss.test.ts`.
 */
import { spawn } from "node:child_process"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as StraceCalls from "../support/StraceCalls.ts"
import * as StraceTrace from "../support/StraceTrace.ts"
import * as DiskHistorian from "./DiskHistorian.ts"
import type * as DiskHistory from "./DiskHistory.ts"
import * as DiskImage from "./DiskImage.ts"

/** The run could not be recorded, or its recording is inconsistent. */
export class RecordingFailure extends Data.TaggedError("RecordingFailure")<{
  readonly reason: string
}> {
  override get message() {
    return `the run could not be recorded: ${this.reason}`
  }
}

export interface Recording {
  /** Contains the data directory, the marks file and the traces. */
  readonly folder: string
  /** The data directory as the run left it. */
  readonly directory: string
  readonly marksFile: string
  readonly disk: DiskHistory.DiskHistory
}

export interface Options {
  /** An existing directory. `record` does not remove it. */
  readonly folder: string
  readonly seed: number
  /** The number of writes that each client makes in each round of the run. */
  readonly writesPerClient: number
  readonly bug?: PlantedBug | undefined
}

/** The environment variables that plant a bug, from `PlantedBug.environments`. */
export type PlantedBug = Readonly<Record<string, string>>

const program = "test/power-loss/RunProcess.ts"

/** The system calls that can affect files. The model rejects those that it does not support. */
const tracedCalls = [
  ...["open", "openat", "creat", "close", "dup", "dup2", "dup3", "fcntl", "lseek"],
  ...["write", "writev", "pwrite64", "pwritev", "pwritev2", "copy_file_range", "sendfile"],
  ...["ftruncate", "truncate", "fallocate", "mmap", "msync"],
  ...["fsync", "fdatasync", "sync_file_range", "sync", "syncfs"],
  ...["mkdir", "mkdirat", "rmdir", "rename", "renameat", "renameat2"],
  ...["link", "linkat", "symlink", "symlinkat", "unlink", "unlinkat"]
]
/** Larger than any single write of a run. */
const stringBytesMax = 16 << 20
const strace = (traceFile: string): ReadonlyArray<string> => [
  ...["-f", "-y", "-xx", "-s", String(stringBytesMax), "--seccomp-bpf"],
  ...["-e", `trace=${tracedCalls.map((call) => `?${call}`).join(",")}`, "-o", traceFile]
]

/** Runs every part of `RunProcess` under strace, and parses the traces. */
export const record = Effect.fnUntraced(function* (options: Options) {
  const { bug, folder, seed, writesPerClient } = options
  // A planted bug replaces a module, so it needs the sources and not the bundle.
  const path = bug === undefined ? BuiltPrograms.pathOf(program) : BuiltPrograms.sourceOf(program)
  for (const [part, signal] of endsOfParts.entries()) {
    const programArguments = [
      ...[path, join(folder, "data"), join(folder, "marks")],
      ...[seed, writesPerClient, part].map(String)
    ]
    yield* runTraced({ traceFile: traceOf(folder, part), programArguments, bug, signal })
  }
  return yield* open(folder)
})

/** The signal that ends each part of `RunProcess`, or `null` for a normal exit. */
const endsOfParts = [null, "SIGKILL", "SIGKILL", null] as const

const traceOf = (folder: string, part: number) => join(folder, `trace-${part}`)

/** Loads an existing recording. */
export const open = (folder: string): Effect.Effect<Recording, RecordingFailure> =>
  Effect.try({
    try: () => {
      const directory = join(folder, "data")
      const marksFile = join(folder, "marks")
      const processes = endsOfParts.map((_, part) =>
        StraceCalls.of(StraceTrace.parse(readFileSync(traceOf(folder, part), "latin1")))
      )
      const disk = DiskHistorian.make(processes, { directory, marksFile })
      return { folder, directory, marksFile, disk }
    },
    catch: (cause) => new RecordingFailure({ reason: String(cause) })
  }).pipe(Effect.tap(requireComplete))

/** After the last call, the model must match the files on disk byte for byte. */
const requireComplete = ({ disk, folder }: Recording) =>
  Effect.suspend(() => {
    const model = DiskImage.cleanCopy(disk, Number.POSITIVE_INFINITY)
    const files = DiskImage.readFrom(folder, model)
    const mappedFiles = DiskImage.mappedPaths(disk)
    const differingFiles = DiskImage.differences(model, files).filter(
      (path) => !mappedFiles.includes(path)
    )
    return differingFiles.length === 0
      ? Effect.void
      : Effect.fail(
          new RecordingFailure({ reason: `the trace lacks writes to ${differingFiles.join()}` })
        )
  })

interface TracedRun {
  readonly traceFile: string
  readonly programArguments: ReadonlyArray<string>
  readonly bug: PlantedBug | undefined
  /** The signal with which the program is expected to end itself. */
  readonly signal: NodeJS.Signals | null
}

const runTraced = ({ bug, programArguments, signal, traceFile }: TracedRun) =>
  Effect.callback<void, RecordingFailure>((resume) => {
    const child = spawn("strace", [...strace(traceFile), process.execPath, ...programArguments], {
      env: { ...process.env, ...bug },
      stdio: ["ignore", "ignore", "pipe"]
    })
    let stderr = ""
    child.stderr.setEncoding("utf8").on("data", (text) => {
      stderr += text
    })
    const fail = (reason: string) => resume(Effect.fail(new RecordingFailure({ reason })))
    child.once("error", (error) => fail(error.message))
    child.once("close", (code, endedBy) => {
      if (endedBy === signal && (signal !== null || code === 0)) resume(Effect.void)
      else fail(`ended by ${endedBy ?? `exit code ${code}`}: ${stderr.trim()}`)
    })
    return Effect.sync(() => child.kill("SIGKILL"))
  }).pipe(
    Effect.timeoutOrElse({
      duration: hangMillis,
      orElse: () =>
        Effect.fail(new RecordingFailure({ reason: `not finished after ${hangMillis} ms` }))
    })
  )
