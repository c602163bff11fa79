/**
 * Variables that look like settings of a node and are none.
 *
 * What must never happen: a second cluster, because the name of `SEALOG_BOOTSTRAP` has a typo. So a node with
 * such a variable is not begun; one that has its data starts, and says so. Proof: `test/e2e/Config.test.ts`.
 */
import { existsSync } from "node:fs"
import { join } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Flags from "../Flags.ts"
import { CommandProcess } from "../Process.ts"

const hint = "each has the name of its flag, --peer-listen is SEALOG_PEER_LISTEN"

/** Of a file of `--config`, or of the environment. */
export const sentenceOf = (name: string): string => `there is no setting ${name}; ${hint}`

/** No data directory was created. */
export class SettingUnknown extends Data.TaggedError("SettingUnknown")<{
  readonly name: string
}> {
  override get message() {
    return `${sentenceOf(this.name)}. Correct ${this.name} in the environment, or remove it`
  }
}

/** `sealog lock` sets the first for its command, and this command reads the second. */
const others = new Set(["SEALOG_FENCING", "SEALOG_CONFIG"])
/** Kubernetes sets them in every container, for a service that is called `sealog` or `sealog-…`. */
const ofKubernetes =
  /^SEALOG(_\w+)?_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP|SCTP)(_(ADDR|PORT|PROTO))?)?)$/

const isSetting = (name: string): boolean =>
  Flags.variables.has(name) || others.has(name) || name.startsWith("SEALOG_TEST_")

/** Returns those that the node is started with all the same, because its directory has data. */
export const checked = ({
  directory,
  kekVariable
}: {
  readonly directory: string
  readonly kekVariable: string | undefined
}): Effect.Effect<ReadonlyArray<string>, SettingUnknown> =>
  Effect.gen(function* () {
    const { env } = yield* CommandProcess
    const unknown = Object.keys(env).filter(
      (name) =>
        name.startsWith("SEALOG_") &&
        name !== kekVariable &&
        !isSetting(name) &&
        !ofKubernetes.test(name)
    )
    const [first] = unknown
    const hasData = existsSync(join(directory, "log", "data.mdb"))
    return first === undefined || hasData ? unknown : yield* new SettingUnknown({ name: first })
  })
