/**
 * Loads the KEK as text from an environment variable. Use it only for tests and CI (SPEC §4).
 *
 * The variable is deleted after it is read, so that no child process inherits it. But the KEK's text stays in
 * memory until it is garbage-collected. On Linux, the text also stays in `/proc/PID/environ`. In production,
 * use a file instead.
 * Proof: `KekProviderEnvironment.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import { KeyEncryptionKey } from "../../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import * as KekContent from "../../../domain/encryption/KekContent.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import * as PathText from "../../base/runtime/PathText.ts"

type Unusable = Pick<KekUnavailable, "reason" | "detail">

/** Says which environment variable holds the KEK. */
export interface Options {
  /** The name of the variable. Its value is 32 bytes in base64 or hexadecimal. */
  readonly variable: string
  /** The environment to read. The default is the environment of this process. */
  readonly environment?: NodeJS.ProcessEnv
}

function readVariable({
  environment = process.env,
  variable
}: Options): Result.Result<KeyEncryptionKey, Unusable> {
  const text = environment[variable]
  delete environment[variable]
  if (text === undefined) return Result.fail({ reason: "missing" })
  return Result.map(KekContent.decodeString(text), (bytes) => new KeyEncryptionKey(bytes))
}

/**
 * Provides the KEK from an environment variable, for tests and CI. In production, use a file instead. The KEK
 * can be loaded only once, because the first load deletes the variable.
 */
export const layer = (options: Options): Layer.Layer<KekProvider> => {
  const { environment = process.env, variable } = options
  const source = `environment variable ${variable in environment ? variable : PathText.of(variable)}`
  return Layer.succeed(KekProvider, {
    source,
    isFixed: true,
    load: Effect.suspend(() => Effect.fromResult(readVariable(options))).pipe(
      Effect.mapError((problem) => new KekUnavailable({ source, ...problem }))
    )
  })
}
