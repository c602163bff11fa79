/** SPEC §9: asking a member about a newcomer. With an earlier release, its member list is used instead. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { EndpointUnknown } from "../../../../src/domain/server/api/Errors.ts"
import * as NewcomerInquiry from "../../../../src/layers/server/forwarding/NewcomerInquiry.ts"
import {
  type Ask,
  type Newcomer,
  Newcomers
} from "../../../../src/services/replication/Newcomers.ts"
import { type Member, MemberConnection } from "../../../../src/services/server/MemberConnection.ts"
import { member } from "../../../contracts/Transport.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { openingOf } from "../../../support/PeerIdentities.ts"

const { incarnation, nodeName } = openingOf(4)
const newcomer: Newcomer = { id: member(4), nodeName, incarnation, pin: identityOf(4).pin }

/** Returns the result of asking a member that gives these responses. */
const inquire = (
  answers: { readonly [Name in keyof Member]?: () => Effect.Effect<unknown, unknown> }
) =>
  Effect.gen(function* () {
    let ask: Ask = () => Effect.die("nobody has a way to members")
    const connection = {
      ask: (_: unknown, request: (node: unknown) => unknown) => request(answers)
    }
    const newcomers = {
      askedBy: (by: Ask) => {
        ask = by
      }
    }
    yield* Layer.build(NewcomerInquiry.layer).pipe(
      Effect.provideService(MemberConnection, connection as MemberConnection["Service"]),
      Effect.provideService(Newcomers, newcomers as Newcomers["Service"])
    )
    return yield* ask(member(1), newcomer)
  }).pipe(Effect.scoped)

it.effect(
  "asking a member whether a newcomer belongs to the cluster returns that member's answer, or undefined if the request fails",
  () =>
    Effect.gen(function* () {
      const answer = Effect.succeed({ standing: "removed" })
      expect(yield* inquire({ MemberStanding: () => answer })).toBe("removed")
      const gone = Effect.fail(new EndpointUnknown({}))
      expect(yield* inquire({ MemberStanding: () => gone })).toBeUndefined()
      expect(yield* inquire({ MemberStanding: () => Effect.die("a bug") })).toBeUndefined()
    })
)
