/**
 * The node's end of the direct path (`DirectMessage`), which serves puts, gets and ranges (SPEC §9).
 *
 * This module replaces only the transport. A frame passes the same middleware and the same handler as through
 * RPC, so the same rights, shares, budgets and forwarding apply. Each frame runs in a fiber of its own. A
 * defect therefore fails only that frame, and the end of the connection withdraws the frame's writes. Only
 * a frame with one get tries `ShortGets` first.
 * Proof: `test/layers/server/rpc/DirectServer.test.ts`, `test/security/WaysIn.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Headers from "effect/http/Headers"
import * as Option from "effect/Option"
import * as Rpc from "effect/rpc/Rpc"
import { RequestId } from "effect/rpc/RpcMessage"
import * as Socket from "effect/socket/Socket"
import * as Tracer from "effect/Tracer"
import { AuthMiddleware } from "../../../domain/server/api/AccessApi.ts"
import * as DirectMessage from "../../../domain/server/api/DirectMessage.ts"
import type { CallFailure } from "../../../domain/server/api/KvFrame.ts"
import type { FailureOf, PayloadOf, SuccessOf } from "../../../domain/server/api/Operations.ts"
import { SealogApi } from "../../../domain/server/api/SealogApi.ts"
import * as ClientChoice from "../../../services/server/ClientChoice.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import { SocketWriter } from "../../base/socket/Writer.ts"
import * as DirectReader from "../../base/wire/DirectReader.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import { DirectWatchers, type Write } from "./DirectWatchers.ts"
import { RpcDrain } from "./Drain.ts"
import * as KvFrames from "./KvFrames.ts"
import * as ResponseBudget from "./ResponseBudget.ts"
import * as ShortGets from "./ShortGets.ts"

type Tag = keyof KvFrames.Handlers
type Served = Effect.Effect<SuccessOf<Tag>, FailureOf<Tag>>

/** The direct path of one connection. */
export interface Connection {
  readonly watchers: DirectWatchers
  /** Returns a receiver that serves requests with these services, which identify the caller. */
  readonly receiverWith: (context: Context.Context<never>) => DirectReader.Receive
  /** Interrupts the requests in progress. */
  readonly close: Effect.Effect<void>
}

/** The direct path of the connection that the current fiber serves, or `undefined` if it has none. */
export const Current: Context.Reference<Connection | undefined> = Context.Reference<
  Connection | undefined
>("sealog/DirectServer", { defaultValue: () => undefined })

/**
 * Returns a function that passes a frame through the middleware to its handler. Run each frame in a fiber of
 * its own, because the frame counts against the caller's share until that fiber ends.
 */
export const makeRespond = Effect.gen(function* () {
  const handlers = yield* KvFrames.make
  const judge = yield* AuthMiddleware
  const client = new Rpc.ServerClient(0)
  return <T extends Tag>(tag: T, id: number, payload: PayloadOf<T>): Served => {
    const request = {
      rpc: SealogApi.requests.get(tag) as unknown as Rpc.AnyWithProps,
      client,
      requestId: RequestId(id),
      remoteParentSpan: undefined,
      headers: Headers.empty,
      payload
    }
    return Effect.suspend(
      () => judge(handlers[tag](payload, request) as never, request) as unknown as Served
    )
  }
})

/** Effect copies a context after eight additions. Without this one copy, every frame would cause one. */
export const runForkWith = (context: Context.Context<never>) =>
  Effect.runForkWith(Context.makeUnsafe<never>(new Map(context.mapUnsafe)))

/** Returns a function that opens the direct path of one connection. */
export const make = Effect.gen(function* () {
  const respond = yield* makeRespond
  const drain = yield* RpcDrain
  const isTraced = (yield* Tracer.Tracer) !== Tracer.nativeTracer
  const openShortWay = isTraced ? undefined : yield* ShortGets.make

  const serve = <T extends Tag>(tag: T, id: number, payload: PayloadOf<T>, write: Write) => {
    // While a slow reader holds up the write, only the encoded response stays in memory.
    const exchange = Effect.flatMap(Effect.exit(respond(tag, id, payload)), (exit) =>
      Effect.andThen(write(encodeResponse(id, exit)), Exit.asVoid(exit))
    )
    // As in RPC, a shutdown waits for the request, and its memory stays reserved, until the response is sent.
    const tracked = drain.count(ResponseBudget.answering(exchange))
    return isTraced ? withSpan(tracked, tag) : tracked
  }

  return (write: Write, tryWrite: ShortGets.Connection["tryWrite"]): Connection => {
    const fibers = new Map<number, Fiber.Fiber<unknown, unknown>>()
    /** A queued response is sent even after a cancellation, so its request must keep its memory. */
    const queuedIds = new Set<number>()
    const watchers = new DirectWatchers(write)
    let shortGets: ShortGets.ShortGets | undefined
    return {
      watchers,
      close: Effect.suspend(() => {
        shortGets?.cancelAll()
        return Fiber.interruptAll([...fibers.values()])
      }),
      receiverWith: (context) => {
        const runFork = runForkWith(context)
        const start = <T extends Tag>(tag: T, id: number, payload: PayloadOf<T>) => {
          const queue: Write = (bytes) => {
            queuedIds.add(id)
            return write(bytes)
          }
          const fiber = runFork(serve(tag, id, payload, queue))
          fibers.set(id, fiber)
          fiber.addObserver(() => {
            fibers.delete(id)
            queuedIds.delete(id)
          })
        }
        const restart = (frame: ShortGets.Frame): void => start("KvGetAll", frame.id, frame)
        const identity = Context.get(context, RequestCaller)
        shortGets = openShortWay?.({ identity, restart, tryWrite })
        return (message) => {
          switch (message._tag) {
            case "Writes":
            case "Gets":
            case "Range":
              if (fibers.has(message.id) || shortGets?.has(message.id)) return false
              if (message._tag === "Writes") start("KvWriteAll", message.id, message)
              else if (message._tag === "Range") start("KvRange", message.id, message.query)
              else if (!shortGets?.take(message)) start("KvGetAll", message.id, message)
              return true
            case "Cancellation":
              shortGets?.cancel(message.id)
              if (!queuedIds.has(message.id)) fibers.get(message.id)?.interruptUnsafe()
              return true
            case "Acknowledgement":
              watchers.acknowledge(message.ids)
              return true
            default:
              return false
          }
        }
      }
    }
  }
})

