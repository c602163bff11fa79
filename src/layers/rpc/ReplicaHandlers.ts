/**
 * The state machine of a program, behind RPC, for the other members of its cluster (SPEC §9).
 *
 * Members with pins ask over their own connections. Members without pins have none, and ask where clients do:
 * such a request is tried before it is proposed, because anyone on the machine can send one.
 *
 * What must never happen: a request from a client proposed that the machine cannot apply, which halts every
 * node. Proof: `test/security/ForgedMember.test.ts`, `test/layers/node/MemberMemory.test.ts`,
 * `test/e2e/EmbeddedCluster.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as ForwardedHeader from "../../domain/api/ForwardedHeader.ts"
import { ReplicaApi } from "../../domain/api/ReplicaApi.ts"
import { NotLeader } from "../../domain/engine/Errors.ts"
import { AccessDenied } from "../../domain/grants/Errors.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Level from "../../domain/level/Level.ts"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import { Replica } from "../../services/requests/Replica.ts"
import { UnprovenRequest } from "../../services/rpc/UnprovenRequest.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as Requests from "./Requests.ts"

/** `Authorization` turns it into a failure. */
const clientsRefused = Effect.die(new AccessDenied({ reason: "members" }))
/** A member that has yet to apply the pins asks again, and has them by then. */
const onlyBetweenMembers = Effect.fail(new NotLeader({ leader: undefined }))

/** A frame that is too large would spoil the connection for every other request. */
const unlessTooLarge = (result: Uint8Array): Effect.Effect<Uint8Array> =>
  result.length > Limits.answerBytesMax
    ? Effect.die(
        new Error(
          `it is applied, and its result has ${result.length} bytes, more than can be handed on`
        )
      )
    : Effect.succeed(result)

export const layer = ReplicaApi.toLayer(
  Effect.gen(function* () {
    const replica = yield* Replica
    const { serve } = yield* Requests.make
    const node = yield* NodeStatus
    const served: typeof serve = (received, request) =>
      Effect.withFiber((fiber) => {
        if (fiber.getRef(ConnectionKind) === "member") return serve(received, request)
        if (received.headers[ForwardedHeader.name] === undefined) return clientsRefused
        if ((node.read().level ?? Level.first) >= Level.pinned) return onlyBetweenMembers
        return serve(received, Effect.provideService(request, UnprovenRequest, true))
      })

    return ReplicaApi.of({
      ReplicaPropose: ({ request }, received) =>
        Effect.flatMap(served(received, replica.propose(request)), unlessTooLarge),
      ReplicaProposeOnce: ({ request, ...write }, received) =>
        Effect.flatMap(served(received, replica.proposeOnce(request, write)), unlessTooLarge),
      ReplicaOpenSession: ({ sessionId }, received) =>
        served(received, replica.openSession(sessionId)),
      ReplicaCloseSession: ({ sessionId }, received) =>
        served(received, replica.closeSession(sessionId))
    })
  })
)
