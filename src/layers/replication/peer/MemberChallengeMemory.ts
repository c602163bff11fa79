/**
 * The in-memory version of `MemberChallengeSocket`. It sends and answers challenges on a
 * {@link MemoryNetwork}.
 *
 * Proof: `test/layers/replication/peer/MemberChallengeMemory.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Capability } from "../../../services/encryption/Capability.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { MemberChallenge } from "../../../services/replication/MemberChallenge.ts"
import type { MemoryNetwork } from "./MemoryNetwork.ts"

const make = Effect.fnUntraced(function* ({ network }: { readonly network: MemoryNetwork }) {
  const capability = yield* Capability
  const { nodeName: from } = yield* Boot
  yield* network.answers(from, capability)
  return MemberChallenge.of({
    ask: ({ nodeName: to }, challenge) => network.challenge({ from, to }, challenge)
  })
})

/** Provides `MemberChallenge` on a memory network. The node's name comes from `Boot`. */
export const layer = (options: {
  readonly network: MemoryNetwork
}): Layer.Layer<MemberChallenge, never, Capability | Boot> =>
  Layer.effect(MemberChallenge, make(options))
