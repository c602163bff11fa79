/**
 * `sealog log dump` and `sealog sidecar dump`: print what a stopped node has on disk.
 *
 * Both are read-only and refuse a directory that is in use. They may print wrapped keys, but never unwrapped
 * keys. Proof: `test/e2e/Admin.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Flags from "./Flags.ts"
import type * as LogDump from "./LogDump.ts"
import * as Move from "./Move.ts"
import * as Output from "./Output.ts"

const directory = Flags.dataDirectory

/** Formats an entry as one line of text, with the same fields as the JSON. */
const textOf = (entry: LogDump.DumpedEntry): string =>
  [
    String(entry.index).padStart(8),
    `term ${entry.term}`,
    entry.kind,
    entry.sealed ? `sealed under key ${entry.keyId}` : "plain",
    `${entry.bytes} bytes`,
    ...(entry.data === undefined ? [] : [entry.data])
  ].join("  ")

const dumpLog = Command.make(
  "dump",
  {
    directory,
    from: Flags.logIndex("from").pipe(
      Flag.withDescription("First index to print; default: the start of the log")
    ),
    until: Flags.logIndex("until").pipe(
      Flag.withDescription("Stop before this index; default: the end of the log")
    ),
    raw: Flags.plainToggle("raw", "Also print the data of each entry, in base64")
  },
  Effect.fnUntraced(function* (options) {
    const isJson = yield* Output.Json
    const { entries } = yield* Effect.promise(() => import("./LogDump.ts"))
    yield* entries(options, (entry) => Output.line(isJson ? JSON.stringify(entry) : textOf(entry)))
  })
).pipe(Command.withDescription("Print the log of a stopped node, one line for each entry"))

export const log = Command.make("log").pipe(
  Command.withDescription("Inspect the log, or move it into a database"),
  Command.withSubcommands([dumpLog, Move.command])
)

const dumpSidecar = Command.make(
  "dump",
  { directory },
  Effect.fnUntraced(function* ({ directory }) {
    const { read } = yield* Effect.promise(() => import("./SidecarDump.ts"))
    const dump = yield* read({ directory })
    yield* Output.answer({
      json: dump,
      text: Output.table([
        ["cluster", dump.clusterId],
        ["group", dump.groupId],
        ["applied index", dump.appliedIndex],
        ["storage envelope index", dump.storageEnvelopeIndex],
        ["raft envelope cutover index", dump.raftEnvelopeCutoverIndex],
        ["active storage key", dump.active.storage],
        ["active raft key", dump.active.raft],
        ...dump.keys.map(
          ({ createdIndex, id, purpose }) =>
            [`key ${id}`, `${purpose}, created at index ${createdIndex}`] as const
        ),
        ["writers", dump.writers.length]
      ])
    })
  })
).pipe(Command.withDescription("Print the encryption state of a stopped node"))

export const sidecar = Command.make("sidecar").pipe(
  Command.withDescription("Inspect the encryption state"),
  Command.withSubcommands([dumpSidecar])
)
