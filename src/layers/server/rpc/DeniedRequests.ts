/**
 * Logs denied requests, with a rate limit so that a caller cannot flood the node's output.
 *
 * Proof: `test/layers/server/rpc/Authorization.test.ts`, `test/e2e/Certificate.test.ts`.
 */
import * as Effect from "effect/Effect"
import { LogThrottle } from "../../../domain/base/telemetry/LogThrottle.ts"
import type { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"

/**
 * A safety limit on the number of rate limiters. Each operation has one rate limiter, and the API has too few
 * operations to reach this limit.
 */
const pacesMax = 100

/**
 * Returns the logger for one server. Each operation has its own rate limit, so that a frequent denial does
 * not hide the others.
 */
export const make = Effect.gen(function* () {
  const { report } = yield* Telemetry
  const nowMillis = yield* MonotonicClock.now
  const paces = new Map<string, LogThrottle>()
  return (request: string, caller: string, { reason }: AccessDenied): void => {
    const pace = paces.get(request) ?? new LogThrottle()
    if (paces.size < pacesMax) paces.set(request, pace)
    const unreportedCount = pace.toReport(nowMillis())
    if (unreportedCount === undefined) return
    report({ _tag: "RequestDenied", request, caller, reason, unreportedCount })
  }
})
