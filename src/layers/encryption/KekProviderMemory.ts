/**
 * A KEK from memory, for tests and embedders.
 *
 * What must never happen: a byte of the key in an error. Proof:
 * `test/layers/encryption/KekProviderMemory.test.ts`.
 */
import * as Config from "effect/Config"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Result from "effect/Result"
import { KeyEncryptionKey, keyBytes } from "../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../domain/encryption/Errors.ts"
import * as KekContent from "../../domain/encryption/KekContent.ts"
import { KekProvider } from "../../services/encryption/KekProvider.ts"

/** 32 bytes, as they are or redacted; or their redacted text in hexadecimal or base64. */
export interface Options {
  readonly bytes: Uint8Array | Redacted.Redacted<Uint8Array | string>
}

/** Copies the 32 bytes each time; the caller zeroes its own. `load` fails of another number of them. */
export const layer = ({ bytes }: Options): Layer.Layer<KekProvider> =>
  Layer.succeed(KekProvider, {
    source,
    load: Effect.suspend(() => Effect.fromResult(keyOf(bytes)))
  })

/** The same, with a key that is read from the configuration: `{ bytes: Config.Redacted("KEK") }`. */
export const layerConfig = (options: {
  readonly bytes: Config.Config<Redacted.Redacted<Uint8Array | string>>
}): Layer.Layer<KekProvider, Config.ConfigError> =>
  Layer.unwrap(Effect.map(Config.unwrap(options), layer))

const source = "memory"

const refused = (problem: Pick<KekUnavailable, "reason" | "detail">) =>
  Result.fail(new KekUnavailable({ source, ...problem }))

function keyOf(given: Options["bytes"]): Result.Result<KeyEncryptionKey, KekUnavailable> {
  if (!Redacted.isRedacted(given)) return ofBytes(given)
  const held = Result.try(() => Redacted.value(given))
  if (Result.isFailure(held)) return refused({ reason: "missing", detail: "it has been wiped" })
  return typeof held.success === "string" ? ofText(held.success) : ofBytes(held.success)
}

function ofBytes(bytes: Uint8Array): Result.Result<KeyEncryptionKey, KekUnavailable> {
  const { length } = bytes
  if (length !== keyBytes) return refused({ reason: "wrongSize", detail: `${length} bytes` })
  const copy = Buffer.allocUnsafeSlow(length)
  copy.set(bytes)
  return Result.succeed(new KeyEncryptionKey(copy))
}

function ofText(text: string): Result.Result<KeyEncryptionKey, KekUnavailable> {
  const content = Buffer.allocUnsafeSlow(Buffer.byteLength(text))
  content.write(text)
  const read = KekContent.decodeText(content)
  content.fill(0)
  return Result.isSuccess(read)
    ? Result.succeed(new KeyEncryptionKey(read.success))
    : refused(read.failure)
}