/** Adds the span that the RPC server would add. */
const withSpan = <A, E>(exchange: Effect.Effect<A, E>, tag: Tag): Effect.Effect<A, E> =>
  Effect.withSpan(exchange, tag, {
    captureStackTrace: false,
    kind: "server",
    attributes: { "rpc.system.name": "effect_rpc", "rpc.method": tag }
  })

/**
 * Encodes the outcome of a frame. Answers that cannot be encoded become a defect, so the client never hangs.
 */
function encodeResponse(id: number, exit: Exit.Exit<SuccessOf<Tag>, FailureOf<Tag>>): Uint8Array {
  const encodeDefect = (defect: unknown) => {
    const cause = defect instanceof Error ? defect.message : String(defect)
    return DirectMessage.encode({ _tag: "Defect", id, cause })
  }
  try {
    if (Exit.isSuccess(exit)) {
      const { value } = exit
      return DirectMessage.encode(
        "answers" in value ? { _tag: "Answers", id, ...value } : { _tag: "Page", id, page: value }
      )
    }
    if (Cause.hasInterruptsOnly(exit.cause)) return encodeDefect("the node has stopped the request")
    const failure = Option.getOrUndefined(Cause.findErrorOption(exit.cause))
    return failure === undefined
      ? encodeDefect(Cause.squash(exit.cause))
      : // The decoder of a range has checked its limits, so their errors cannot occur.
        DirectMessage.encode({ _tag: "Refusal", id, failure: failure as CallFailure })
  } catch (defect) {
    return encodeDefect(defect)
  }
}

/** No limit counts a refusal or a status. So the node stops reading while more responses than this wait. */
const unsentCountMax = 1_024

/** Waits for the queued responses if there are too many. The next read reports a closed connection. */
const awaitBacklog = (writer: Socket.Writer): Effect.Effect<void> =>
  Effect.suspend(() =>
    writer instanceof SocketWriter && writer.waitingCount > unsentCountMax
      ? Effect.ignore(writer.write(new Uint8Array()))
      : Effect.void
  )

/**
 * Returns a function that adds the direct path to a socket, and runs `serveRpc` with the remaining messages.
 * The socket must deliver whole frames (`RequestReader`).
 */
export const makeOnSocket = Effect.map(make, (open) =>
  Effect.fnUntraced(function* <A, E, R>(
    socket: Socket.Socket,
    serveRpc: (socket: Socket.Socket) => Effect.Effect<A, E, R>
  ) {
    // A member names the original caller in a header, and a direct message has no headers.
    if ((yield* ConnectionKind) === "member") return yield* serveRpc(socket)
    const writer = yield* socket.writer
    const choice = { hasOthers: false }
    const connection = open(writer.write, (bytes) => {
      if (!(writer instanceof SocketWriter && writer.isFree)) return false
      writer.post(bytes)
      return true
    })
    const reader = Effect.gen(function* () {
      const { pull, upgrade } = yield* socket.reader
      yield* Effect.addFinalizer(() => connection.close)
      const receive = connection.receiverWith(
        Context.add(yield* Effect.context<never>(), ClientChoice.Current, choice)
      )
      return {
        pull: DirectReader.pullOf(Effect.andThen(awaitBacklog(writer), pull), receive),
        upgrade
      }
    })
    const serving = serveRpc(Socket.make({ reader, writer: socket.writer }))
    return yield* serving.pipe(
      Effect.provideService(Current, connection),
      Effect.provideService(ClientChoice.Current, choice)
    )
  }, Effect.scoped)
)
