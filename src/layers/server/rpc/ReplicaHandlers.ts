/**
 * The RPC handlers through which other members reach an embedding program's state machine (SPEC §9).
 *
 * Once the cluster has recorded (pinned) the members' public keys, members use authenticated connections.
 * Until then they use the client port, where any local user can send a request. So before the leader proposes
 * a request from the client port, it tests whether the state machine can apply the request.
 *
 * A request that fails this test is rejected, because applying it would halt every node.
 * Proof: `test/security/ForgedMember.test.ts`, `test/layers/node/MemberMemory.test.ts`,
 * `test/e2e/EmbeddedCluster.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Limits from "../../../domain/Limits.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import { NotLeader } from "../../../domain/replication/engine/Errors.ts"
import * as ForwardedHeader from "../../../domain/server/api/ForwardedHeader.ts"
import { ReplicaApi } from "../../../domain/server/api/ReplicaApi.ts"
import { briefOf, NodeStatus } from "../../../services/node/NodeStatus.ts"
import { UnprovenRequest } from "../../../services/server/UnprovenRequest.ts"
import { Replica } from "../../../services/store/Replica.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as Requests from "./Requests.ts"

/** Rejects a call from an ordinary client. `Authorization` turns this defect into a failure. */
const clientsRefused = Effect.die(new AccessDenied({ reason: "members" }))
/**
 * The response if a member forwards a request to the client port after the members' keys were pinned. Such a
 * member has not yet applied the log entry that pinned the keys. `NotLeader` makes the member retry. Once the
 * member has caught up, it uses the peer port instead.
 */
const onlyBetweenMembers = Effect.fail(new NotLeader({ leader: undefined }))

/** Rejects an oversized result. Sending it would close the connection that other requests share. */
const unlessTooLarge = (result: Uint8Array): Effect.Effect<Uint8Array> =>
  result.length > Limits.answerBytesMax
    ? Effect.die(
        new Error(
          `the request was applied, but its result of ${result.length} bytes is too large to forward`
        )
      )
    : Effect.succeed(result)

export const layer = ReplicaApi.toLayer(
  Effect.gen(function* () {
    const replica = yield* Replica
    const { serve } = yield* Requests.make
    const node = yield* NodeStatus
    const serveMember: typeof serve = (metadata, request) =>
      Effect.withFiber((fiber) => {
        if (fiber.getRef(ConnectionKind) === "member") return serve(metadata, request)
        if (metadata.headers[ForwardedHeader.name] === undefined) return clientsRefused
        if (briefOf(node).level >= Level.memberPins) return onlyBetweenMembers
        return serve(metadata, Effect.provideService(request, UnprovenRequest, true))
      })

    return ReplicaApi.of({
      ReplicaPropose: ({ request }, metadata) =>
        Effect.flatMap(serveMember(metadata, replica.propose(request)), unlessTooLarge),
      ReplicaProposeOnce: ({ request, ...write }, metadata) =>
        Effect.flatMap(serveMember(metadata, replica.proposeOnce(request, write)), unlessTooLarge),
      ReplicaRead: ({ query, stale }, metadata) =>
        Effect.flatMap(ConnectionKind, (kind) => {
          if (kind !== "member") return clientsRefused
          const read = Effect.catchTag(replica.read(query, { stale }), "Malformed", Effect.die)
          return Effect.flatMap(serve(metadata, read), unlessTooLarge)
        }),
      ReplicaOpenSession: ({ sessionId }, metadata) =>
        serveMember(metadata, replica.openSession(sessionId)),
      ReplicaCloseSession: ({ sessionId }, metadata) =>
        serveMember(metadata, replica.closeSession(sessionId))
    })
  })
)
