/**
 * Does what somebody has asked for as long as that may be done for it (SPEC §21).
 *
 * What must never happen: work that waits and goes on for somebody whose access has ended meanwhile. Proof:
 * `test/layers/rpc/Authorization.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Judgement from "../../domain/access/Judgement.ts"
import type { Access } from "../../domain/grants/Access.ts"
import { AccessDenied } from "../../domain/grants/Errors.ts"
import { stillAllowed } from "../../services/rpc/RequestCaller.ts"

export interface Asked {
  readonly caller: Judgement.Caller
  /** The tag of the request, and its payload. */
  readonly request: string
  readonly payload: unknown
}

/** By what this node has applied whenever it runs. */
export const judge = (
  current: () => Access,
  { caller, payload, request }: Asked
): Effect.Effect<void, AccessDenied> =>
  Effect.suspend(() => {
    const refusal = Judgement.refusalOf(current(), caller, request, payload)
    return refusal === undefined ? Effect.void : Effect.fail(refusal)
  })

/** Judges again before whatever begins after a wait, which then dies: {@link refusalFails}. */
export const whileAllowed =
  (judged: Effect.Effect<void, AccessDenied>) =>
  <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Effect.provideService(work, stillAllowed, Effect.orDie(judged))

/** Of this node, or of the leader, which knew more. `told` hears of it. */
export const refusalFails = <A, E, R>(
  work: Effect.Effect<A, E, R>,
  told?: (refusal: AccessDenied) => void
): Effect.Effect<A, E | AccessDenied, R> =>
  Effect.catchDefect(work, (defect) => {
    if (!(defect instanceof AccessDenied)) return Effect.die(defect)
    told?.(defect)
    return Effect.fail(defect)
  })
