/**
 * Explains a wait for a leader that has ended in vain: names the voters that do not answer, if the others are
 * not a majority. Proof: `test/layers/server/forwarding/AbsentVoters.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { NotLeader } from "../../../domain/replication/engine/Errors.ts"
import * as Health from "../../../domain/server/api/Health.ts"
import { ClusterAdmin } from "../../../services/membership/ClusterAdmin.ts"

/**
 * Builds a function that adds the field `absent` to a `NotLeader`, and returns any other answer unchanged.
 */
export const make: Effect.Effect<<A>(answer: A) => A> = Effect.map(
  Effect.serviceOption(ClusterAdmin),
  (admin) =>
    <A>(answer: A): A => {
      const isLeaderless =
        answer instanceof NotLeader && (answer.leader ?? answer.detail) === undefined
      if (!isLeaderless || Option.isNone(admin)) return answer
      const voters = admin.value
        .members()
        .filter(({ role }) => role === "voter")
        .map(({ isConnected, nodeName }) => ({ nodeName, votes: true, isReachable: isConnected }))
      if (voters.length === 0 || Health.hasQuorum(voters)) return answer
      const absent = voters
        .filter(({ isReachable }) => !isReachable)
        .map(({ nodeName }) => nodeName)
      return new NotLeader({ leader: undefined, absent }) as A
    }
)
