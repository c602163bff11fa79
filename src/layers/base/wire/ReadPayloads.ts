/**
 * Builds the RPC payloads of reads. An option that is not set is omitted, as the schemas require.
 *
 * Proof: `test/layers/client/Gets.test.ts`, `test/layers/client/Pages.test.ts`.
 */
import type { PayloadOf } from "../../../domain/server/api/Operations.ts"
import type { RangeOptions, ReadOptions } from "../../../services/store/KvStore.ts"

export const ofGet = (
  key: Uint8Array,
  { stale, withExpiry }: ReadOptions = {}
): PayloadOf<"KvGet"> => ({
  key,
  stale: stale === true,
  ...(withExpiry === true && { withExpiry })
})

export const ofGetAll = (
  keys: ReadonlyArray<Uint8Array>,
  { stale, withExpiry }: ReadOptions
): PayloadOf<"KvGetAll"> => ({
  keys,
  stale: stale === true,
  ...(withExpiry === true && { withExpiry })
})

export function ofRange(options: RangeOptions): PayloadOf<"KvRange"> {
  const { continuation, keysOnly, limit, skipsDamaged, span, stale, viewId, withExpiry } = options
  return {
    span,
    limit,
    stale: stale === true,
    ...(continuation && { continuation }),
    ...(keysOnly === true && { keysOnly }),
    ...(options.reverse === true && { reverse: true }),
    ...(skipsDamaged === true && { skipsDamaged }),
    ...(viewId !== undefined && { viewId }),
    ...(withExpiry === true && { withExpiry })
  }
}
