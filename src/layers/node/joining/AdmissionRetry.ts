/**
 * The retry loop for founding and joining a cluster. It pauses between attempts, and reports the reason for
 * waiting whenever that reason changes (SPEC §15).
 *
 * Proof: `test/layers/node/joining/Admission.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Random from "effect/Random"
import * as Backoff from "../../../domain/Backoff.ts"
import * as Endpoint from "../../../domain/Endpoint.ts"
import * as AdmissionAnswer from "../../../domain/replication/peer/AdmissionAnswer.ts"
import { AdmissionRefused } from "../../../domain/replication/peer/Errors.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"

/**
 * The longest pause between attempts, as a fraction of `peerBackoffMillis.max`. The pause is kept short
 * because a user is waiting.
 */
const pauseFraction = 0.5

/**
 * Returns a function that reports what the node is waiting for. The same reason is not reported twice in a
 * row.
 */
export const makeWaitReporter = Effect.gen(function* () {
  const { report } = yield* Telemetry
  let lastDetail = ""
  return (detail: string): undefined => {
    if (detail !== lastDetail) report({ _tag: "AdmissionWaiting", detail })
    lastDetail = detail
  }
})

/**
 * Repeats the attempt until it returns a value. The pause between attempts doubles each time, up to half of
 * `peerBackoffMillis.max`.
 */
export const until = Effect.fnUntraced(function* <A, E, R>(
  attempt: Effect.Effect<A | undefined, E, R>
) {
  const { max, min } = (yield* NodeConfig).peerBackoffMillis
  for (let retries = 0; ; retries++) {
    const answer = yield* attempt
    if (answer !== undefined) return answer
    const pauseMillis = Backoff.millis(retries, { min, max: max * pauseFraction })
    yield* Effect.sleep(pauseMillis * (0.5 + (yield* Random.next) / 2))
  }
})

export const refused = (
  by: Endpoint.Endpoint,
  reason: AdmissionAnswer.AdmissionRefusedReason
): AdmissionRefused =>
  new AdmissionRefused({ by: Endpoint.format(by), reason: AdmissionAnswer.refusals[reason] })
