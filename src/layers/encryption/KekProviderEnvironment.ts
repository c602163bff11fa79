/**
 * The KEK from an environment variable, as text: for tests and CI only (SPEC §4).
 *
 * The variable is deleted once it was read, so that no child process inherits it. The text it held
 * stays in this process's memory until the runtime collects it, and on Linux in `/proc/PID/environ`:
 * that is why a file is the way for everything else. Proof: `KekProviderEnvironment.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import { KeyEncryptionKey } from "../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../domain/encryption/Errors.ts"
import * as KekContent from "../../domain/encryption/KekContent.ts"
import { KekProvider } from "../../services/encryption/KekProvider.ts"

type Unusable = Pick<KekUnavailable, "reason" | "detail">

export interface Options {
  readonly variable: string
  /** The environment of this process if left out. */
  readonly environment?: NodeJS.ProcessEnv
}

function readVariable({
  environment = process.env,
  variable
}: Options): Result.Result<KeyEncryptionKey, Unusable> {
  const text = environment[variable]
  delete environment[variable]
  if (text === undefined) return Result.fail({ reason: "missing" })
  const content = Buffer.allocUnsafeSlow(Buffer.byteLength(text))
  content.write(text)
  const read = KekContent.decodeText(content)
  content.fill(0)
  return Result.map(read, (bytes) => new KeyEncryptionKey(bytes))
}

/** Reading it is once only: a second load finds the variable gone. */
export const layer = (options: Options): Layer.Layer<KekProvider> => {
  const source = `environment variable ${options.variable}`
  return Layer.succeed(KekProvider, {
    source,
    load: Effect.suspend(() => Effect.fromResult(readVariable(options))).pipe(
      Effect.mapError((problem) => new KekUnavailable({ source, ...problem }))
    )
  })
}
