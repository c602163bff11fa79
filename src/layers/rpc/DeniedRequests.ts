/**
 * Says in the log who may not do what he has asked for: seldom enough that nobody can fill it.
 *
 * Proof: `test/layers/rpc/Authorization.test.ts`, `test/e2e/Certificate.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { AccessDenied } from "../../domain/grants/Errors.ts"
import { Pace } from "../../domain/telemetry/Pace.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as MonotonicClock from "../MonotonicClock.ts"

/** There are fewer operations. */
const pacesMax = 100

/**
 * Of one way in. Each operation has a pace of its own, or one that is asked for all the time would hide
 * others.
 */
export const make = Effect.gen(function* () {
  const { report } = yield* Telemetry
  const nowMillis = yield* MonotonicClock.now
  const paces = new Map<string, Pace>()
  return (request: string, caller: string, { reason }: AccessDenied): void => {
    const pace = paces.get(request) ?? new Pace()
    if (paces.size < pacesMax) paces.set(request, pace)
    const unreportedCount = pace.toReport(nowMillis())
    if (unreportedCount === undefined) return
    report({ _tag: "RequestDenied", request, caller, reason, unreportedCount })
  }
})
