/**
 * Provides a KEK from memory, for tests and embedders.
 *
 * An error never contains bytes of the key. Proof: `test/layers/encryption/keys/KekProviderMemory.test.ts`.
 */
import * as Config from "effect/Config"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Result from "effect/Result"
import * as UnpooledBytes from "../../../domain/base/bytes/UnpooledBytes.ts"
import { KeyEncryptionKey, keyBytes } from "../../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import * as KekContent from "../../../domain/encryption/KekContent.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"

/** Holds a KEK that your program has already loaded. */
export interface Options {
  /** The KEK as 32 bytes, optionally redacted, or as redacted hexadecimal or base64 text. */
  readonly bytes: Uint8Array | Redacted.Redacted<Uint8Array | string>
}

/**
 * Provides a KEK from memory. Each node reads your bytes when it starts, and leaves them unchanged. Loading
 * fails with `KekUnavailable` if the length is wrong.
 *
 * Wipe the bytes only after the last node has started. Creating a layer or a `ManagedRuntime` starts no node.
 * No encryption on a disk or in a database begins under zeros: it fails with `KekUnavailable`.
 */
export const layer = ({ bytes }: Options): Layer.Layer<KekProvider> =>
  Layer.succeed(KekProvider, {
    source,
    isFixed: true,
    // A copy would survive an early wipe, but could not open a store that is encrypted under the zeros.
    load: Effect.suspend(() => Effect.fromResult(keyOf(bytes)))
  })

/** Like {@link layer}, but reads the key from the configuration: `{ bytes: Config.Redacted("KEK") }`. */
export const layerConfig = (options: {
  /** The KEK as 32 bytes, or as hexadecimal or base64 text. */
  readonly bytes: Config.Config<Redacted.Redacted<Uint8Array | string>>
}): Layer.Layer<KekProvider, Config.ConfigError> =>
  Layer.unwrap(Effect.map(Config.unwrap(options), layer))

const source = "memory"

const refuse = (problem: Pick<KekUnavailable, "reason" | "detail">) =>
  Result.fail(new KekUnavailable({ source, ...problem }))

function keyOf(input: Options["bytes"]): Result.Result<KeyEncryptionKey, KekUnavailable> {
  if (!Redacted.isRedacted(input)) return fromBytes(input)
  const value = Result.try(() => Redacted.value(input))
  if (Result.isFailure(value))
    return refuse({ reason: "missing", detail: "the key has been wiped" })
  return typeof value.success === "string" ? fromText(value.success) : fromBytes(value.success)
}

function fromBytes(bytes: Uint8Array): Result.Result<KeyEncryptionKey, KekUnavailable> {
  const { length } = bytes
  if (length !== keyBytes) return refuse({ reason: "wrongSize", detail: `${length} bytes` })
  return Result.succeed(new KeyEncryptionKey(UnpooledBytes.copyOf(bytes)))
}

function fromText(text: string): Result.Result<KeyEncryptionKey, KekUnavailable> {
  const result = KekContent.decodeString(text)
  return Result.isSuccess(result)
    ? Result.succeed(new KeyEncryptionKey(result.success))
    : refuse(result.failure)
}
