/**
 * Waits for the key service while a node starts. After a power cut, the node may be up before that service.
 *
 * Only a failure that is marked as temporary is retried, so a wrong PIN never locks a token. A running node
 * does not wait. Proof: `test/layers/command/serve/KekWait.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Backoff from "../../../domain/Backoff.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import * as UrgentWarning from "../../base/runtime/UrgentWarning.ts"

const pauses = { min: 1_000, max: 8_000 }
/** No pause begins after this time. The node then exits with a code that makes systemd restart it. */
const waitMillisMax = 60_000

type Load = KekProvider["Service"]["load"]

const withRetries = (load: Load): Load =>
  Effect.gen(function* () {
    const untilMillis = (yield* Clock.currentTimeMillis) + waitMillisMax
    for (let retries = 0; ; retries++) {
      const result = yield* Effect.result(load)
      if (Result.isSuccess(result)) return result.success
      const { detail, isTemporary, reason, source } = result.failure
      if (isTemporary !== true || (yield* Clock.currentTimeMillis) >= untilMillis) {
        return yield* result.failure
      }
      const pauseMillis = Backoff.millis(retries, pauses)
      yield* UrgentWarning.log(
        `cannot load the key-encryption key from ${source} yet (${detail ?? reason}); retrying in ${pauseMillis / 1_000} s`
      )
      yield* Effect.sleep(pauseMillis)
    }
  })

/** Wraps a provider so that its first load is retried. */
export const layer: Layer.Layer<KekProvider, never, KekProvider> = Layer.effect(
  KekProvider,
  Effect.map(KekProvider, (provider) => {
    let isFirst = true
    const load: Load = Effect.suspend(() => {
      if (!isFirst) return provider.load
      isFirst = false
      return withRetries(provider.load)
    })
    return { ...provider, load }
  })
)
