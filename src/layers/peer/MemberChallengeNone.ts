/** `MemberChallenge` for a node without peers: every challenge fails with `noAddress`. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { MemberChallenge } from "../../services/peer/MemberChallenge.ts"

export const layer: Layer.Layer<MemberChallenge> = Layer.succeed(MemberChallenge, {
  ask: () => Effect.fail("noAddress")
})
