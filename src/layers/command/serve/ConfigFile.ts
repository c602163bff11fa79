/**
 * `--config FILE`: an environment file in which the flags of `sealog serve` stand under their other names,
 * as systemd reads it too. What the environment says itself counts more, and what a flag says counts most.
 *
 * What must never happen: a misspelt name that means nothing, silently. Proof: `test/e2e/Config.test.ts`.
 */
import { readFileSync } from "node:fs"
import { parseEnv } from "node:util"
import * as Flag from "effect/cli/Flag"
import * as GlobalFlag from "effect/cli/GlobalFlag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as SavedText from "../../../domain/bytes/SavedText.ts"
import * as Arguments from "../Arguments.ts"
import * as Flags from "../Flags.ts"
import { CommandProcess } from "../Process.ts"
import * as UnknownSettings from "./UnknownSettings.ts"

const variable = "SEALOG_CONFIG"

/** Nothing was opened or asked. */
export class ConfigFileInvalid extends Data.TaggedError("ConfigFileInvalid")<{
  readonly path: string
  readonly reason: string
}> {
  override get message() {
    return `the configuration in ${this.path} cannot be used: ${this.reason}`
  }
}

/** On every command; {@link applied} has read it by then. */
export const File: GlobalFlag.Setting<"config", string> = GlobalFlag.Setting("config")({
  flag: Flag.String("config").pipe(
    Flag.withMetavar("FILE"),
    Flag.withDescription(`Environment file with what flags say. Default: ${variable}`),
    Flag.withDefault("")
  )
})

const givenPath: Effect.Effect<string | undefined> = Effect.gen(function* () {
  const { env } = yield* CommandProcess
  const path = Arguments.valueOf("config", yield* Arguments.typed) ?? env[variable]
  return path === "" ? undefined : path
})

export const hasFile: Effect.Effect<boolean> = Effect.map(givenPath, (path) => path !== undefined)

const read = (path: string) =>
  Effect.gen(function* () {
    const invalid = (reason: string) => new ConfigFileInvalid({ path, reason })
    const bytes = yield* Effect.try({
      try: () => readFileSync(path),
      catch: (cause) => invalid((cause as Error).message)
    })
    const text = yield* Effect.mapError(Effect.fromResult(SavedText.decode(bytes)), ({ message }) =>
      invalid(message)
    )
    const values = parseEnv(text)
    const unknown = Object.keys(values).find(
      (name) => name.startsWith("SEALOG_") && !Flags.variables.has(name)
    )
    if (unknown === undefined) return values
    return yield* invalid(UnknownSettings.sentenceOf(unknown))
  })

/** Takes the file into the environment of this process, where flags look for what they were not given. */
export const applied: Effect.Effect<void, ConfigFileInvalid> = Effect.gen(function* () {
  const path = yield* givenPath
  if (path === undefined) return
  const values = yield* read(path)
  const { env } = yield* CommandProcess
  for (const [name, value] of Object.entries(values)) env[name] ??= value
})

/** The least level of the log that the file says now; `undefined` without a file, or if it says none. */
export const logLevel: Effect.Effect<string | undefined, ConfigFileInvalid> = Effect.flatMap(
  givenPath,
  (path) =>
    path === undefined
      ? Effect.undefined
      : Effect.map(read(path), (values) => values[Flags.logLevelVariable])
)
