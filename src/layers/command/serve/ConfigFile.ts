/**
 * `--config FILE`: a file that sets flags through their `SEALOG_…` variables. It has the format of a systemd
 * environment file. A flag overrides the environment, and the environment overrides the file.
 *
 * A misspelt `SEALOG_…` name is an error, and is never silently ignored. Proof: `test/e2e/Config.test.ts`.
 */
import { closeSync, openSync, readSync } from "node:fs"
import { isatty } from "node:tty"
import * as Context from "effect/Context"
import * as Flag from "effect/cli/Flag"
import * as GlobalFlag from "effect/cli/GlobalFlag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as TextLines from "../../../domain/base/bytes/TextLines.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as PathText from "../../base/runtime/PathText.ts"
import * as TerminalLine from "../../procedures/TerminalLine.ts"
import * as Arguments from "../Arguments.ts"
import * as Flags from "../Flags.ts"
import * as KekSource from "../KekSource.ts"
import { CommandProcess } from "../Process.ts"
import * as ConfigLines from "./ConfigLines.ts"
import * as UnknownSettings from "./UnknownSettings.ts"

const variable = "SEALOG_CONFIG"

/** The `--config` file cannot be used. The command fails before it opens a directory or sends a request. */
export class ConfigFileInvalid extends Data.TaggedError("ConfigFileInvalid")<{
  readonly path: string
  readonly reason: string
}> {
  override get message() {
    return `the configuration in ${this.path} cannot be used: ${this.reason}`
  }
}

/**
 * Declares `--config`, so that every command accepts it. The parsed value is unused, because {@link applied}
 * has already read the file before the parser runs.
 */
export const File: GlobalFlag.Setting<"config", string> = GlobalFlag.Setting("config")({
  flag: Flag.String("config").pipe(
    Flag.withMetavar("FILE"),
    Flag.withDescription(
      `Environment file that sets flags through SEALOG_… variables. Default: the path in ${variable}`
    ),
    Flag.withDefault("")
  )
})

const configPath: Effect.Effect<string | undefined> = Effect.gen(function* () {
  const { env } = yield* CommandProcess
  const path = Arguments.valueOf("config", yield* Arguments.typed) ?? env[variable]
  return path === "" ? undefined : path
})

export const hasFile: Effect.Effect<boolean> = Effect.map(configPath, (path) => path !== undefined)

const bytesMax = Limits.mebibyte

/** Reads a file, a pipe or a terminal. Throws as soon as it exceeds `bytesMax`. */
function readBytes(path: string): Buffer {
  const descriptor = openSync(path, "r")
  try {
    const bytes = Buffer.alloc(bytesMax + 1)
    for (let length = 0; length <= bytesMax; ) {
      const count = readSync(descriptor, bytes.subarray(length))
      if (count === 0) {
        const content = bytes.subarray(0, length)
        if (isatty(descriptor) && TerminalLine.hasCut(content)) throw TerminalLine.refusal()
        return content
      }
      length += count
    }
    throw new Error(`it has more than ${bytesMax} bytes; check the path`)
  } finally {
    closeSync(descriptor)
  }
}

const read = (path: string) =>
  Effect.gen(function* () {
    const name = PathText.of(path)
    const invalid = (reason: string) => new ConfigFileInvalid({ path: name, reason })
    const bytes = yield* Effect.try({
      try: () => readBytes(path),
      catch: (cause) =>
        invalid((name === path ? (cause as Error) : PathText.causeOf(cause)).message)
    })
    const text = yield* Effect.mapError(Effect.fromResult(TextLines.decode(bytes)), ({ message }) =>
      invalid(message)
    )
    const lines = ConfigLines.of(text)
    const cut = lines.findings.find(({ kind }) => kind === "cut")
    if (cut !== undefined) return yield* invalid(cut.reason)
    const unknownName = [...lines.values.keys()].find(
      (name) => name.startsWith("SEALOG_") && !Flags.variables.has(name)
    )
    if (unknownName === undefined) return lines
    return yield* invalid(UnknownSettings.sentenceOf(unknownName))
  })

const emptyFlag: Finding = {
  path: "the command line",
  kind: "noFile",
  reason: "--config is empty, so no file is read. Give it a path, or omit it"
}

/**
 * Copies the variables from the `--config` file into the environment. The parser then uses them as defaults
 * for the flags. A variable that is already set keeps its value.
 */
export const applied: Effect.Effect<Applied, ConfigFileInvalid> = Effect.gen(function* () {
  const { env } = yield* CommandProcess
  const files = new Map<string, string>()
  const emptyKeks = KekSource.variables
    .filter((name) => env[name] === "")
    .map(
      (name): Finding => ({
        path: "the environment",
        kind: "noKek",
        reason: ConfigLines.emptyKekOf(name)
      })
    )
  if (Arguments.valueOf("config", yield* Arguments.typed) === "")
    return { files, findings: [emptyFlag, ...emptyKeks] }
  const path = yield* configPath
  if (path === undefined) return { files, findings: emptyKeks }
  const { findings, values } = yield* read(path)
  for (const [name, value] of values) {
    if (env[name] !== undefined) continue
    env[name] = value
    files.set(name, PathText.of(path))
  }
  return { files, findings: [...findings.map((finding) => ({ ...finding, path })), ...emptyKeks] }
})

export interface Finding extends ConfigLines.Finding {
  readonly path: string
}

interface Applied {
  /** The value for `KekSource.VariableFiles`. */
  readonly files: ReadonlyMap<string, string>
  readonly findings: ReadonlyArray<Finding>
}

/** The findings of {@link applied}. */
export const Findings: Context.Reference<ReadonlyArray<Finding>> = Context.Reference(
  "sealog/ConfigFindings",
  { defaultValue: (): ReadonlyArray<Finding> => [] }
)

/** Returns the findings that matter for a command with these KEK flags. */
export const findingsFor = (flags: KekSource.KekFlags): Effect.Effect<ReadonlyArray<Finding>> =>
  Effect.map(Findings, (findings) =>
    findings.filter(({ kind }) =>
      kind === "noKek" ? !KekSource.isGiven(flags) : kind !== "cutLog"
    )
  )

export const warningOf = ({ path, reason }: Finding): string =>
  `check the configuration in ${path}: ${reason}`

/** Fails if a setting might be lost. Run it before a data directory is created. */
export const requireComplete = (
  flags: KekSource.KekFlags
): Effect.Effect<void, ConfigFileInvalid> =>
  Effect.flatMap(findingsFor(flags), (findings) => {
    const finding = findings.find(({ kind }) => kind === "unreadable" || kind === "noKek")
    return finding === undefined ? Effect.void : Effect.fail(new ConfigFileInvalid(finding))
  })

/** Rereads the log level from the file. Returns `undefined` if there is no file, or no level in the file. */
export const logLevel: Effect.Effect<string | undefined, ConfigFileInvalid> = Effect.flatMap(
  configPath,
  (path) =>
    path === undefined
      ? Effect.undefined
      : Effect.map(read(path), ({ values }) => values.get(Flags.logLevelVariable))
)
