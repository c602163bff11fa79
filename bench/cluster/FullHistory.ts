/** The flag `--history` of the benchmarks: a cluster whose history is full, so that every put trims it. */
import * as Context from "effect/Context"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { Endpoint } from "../../src/domain/Endpoint.ts"
import * as Limits from "../../src/domain/Limits.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { Watch } from "../../src/services/store/Watch.ts"
import { clientAt } from "./SealogCluster.ts"

const least = Limits.historyBytesMin / Limits.mebibyte
const most = Limits.historyBytesMax / Limits.mebibyte
const value = Buffer.alloc(1024, 0x5a)
const callerCount = 256

/** The size of the history in MiB, or `undefined` for none. */
export const flag = (description: string): Flag.Flag<number | undefined> =>
  Flag.Int("history").pipe(
    Flag.filter(
      (mebibytes) => mebibytes >= least && mebibytes <= most,
      () => `a size from ${least} to ${most} MiB`
    ),
    Flag.withDescription(description),
    Flag.optional,
    Flag.map(Option.getOrUndefined)
  )

/** Turns the history on, and overwrites a few keys with single puts until it drops its oldest change. */
export const fill = Effect.fnUntraced(function* (endpoint: Endpoint, mebibytes: number) {
  const client = yield* clientAt(endpoint)
  const [store, watch] = [Context.get(client, KvStore), Context.get(client, Watch)]
  const bytes = mebibytes * Limits.mebibyte
  const { since } = yield* watch.keep({ bytes })
  const keys = Array.from({ length: callerCount }, (_, at) => Buffer.from(`history/${at}`))
  // A change takes more room than its value, so this is more than the history holds.
  const times = Math.ceil(bytes / (callerCount * value.length))
  yield* Effect.forEach(keys, (key) => Effect.repeat(store.put(key, value), { times }), {
    concurrency: callerCount,
    discard: true
  })
  if ((yield* watch.keep({})).since === since) return yield* Effect.die("the history is not full")
}, Effect.scoped)
