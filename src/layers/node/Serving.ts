/**
 * What a member does once it is open: it serves its operator, the other members and, if it has an address
 * for them, clients; and hands over before it stops (SPEC §9, §15, §17).
 *
 * What must never happen: a store that closes before the requests on it are answered; strangers served in
 * clear. Proof: `test/e2e/Serve.test.ts`, `test/e2e/ServeStopping.test.ts`,
 * `test/e2e/EmbeddedCluster.test.ts`.
 */
import { join } from "node:path"
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SocketServer from "effect/socket/SocketServer"
import { ListenRefused } from "../../domain/api/Errors.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as Level from "../../domain/level/Level.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as LeadershipHandOver from "../administration/LeadershipHandOver.ts"
import * as SpaceHandOver from "../administration/SpaceHandOver.ts"
import * as InvitedMembers from "../front/InvitedMembers.ts"
import * as MemberConnectionSocket from "../front/MemberConnectionSocket.ts"
import * as NewcomerInquiry from "../front/NewcomerInquiry.ts"
import * as RpcServerSocket from "../rpc/ServerSocket.ts"
import * as LocalSocket from "../socket/LocalSocket.ts"
import * as BoundedRelease from "./BoundedRelease.ts"

/** Requests have 10 s to end, and their connections the rest; then the stores close whatever remains. */
const socketStopMillisMax = 15_000

export interface Options {
  readonly directory: string
  /** For clients; without it only operators and members are served. */
  readonly listen: Endpoint.Endpoint | undefined
  /** Where clients reach it, if that is another address. */
  readonly advertise: Endpoint.Endpoint | undefined
  /** Does this node have a KEK? */
  readonly hasKek: boolean
}

/** Strangers are never answered in clear, so nobody on another machine is without a KEK. */
export const listenOf = ({
  advertise,
  hasKek,
  listen: given
}: Omit<Options, "directory">): Effect.Effect<Endpoint.Endpoint | undefined, ListenRefused> => {
  const listen = given && Endpoint.toBind(given)
  if (listen === undefined || Endpoint.isLoopback(listen)) return Effect.succeed(listen)
  const refused = (reason: "everywhere" | "noKek") =>
    Effect.fail(new ListenRefused({ listen: Endpoint.format(listen), reason }))
  if (!hasKek) return refused("noKek")
  const isReachable = !Endpoint.isEveryInterface(listen) || advertise !== undefined
  return isReachable ? Effect.succeed(listen) : refused("everywhere")
}

/** Where it listens for clients, and where they reach it. */
export interface Served {
  readonly bound: string | undefined
  readonly reachedAt: string | undefined
}

/**
 * Serves with what the node is and what stands in front of it (`NodeFront`); ends with the scope, first of
 * all.
 */
export const start = Effect.fnUntraced(function* (options: Omit<Options, "hasKek">) {
  const { advertise, directory, listen } = options
  const engine = yield* RaftEngine
  const { proposalTimeoutMillis } = yield* NodeConfig
  // Before that its answers are of an earlier moment; but other members may need its vote.
  yield* Effect.timeoutOption(engine.replayed, proposalTimeoutMillis)
  const { byId, level } = (yield* AppliedState).members
  const isBeyond = listen !== undefined && !Endpoint.isLoopback(listen)
  if (isBeyond && byId.size > 1 && level < Level.pinned) {
    return yield* new ListenRefused({ listen: Endpoint.format(listen), reason: "noKeys" })
  }
  const socketPath = join(directory, LocalSocket.fileName)
  const server = yield* BoundedRelease.build(
    RpcServerSocket.layer(listen, { socketPath }),
    socketStopMillisMax
  )
  yield* handOverAtEnd
  const { address } = Context.get(server, SocketServer.SocketServer)
  const bound =
    listen && "port" in address
      ? Endpoint.format({ host: listen.host, port: address.port })
      : undefined
  const served: Served = { bound, reachedAt: advertise ? Endpoint.format(advertise) : bound }
  return served
})

/** Requests that come while it stops go to the new leader. */
const handOverAtEnd = Effect.gen(function* () {
  const { report } = yield* Telemetry
  const context = yield* Effect.context<RaftEngine>()
  yield* Effect.addFinalizer((exit) => {
    // A halt has been reported already.
    const isTold = exit._tag === "Success" || Cause.hasInterruptsOnly(exit.cause)
    if (!isTold) return Effect.void
    report({ _tag: "Draining" })
    return Effect.provideContext(LeadershipHandOver.handOver, context)
  })
})

/** What a member does beside its requests. */
export const beside = Layer.merge(
  Layer.provide(
    Layer.merge(SpaceHandOver.layer, NewcomerInquiry.layer),
    MemberConnectionSocket.layer
  ),
  InvitedMembers.layer
)
