/**
 * The client through which procedures send requests. Both the command line and the library use it.
 *
 * Proof: `test/layers/procedures/LevelCheck.test.ts`, `test/layers/node/NodeProcedures.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as RpcClient from "effect/rpc/RpcClient"
import * as Stream from "effect/Stream"
import { NotLeader } from "../../domain/replication/engine/Errors.ts"
import { patienceHeader } from "../../domain/server/api/AdminApi.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import type { JobCondition } from "../../services/replication/AppliedState.ts"
import { ClientTransport } from "../client/ClientTransport.ts"
import * as Idempotent from "../client/Idempotent.ts"
import * as RpcClientSocket from "../client/RpcClientSocket.ts"

/** A client with a retry deadline. `deadlineMillis` applies to each request, not to the whole procedure. */
export type Client = RpcClientSocket.Client &
  Idempotent.Options & {
    /** Waits until the node's state meets a condition. Only a node in this process can offer that. */
    readonly until?: (isMet: JobCondition) => Effect.Effect<void>
  }

/** Pauses between two reports of progress. On a node in this process, the pause ends as soon as `isOver`. */
export const pause = (client: Client, millis: number, isOver: JobCondition): Effect.Effect<void> =>
  client.until === undefined
    ? Effect.sleep(millis)
    : Effect.raceFirst(client.until(isOver), Effect.sleep(millis))

/** Retries an idempotent request until its outcome is known or the client's deadline has passed. */
export const untilKnown = <A, E extends { readonly _tag: string }>(
  client: Client,
  request: Effect.Effect<A, E>
): Effect.Effect<A, E> => Idempotent.ask(request, client)

/**
 * Like `untilKnown`, but also waits for a membership change. The first step of an encryption makes every
 * member replace its node key with such a change, and on slow disks these changes outlast that step.
 */
export const afterKeyChanges: typeof untilKnown = (client, request) =>
  Idempotent.ask(
    request,
    client,
    (failure) =>
      failure._tag === "MembershipChangeInProgress" || FailureMeaning.isTemporary(failure)
  )

/** Returns the status of the connected node, and then those of the other members that answer. */
export const allStatuses = (client: Client) =>
  Effect.zipWith(client.call("AdminStatus"), client.call("StatusSurvey"), (own, others) => [
    own,
    ...others
  ])

/** Returns the connected node's encryption status, once that node has caught up with the leader. */
export const latestEncryptionStatus = (client: Client) =>
  untilKnown(
    client,
    Effect.gen(function* () {
      const patience = { [patienceHeader]: `${client.deadlineMillis ?? Number.POSITIVE_INFINITY}` }
      if (!(yield* RpcClient.withHeaders(client.call("CatchUp"), patience)).isConfirmed)
        return yield* new NotLeader({ leader: undefined })
      return yield* client.call("EncryptionStatus")
    })
  )

/**
 * Waits until the cluster has raised itself to `level`, which is at most `Level.automatic`. The error names
 * the members that hold it back.
 */
export const untilLevel = Effect.fnUntraced(function* (client: Client, level: number) {
  const { level: current } = yield* untilKnown(client, client.call("AdminStatus"))
  if (current < level) yield* untilKnown(client, client.call("UpgradeFinish"))
})

/** Adapts a procedure for the library API, by giving it a client from the caller's `SealogClient` layer. */
export const inProgram = <A, E>(
  procedure: (client: Client) => Stream.Stream<A, E>
): Stream.Stream<A, E, ClientTransport> =>
  Stream.unwrap(
    Effect.map(ClientTransport, ({ deadlineMillis, way }) =>
      procedure({ ...RpcClientSocket.clientOf(way), deadlineMillis })
    )
  )
