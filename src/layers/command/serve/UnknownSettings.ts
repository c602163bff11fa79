/**
 * Detects `SEALOG_…` environment variables that are not settings.
 *
 * If a misspelt `SEALOG_BOOTSTRAP` were ignored, the node would create a cluster of its own. A new node
 * therefore refuses to start with an unknown variable. An existing node only logs a warning.
 * Proof: `test/e2e/Config.test.ts`.
 */

import { join } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as PathAccess from "../../base/runtime/PathAccess.ts"
import * as Flags from "../Flags.ts"
import { CommandProcess } from "../Process.ts"

const hint =
  "settings are named after their flags, for example SEALOG_PEER_LISTEN for --peer-listen"

/** Returns the message for an unknown `SEALOG_…` variable in the `--config` file or the environment. */
export const sentenceOf = (name: string): string => `there is no setting ${name}; ${hint}`

/** A new node found an unknown `SEALOG_…` variable, and stopped before creating its data directory. */
export class SettingUnknown extends Data.TaggedError("SettingUnknown")<{
  readonly name: string
}> {
  override get message() {
    return `${sentenceOf(this.name)}. Correct ${this.name} in the environment, or remove it`
  }
}

/**
 * The valid variables that do not belong to a flag in `Flags.variables`. `sealog lock` sets `SEALOG_FENCING`,
 * and `SEALOG_CONFIG` is the default for `--config`.
 */
const otherVariables = new Set(["SEALOG_FENCING", "SEALOG_CONFIG"])
/**
 * If a Kubernetes service is named `sealog` or `sealog-…`, Kubernetes sets variables like these in every
 * container. They are not misspelt settings, so they are ignored.
 */
const kubernetesPattern =
  /^SEALOG(_\w+)?_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP|SCTP)(_(ADDR|PORT|PROTO))?)?)$/

/** Also true if a permission hides the data, so that the start fails with that cause. */
export const hasData = (directory: string | undefined): boolean =>
  directory !== undefined && PathAccess.mayExist(join(directory, "log", "data.mdb"))

const isSetting = (name: string): boolean =>
  Flags.variables.has(name) || otherVariables.has(name) || name.startsWith("SEALOG_TEST_")

/**
 * Returns the unknown `SEALOG_…` variables, so that the caller can warn about them. If the node is new (its
 * directory has no data yet), an unknown variable is an error instead.
 */
export const checked = ({
  directory,
  kekVariable
}: {
  readonly directory: string | undefined
  readonly kekVariable: string | undefined
}): Effect.Effect<ReadonlyArray<string>, SettingUnknown> =>
  Effect.gen(function* () {
    const { env } = yield* CommandProcess
    const unknownNames = Object.keys(env).filter(
      (name) =>
        name.startsWith("SEALOG_") &&
        name !== kekVariable &&
        !isSetting(name) &&
        !kubernetesPattern.test(name)
    )
    const [first] = unknownNames
    return first === undefined || hasData(directory)
      ? unknownNames
      : yield* new SettingUnknown({ name: first })
  })
