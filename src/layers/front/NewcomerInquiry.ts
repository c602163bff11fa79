/**
 * When an unknown node claims to be a member, asks the known members to confirm the claim. The question goes
 * to each member's authenticated peer port (SPEC §9).
 *
 * A member on an earlier release does not support the `MemberStanding` request, so this node asks it for the
 * member list instead. A node that is missing from that list counts as unknown, not as removed, because the
 * list may be out of date.
 * Proof: `test/layers/front/NewcomerInquiry.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type { MembershipVerdict } from "../../domain/members/MembershipVerdict.ts"
import { MemberConnection } from "../../services/front/MemberConnection.ts"
import { type Ask, Newcomers } from "../../services/peer/Newcomers.ts"
import * as MemberFailure from "../wire/MemberFailure.ts"

const make = Effect.gen(function* () {
  const connection = yield* MemberConnection
  const newcomers = Option.getOrUndefined(yield* Effect.serviceOption(Newcomers))
  const ask: Ask = (member, { id, incarnation, pin }) => {
    const standingByList = Effect.suspend(() =>
      connection.ask(member, (node) => node.MemberList())
    ).pipe(
      Effect.map((rows): MembershipVerdict => {
        const isListed = rows.some((row) => row.id === id && row.incarnation === incarnation)
        return isListed ? "member" : "unknown"
      })
    )
    return connection
      .ask(member, (node) => node.MemberStanding({ id, incarnation, pin }))
      .pipe(
        Effect.map(({ standing }): MembershipVerdict => standing),
        Effect.catchIf(MemberFailure.isEarlierRelease, () => standingByList),
        Effect.catchCause(() => Effect.undefined)
      )
  }
  newcomers?.askedBy(ask)
})

export const layer: Layer.Layer<never, never, MemberConnection> = Layer.effectDiscard(make)
