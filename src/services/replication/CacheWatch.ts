/**
 * Lets a holder watch the disk under its cache while its node is still opening (SPEC §25).
 *
 * Proof: `test/layers/replication/postgres/CacheDisk.test.ts`.
 */
import * as Context from "effect/Context"
import type { StateStore } from "../storage/StateStore.ts"

export type Watched = Pick<StateStore["Service"], "writeWaitMillis">

/** Receives the state store before the opening writes to it. By default, nothing watches. */
export const CacheWatch: Context.Reference<(store: Watched) => void> = Context.Reference(
  "sealog/CacheWatch",
  { defaultValue: (): ((store: Watched) => void) => () => {} }
)
