/**
 * `sealog kv restore`: puts keys from a snapshot back into the running cluster, and lists the differences.
 *
 * A failure of stdout never stops the restore. Proof: `test/layers/command/KvRestore.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import type * as GlobalFlag from "effect/cli/GlobalFlag"
import * as Effect from "effect/Effect"
import type * as FileSystem from "effect/FileSystem"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import type * as Stdio from "effect/Stdio"
import * as Stream from "effect/Stream"
import type { Counts, KeyDifference } from "../../../domain/replication/snapshot/KeyDifference.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import type * as KvRestore from "../../node/restore/KvRestore.ts"
import * as SnapshotReading from "../../node/restore/SnapshotReading.ts"
import type * as Procedure from "../../procedures/Procedure.ts"
import * as Client from "../Client.ts"
import { AnswerIsNo } from "../Failure.ts"
import * as Flags from "../Flags.ts"
import * as KekSource from "../KekSource.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as RedirectedInput from "../RedirectedInput.ts"
import * as Snapshot from "../Snapshot.ts"
import * as GcTuning from "../serve/GcTuning.ts"
import * as Warnings from "../Warnings.ts"
import * as Key from "./Key.ts"
import * as Range from "./Range.ts"

const flags = {
  file: Snapshot.file,
  key: Key.optionalKey,
  ...Range.spanFlags,
  prefix: Flag.withDescription(Range.spanFlags.prefix, "Restore the keys with this prefix"),
  all: Flags.toggle("all", "Allow a range that covers every key"),
  dryRun: Flags.toggle("dry-run", "List the differences, and write nothing"),
  overwrite: Flags.toggle("overwrite", "Also replace changed keys, which discards later writes"),
  otherCluster: Flags.toggle("other-cluster", "Accept a snapshot that another cluster saved"),
  ...Snapshot.authenticationFlags,
  ...KekSource.flags
}

type Json = GlobalFlag.Setting.Identifier<"json">

export const command = Command.make(
  "restore",
  flags,
  Effect.fnUntraced(function* ({
    all,
    file,
    key,
    ...options
  }): Effect.fn.Return<void, Error, FileSystem.FileSystem | Json | Scope.Scope | Stdio.Stdio> {
    yield* Range.eitherOr(key, options)
    if (key !== undefined && all) return yield* new Range.KeyAndSpan()
    const keys: KvRestore.Selection =
      key !== undefined
        ? { key: yield* Key.bytesOf(key, options.isBase64) }
        : { ...(yield* Range.boundsOf(options)), all }
    const kek = yield* KekSource.layerOf(options)
    const input = yield* RedirectedInput.repeatable(file, yield* SnapshotReading.opened(file))
    const { make } = yield* Effect.promise(() => import("../../node/restore/KvRestore.ts"))
    const store = yield* Client.service(options, KvStore)
    yield* GcTuning.keepYoungSmall
    const printer = yield* makePrinter
    const reportLast = printer.show
    const counts = yield* make({
      ...options,
      input,
      keys,
      isOfCommand: true,
      authentication: options,
      reportLast
    }).pipe(
      Stream.tap(printer.show),
      Progress.followReading,
      Effect.onInterrupt(() => (options.dryRun ? Effect.void : printer.showInterruption)),
      Effect.provideService(KvStore, store),
      Effect.provide(kek)
    )
    yield* printer.showCounts(counts, options)
    const problem = problemOf(counts, key !== undefined && !options.dryRun)
    if (problem === undefined) return
    yield* Output.complain(problem)
    return yield* new AnswerIsNo()
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Put missing keys back from a snapshot, and list how the other keys differ from it"
  )
)

interface Mode {
  readonly dryRun: boolean
  readonly overwrite: boolean
}

const makePrinter = Effect.map(Output.Json, (isJson) => {
  let origin: SnapshotReading.Origin
  let writtenCount = 0
  /** False once the reader has closed the pipe. */
  let stdout: Result.Result<boolean, Output.OutputFailure> = Result.succeed(true)
  const print = Effect.fnUntraced(function* (lines: ReadonlyArray<string>) {
    if (Result.isFailure(stdout) || !stdout.success) return
    yield* Progress.erase
    stdout = yield* Effect.result(Output.lines(lines))
  })
  const lineOf = ({ key, revision, state }: KeyDifference): string =>
    isJson
      ? JSON.stringify({ state, revision, ...Output.inBothForms("key", key) })
      : [state, revision ?? "-", Output.printable(key)].join("\t")
  return {
    show: (event: KvRestore.Event | Procedure.Done<Counts>): Effect.Effect<void> => {
      if (event._tag === "Opened") origin = event
      if (event._tag === "Warning")
        return Effect.andThen(Progress.erase, Warnings.print([event.message]))
      if (event._tag !== "Differences") return Effect.void
      writtenCount += event.differences.filter(isWritten).length
      return print(event.differences.map(lineOf))
    },
    showInterruption: Effect.suspend(() =>
      Output.complain(
        `interrupted: at least ${writtenCount} keys were written, and they stay. To restore the rest, run the same command again`
      )
    ),
    showCounts: Effect.fnUntraced(function* (counts: Counts, mode: Mode) {
      const { head, isAuthenticated: authenticated } = origin
      const json = { ...counts, dryRun: mode.dryRun, authenticated, from: Snapshot.jsonOf(head) }
      yield* print([isJson ? JSON.stringify(json) : textOf(counts, origin, mode)])
      yield* Effect.fromResult(stdout)
    })
  }
})

const isWritten = ({ state }: KeyDifference): boolean =>
  state === "restored" || state === "replaced"

function textOf(
  counts: Counts,
  { head, isAuthenticated }: SnapshotReading.Origin,
  mode: Mode
): string {
  const numbers = Object.entries(counts).flatMap(([state, count]) =>
    count === 0 ? [] : [`${count} ${state}`]
  )
  return [
    numbers.join(", "),
    `the snapshot holds ${Snapshot.textOf(head)}`,
    !isAuthenticated && Snapshot.unauthenticatedNote,
    counts.changed > 0 && !mode.overwrite && "only --overwrite replaces a changed key",
    counts.restored + counts.replaced === 0 && "nothing was written"
  ]
    .filter(Boolean)
    .join("; ")
}

const keyProblems = {
  changed: "it has another value or deadline now; to replace it, pass --overwrite",
  conflict: "a client wrote it meanwhile; check its value",
  leased: "it has a lease, in the snapshot or now; `sealog snapshot read` prints the old value",
  expired: "its deadline has passed; `sealog snapshot read` prints the old value"
} as const

/** Returns why the command exits with 1 although the restore has reached its end. */
function problemOf(counts: Counts, isOneKeyWanted: boolean): string | undefined {
  if (counts.damaged > 0) return Snapshot.damageNote(counts.damaged)
  if (!isOneKeyWanted) return undefined
  const problem = Object.entries(keyProblems).find(([state]) => counts[state as keyof Counts] > 0)
  return problem && `the key was not restored, because ${problem[1]}`
}
