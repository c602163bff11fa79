/**
 * Rejects a request if too many requests are already in progress. `Quotas` defines the limits (SPEC §9).
 * Without limits, requests would pile up while they wait for an election, a cutover or the leader's answer.
 *
 * Proof: `test/layers/rpc/WaitingRequests.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import * as Operations from "../../domain/api/Operations.ts"
import { TooManyProposals } from "../../domain/engine/Errors.ts"
import type { Full } from "../../domain/shares/Quotas.ts"
import { ClientQuotas } from "./ClientQuotas.ts"
import type { CallerRequest } from "./PermissionGuard.ts"

export const make = Effect.gen(function* () {
  const { holderOf, shares } = yield* ClientQuotas
  /**
   * Counts the request as in progress until its fiber ends. Returns an error instead if a limit is reached.
   */
  return (
    fiber: Fiber.Fiber<unknown, unknown>,
    { caller, payload, request }: CallerRequest
  ): TooManyProposals | undefined => {
    const load = Operations.loadOf(request, payload)
    const holder = holderOf(caller)
    const full = shares.take(load, holder)
    if (full !== undefined) return refusalOf(full)
    fiber.addObserver(() => shares.give(load, holder))
    return undefined
  }
})

const refusalOf = ({ held, max, taken: load }: Full): TooManyProposals =>
  held === "watches" || held === "audits" || held === "snapshots"
    ? new TooManyProposals({ pendingCount: max, pendingBytes: 0, held })
    : new TooManyProposals({ pendingCount: load.requests ?? 0, pendingBytes: load.bytes ?? 0 })
