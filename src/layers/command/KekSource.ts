/**
 * Loads the KEK for a command. All commands, including `serve`, share the same `--kek-…` flags.
 *
 * Proof: `test/layers/node/joining/StartUpGuards.test.ts`, `test/e2e/KekSource.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import * as Record from "effect/Record"
import type { KeyEncryptionKey } from "../../domain/encryption/DataKey.ts"
import type { KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { Pkcs11Key } from "../../domain/encryption/Pkcs11Uri.ts"
import { KekProvider } from "../../services/encryption/KekProvider.ts"
import * as KekProviderCommand from "../encryption/keys/KekProviderCommand.ts"
import * as KekProviderEnvironment from "../encryption/keys/KekProviderEnvironment.ts"
import * as KekProviderFile from "../encryption/keys/KekProviderFile.ts"
import * as KekProviderNone from "../encryption/keys/KekProviderNone.ts"
import * as KekProviderPkcs11 from "../encryption/keys/KekProviderPkcs11.ts"
import * as Arguments from "./Arguments.ts"
import { TwoKekSources } from "./Failure.ts"
import * as Flags from "./Flags.ts"
import { CommandProcess } from "./Process.ts"

/** The parsed KEK flags. */
export interface KekFlags {
  readonly kekFile: string | undefined
  readonly kekVariable: string | undefined
  readonly kekCommand: string | undefined
  readonly kekPkcs11: Pkcs11Key | undefined
}

export const flags: { readonly [Name in keyof KekFlags]: Flag.Flag<KekFlags[Name]> } = {
  kekFile: Flags.optionalSetting(
    "kek-file",
    "FILE",
    "File that contains the key-encryption key (KEK); encryption requires a KEK"
  ),
  kekVariable: Flags.optionalSetting(
    "kek-env",
    "VARIABLE",
    "Environment variable that contains the KEK as text; for tests and CI only"
  ),
  kekCommand: Flags.optionalSetting(
    "kek-command",
    "COMMAND",
    "Shell command that prints the KEK, such as the client of a key management service"
  ),
  kekPkcs11: Flags.kekPkcs11
}

/** The command needs a KEK, but no KEK flag was passed. */
export class KekNotGiven extends Data.TaggedError("KekNotGiven") {
  override get message() {
    return "this command needs the key-encryption key; pass it with --kek-file, --kek-command or --kek-pkcs11"
  }
}

const sources = (
  { kekCommand: command, kekFile, kekPkcs11, kekVariable: variable }: KekFlags,
  environment: NodeJS.ProcessEnv
) => [
  ...(kekFile === undefined ? [] : [KekProviderFile.layer({ path: kekFile })]),
  ...(variable === undefined ? [] : [KekProviderEnvironment.layer({ variable, environment })]),
  ...(command === undefined ? [] : [KekProviderCommand.layer({ command, environment })]),
  ...(kekPkcs11 === undefined ? [] : [KekProviderPkcs11.layer(kekPkcs11)])
]

export const isGiven = (flags: KekFlags): boolean => sources(flags, {}).length > 0

const flagNames: Readonly<Record<keyof KekFlags, Flags.Setting>> = {
  kekFile: "kek-file",
  kekVariable: "kek-env",
  kekCommand: "kek-command",
  kekPkcs11: "kek-pkcs11"
}

export const variables: ReadonlyArray<string> = Object.values(flagNames).map(Flags.variableNameOf)

/** The path of the `--config` file, for each variable that has its value from there. */
export const VariableFiles: Context.Reference<ReadonlyMap<string, string>> = Context.Reference(
  "sealog/VariableFiles",
  { defaultValue: (): ReadonlyMap<string, string> => new Map() }
)

/** The KEK flags on the command line itself. A variable or a `--config` file is meant for every command. */
export const typedFlags: Effect.Effect<ReadonlyArray<string>> = Effect.map(
  Arguments.typed,
  (line) =>
    Object.values(flagNames)
      .filter((name) => Arguments.valueOf(name, line) !== undefined)
      .map((name) => `--${name}`)
)

const refuseConflict = Effect.fnUntraced(function* (
  flags: KekFlags
): Effect.fn.Return<never, TwoKekSources> {
  const typed = yield* typedFlags
  const files = yield* VariableFiles
  const settings = Record.toEntries(flagNames)
    .filter(([field]) => flags[field] !== undefined)
    .map(([, name]) => {
      if (typed.includes(`--${name}`)) return `--${name} on the command line`
      const variable = Flags.variableOf(name)
      return `${variable} in ${files.get(variable) ?? "the environment"}`
    })
  return yield* new TwoKekSources({ settings })
})

/** Returns the KEK provider that the flags select. If no KEK flag was passed, the provider has no KEK. */
export const layerOf = (flags: KekFlags): Effect.Effect<Layer.Layer<KekProvider>, TwoKekSources> =>
  Effect.flatMap(CommandProcess, ({ env }) => {
    const [first = KekProviderNone.layer, second] = sources(flags, env)
    return second === undefined ? Effect.succeed(first) : refuseConflict(flags)
  })

/** Loads the KEK. Fails if no KEK flag was passed. */
export const load = (
  flags: KekFlags
): Effect.Effect<KeyEncryptionKey, KekNotGiven | KekUnavailable | TwoKekSources> =>
  Effect.gen(function* () {
    const provider = yield* layerOf(flags)
    const kek = yield* Effect.provide(
      Effect.flatMap(KekProvider, ({ load }) => load),
      provider
    )
    return kek ?? (yield* new KekNotGiven())
  })
