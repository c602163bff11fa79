/**
 * When an unknown node claims to be a member, asks the known members to confirm the claim. The question goes
 * to each member's authenticated peer port (SPEC §9).
 *
 * Proof: `test/layers/server/forwarding/NewcomerInquiry.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { type Ask, Newcomers } from "../../../services/replication/Newcomers.ts"
import { MemberConnection } from "../../../services/server/MemberConnection.ts"

const make = Effect.gen(function* () {
  const connection = yield* MemberConnection
  const newcomers = Option.getOrUndefined(yield* Effect.serviceOption(Newcomers))
  const ask: Ask = (member, { id, incarnation, pin }) =>
    connection
      .ask(member, (node) => node.MemberStanding({ id, incarnation, pin }))
      .pipe(
        Effect.map(({ standing }) => standing),
        Effect.catchCause(() => Effect.undefined)
      )
  newcomers?.askedBy(ask)
})

export const layer: Layer.Layer<never, never, MemberConnection> = Layer.effectDiscard(make)
