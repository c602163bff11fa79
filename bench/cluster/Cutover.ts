/** Measures what writing callers notice while a cluster switches its log to ciphertext. */
import * as Effect from "effect/Effect"
import * as Callers from "./Callers.ts"
import { lineOf, type Options, type Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"

export const run = Effect.fnUntraced(function* (
  { callers, seconds, warmSeconds }: Options,
  say: Tell
) {
  const { admin, store } = yield* SealogCluster.start("state sealed")
  const writing = yield* Callers.begin({ callers, call: Callers.puttingTo(store) })
  yield* writing.pause(warmSeconds)
  const before = yield* writing.during(writing.pause(seconds))
  const { result, ...over } = yield* writing.during(
    Effect.all([writing.during(admin.enableRaftEnvelope), writing.pause(seconds)], {
      concurrency: "unbounded"
    })
  )
  // Use the same duration as the interval with the switch: a longer interval tends to have a longer gap.
  const after = yield* writing.during(writing.pause(over.seconds))
  const { errors, firstFailure } = yield* writing.end
  const [{ result: cutover, ...meanwhile }] = result
  const { barrierClosedMillis } = cutover

  yield* say(`cutover, ${callers} callers, ${seconds} s each`)
  yield* say(lineOf("before", before, before.perSecond))
  yield* say(lineOf("over the switch", over, before.perSecond))
  yield* say(lineOf("after", after, before.perSecond))
  yield* say(
    `  the switch alone: ${(1_000 * meanwhile.seconds).toFixed(0)} ms, ${meanwhile.perSecond.toFixed(0)}/s, writes held off for ${barrierClosedMillis.toFixed(1)} ms`
  )
  return {
    before,
    over,
    after,
    switch: { ...meanwhile, barrierClosedMillis },
    errors,
    firstFailure
  }
})
