/**
 * The handlers of all operations of `SealogApi`, and a client that calls them without a socket.
 *
 * Proof: `test/contracts/MemberConnection.ts`, `test/layers/node/NodeProcedures.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as RpcTest from "effect/rpc/RpcTest"
import type * as Scope from "effect/Scope"
import type { FailureOf, PayloadOf, SuccessOf } from "../../../domain/server/api/Operations.ts"
import * as RangeFrame from "../../../domain/server/api/RangeFrame.ts"
import { SealogApi } from "../../../domain/server/api/SealogApi.ts"
import * as ServiceSpans from "../../base/calls/ServiceSpans.ts"
import type * as Connection from "../../base/wire/Connection.ts"
import * as AdminHandlers from "./AdminHandlers.ts"
import * as Authorization from "./Authorization.ts"
import * as CleanupHandlers from "./CleanupHandlers.ts"
import * as ClientQuotas from "./ClientQuotas.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as DirectServer from "./DirectServer.ts"
import * as Drain from "./Drain.ts"
import * as KvHandlers from "./KvHandlers.ts"
import * as LeaseHandlers from "./LeaseHandlers.ts"
import * as MemberHandlers from "./MemberHandlers.ts"
import * as ReplicaHandlers from "./ReplicaHandlers.ts"
import * as SnapshotHandlers from "./SnapshotHandlers.ts"
import * as WatchHandlers from "./WatchHandlers.ts"

/** The services of a node that the handlers call. */
export type Services = Exclude<
  Layer.Services<typeof layer | typeof Authorization.layer>,
  ClientQuotas.ClientQuotas | Drain.RpcDrain
>

export const layer = Layer.mergeAll(
  KvHandlers.layer,
  AdminHandlers.layer,
  MemberHandlers.layer,
  SnapshotHandlers.layer,
  CleanupHandlers.layer,
  ReplicaHandlers.layer,
  WatchHandlers.layer,
  LeaseHandlers.layer
)

/** Builds the handlers and their middleware for callers in this process, until the scope closes. */
export const buildInProcess = (kind: "client" | "member") =>
  Layer.merge(layer, Authorization.layer).pipe(
    // The handlers look up these services once, at construction, and not on each call.
    Layer.provideMerge(
      Layer.mergeAll(Drain.layer, ClientQuotas.layer, Layer.succeed(ConnectionKind, kind))
    ),
    Layer.provideMerge(ServiceSpans.serverTracer),
    Layer.fresh,
    Layer.build
  )

/** Returns a client that calls these handlers. */
export const clientOver = (
  handlers: Effect.Success<ReturnType<typeof buildInProcess>>
): Effect.Effect<Connection.Rpc, never, Scope.Scope> =>
  Effect.gen(function* () {
    const client = RpcTest.makeClient(SealogApi, { disableFatalDefects: true })
    // The cast is safe: `Rpc` only adds `RpcClientError`, which an in-memory call never produces.
    return (yield* Effect.provideContext(client, handlers)) as unknown as Connection.Rpc
  })

/** Returns a client that calls the handlers directly, until the scope closes. Each call is authorized. */
export const clientInProcess = (
  kind: "client" | "member"
): Effect.Effect<Connection.Rpc, never, Scope.Scope | Services> =>
  Effect.flatMap(buildInProcess(kind), clientOver)

type Direct = "KvGetAll" | "KvRange" | "KvWriteAll"

/** Like {@link clientInProcess}, but frames and ranges skip RPC, as they do on a client's connection. */
export const clientOfProgram: Effect.Effect<Connection.Rpc, never, Scope.Scope | Services> =
  Effect.gen(function* () {
    const handlers = yield* buildInProcess("client")
    const respond = yield* Effect.provideContext(DirectServer.makeRespond, handlers)
    const start = DirectServer.runForkWith(Context.merge(yield* Effect.context<never>(), handlers))
    const direct =
      <T extends Direct>(tag: T) =>
      (payload: PayloadOf<T>) =>
        Effect.callback<SuccessOf<Direct>, FailureOf<Direct>>((resume) => {
          const fiber = start(respond(tag, 0, payload))
          fiber.addObserver(resume)
          return Fiber.interrupt(fiber)
        })
    const rpc = yield* clientOver(handlers)
    const frames = { KvGetAll: direct("KvGetAll"), KvWriteAll: direct("KvWriteAll") }
    const KvRange = (query: PayloadOf<"KvRange">) =>
      RangeFrame.canHold(query) ? direct("KvRange")(query) : rpc.KvRange(query)
    return { ...rpc, ...frames, KvRange } as Connection.Rpc
  })
