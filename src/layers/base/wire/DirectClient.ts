/**
 * The client's end of the direct path (`DirectMessage`) on one connection (SPEC §9).
 *
 * A frame or a range goes through RPC until a response has shown the node's protocol. Each is sent once, by
 * one path, and fails in the same ways on both.
 * Proof: `DirectClient.test.ts`, `test/layers/server/rpc/DirectServer.test.ts`, `ReleasedClients.test.ts`.
 */

import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import * as Headers from "effect/http/Headers"
import * as RpcClient from "effect/rpc/RpcClient"
import { RpcClientError } from "effect/rpc/RpcClientError"
import * as Stream from "effect/Stream"
import * as Socket from "effect/socket/Socket"
import * as Compatibility from "../../../domain/Compatibility.ts"
import { NotLeader } from "../../../domain/replication/engine/Errors.ts"
import * as DirectMessage from "../../../domain/server/api/DirectMessage.ts"
import { FrameCollector } from "../../../domain/server/api/FrameCollector.ts"
import type * as Operations from "../../../domain/server/api/Operations.ts"
import * as RangeFrame from "../../../domain/server/api/RangeFrame.ts"
import { frameBytesMax, type SealogApi } from "../../../domain/server/api/SealogApi.ts"
import * as OwnResults from "../calls/OwnResults.ts"
import * as TraceParent from "../calls/TraceParent.ts"
import * as DirectReader from "./DirectReader.ts"
import { DirectWatches } from "./DirectWatches.ts"

type Rpc = RpcClient.FromGroup<typeof SealogApi, RpcClientError>

type Served<T extends "KvRange" | "KvWriteAll" = "KvWriteAll"> = Effect.Effect<
  Operations.SuccessOf<T>,
  Operations.FailureOf<T> | RpcClientError
>

type Response = Effect.Effect<unknown, unknown>

/**
 * Queues bytes on the connection. Does nothing if the connection is closed, because its reader then fails.
 */
type Write = (bytes: Uint8Array) => void

/** The size of the largest frame, with its header. */
const largestBytes = frameBytesMax + 8

const closed = new Socket.SocketError({ reason: new Socket.SocketCloseError({ code: 1000 }) })

/** Every request of a member has headers. A direct message has none, so members use only RPC. */
const hasHeaders = (fiber: Fiber.Fiber<unknown, unknown>): boolean =>
  fiber.getRef(RpcClient.CurrentHeaders) !== Headers.empty

/** A direct message has no room for the caller's span either. */
const isBare = (fiber: Fiber.Fiber<unknown, unknown>): boolean =>
  !hasHeaders(fiber) && TraceParent.current() === undefined

/** The requests of one connection that wait for their responses. Mutable. */
export class DirectClient {
  /** The node's release, as its responses show it. A refusal does not show it. */
  release: "unknown" | "supported" | "tooOld" = "unknown"
  /** Whether only a part of a message has arrived. */
  isReceiving = false
  /** Set if the node has refused a probe. Until its release is known, no frame of writes is sent. */
  private refusal: NotLeader | undefined
  /** The node's protocol, or 0 until a response has shown it. */
  private protocol = 0
  private readonly write: Write
  private readonly pending = new Map<number, (response: Response) => void>()
  private readonly watches: DirectWatches
  private lastId = 0
  /** Set when the connection has ended. */
  private failure: Response | undefined

  constructor(write: Write) {
    this.write = write
    this.watches = new DirectWatches(write)
  }

  /** Returns a client that uses the direct path when it can, and `rpc` for all else. */
  over(rpc: Rpc): Rpc {
    const KvWriteAll = (payload: Operations.PayloadOf<"KvWriteAll">) =>
      this.release !== "supported" && this.refusal !== undefined
        ? Effect.fail(this.refusal)
        : this.route(
            () => rpc.KvWriteAll(payload),
            (id) => ({
              _tag: "Writes",
              id,
              writes: payload.writes,
              withExpiry: payload.withExpiry === true
            })
          )
    const KvGetAll = (payload: Operations.PayloadOf<"KvGetAll">) =>
      this.route(
        () => rpc.KvGetAll(payload),
        (id) => ({ _tag: "Gets", id, ...payload })
      )
    const KvRange = (query: Operations.PayloadOf<"KvRange">) =>
      Effect.withFiber(
        (fiber): Served<"KvRange"> =>
          this.protocol >= Compatibility.directRangesProtocol &&
          isBare(fiber) &&
          RangeFrame.canHold(query)
            ? (this.send({ _tag: "Range", id: this.nextId(), query }) as Served<"KvRange">)
            : rpc.KvRange(query)
      )
    const Watch = (payload: Operations.PayloadOf<"Watch">) =>
      Stream.unwrap(
        Effect.withFiber((fiber) =>
          Effect.succeed(
            hasHeaders(fiber)
              ? Stream.map(rpc.Watch(payload), (sets) => sets.map(OwnResults.ofChangeSet))
              : this.watches.watch((directId) => rpc.Watch({ ...payload, directId }))
          )
        )
      )
    return { ...rpc, KvWriteAll, KvGetAll, KvRange, Watch } as Rpc
  }

  /**
   * Sends a frame without calls. Succeeds with any response of the node, even a refusal. The frame uses RPC,
   * because a connection between members has no direct path.
   */
  probe(rpc: Rpc): Effect.Effect<void, RpcClientError> {
    return rpc.KvGetAll({ keys: [], stale: true }).pipe(
      Effect.map((response) => this.noteRelease(response)),
      Effect.catch((failure) => {
        if (failure instanceof RpcClientError) return Effect.fail(failure)
        this.refusal = new NotLeader({ leader: undefined, detail: failure.message })
        return Effect.void
      }),
      Effect.catchDefect((defect) => {
        // The first release has no frames.
        if (!String(defect).includes("Unknown request tag")) return Effect.die(defect)
        this.release = "tooOld"
        return Effect.void
      })
    )
  }

  /** Wraps the connection's reader. When the reader fails or closes, all pending requests fail. */
  readerOf(reader: Socket.Socket["reader"]): Socket.Socket["reader"] {
    return Effect.gen({ self: this }, function* () {
      const { pull, upgrade } = yield* reader
      const collector = new FrameCollector()
      const frames = Effect.flatMap(pull, (chunks) => {
        const complete = chunks.flatMap((chunk) => collector.addUnjoined(chunk as Uint8Array))
        this.isReceiving = collector.frameBytes > 0
        return collector.frameBytes > largestBytes
          ? DirectReader.malformed("the node sent a message that is too large")
          : Effect.succeed(complete)
      })
      let reason = closed
      yield* Effect.addFinalizer(() => Effect.sync(() => this.end(reason)))
      const noteReason = (error: Socket.SocketError) => {
        reason = error
        return error
      }
      return {
        upgrade,
        pull: Effect.mapError(DirectReader.pullOf(frames, this.receive), noteReason)
      }
    })
  }

  readonly receive: DirectReader.Receive = (message) => {
    if (message._tag === "Changes") return this.watches.receive(message)
    if (message._tag === "Acknowledgement") return false
    const response = responseOf(message)
    if (response === undefined) return false
    // A cancelled request is no longer pending, but its response may have been on its way.
    const resume = this.pending.get(message.id)
    this.pending.delete(message.id)
    resume?.(response)
    return true
  }

  private end({ reason }: Socket.SocketError): void {
    const failure = Effect.fail(new RpcClientError({ reason }))
    this.failure = failure
    const all = [...this.pending.values()]
    this.pending.clear()
    for (const resume of all) resume(failure)
  }

  private route(
    throughRpc: () => Served,
    requestOf: (id: number) => DirectMessage.Request
  ): Served {
    return Effect.withFiber((fiber) => {
      if (this.protocol > 0 && isBare(fiber)) return this.send(requestOf(this.nextId())) as Served
      return Effect.map(throughRpc(), (response) => {
        this.noteRelease(response)
        return response
      })
    })
  }

  private noteRelease(response: Compatibility.Evidence): void {
    this.release = Compatibility.isTooOld(response) ? "tooOld" : "supported"
    this.protocol = "protocol" in response ? (response.protocol ?? 0) : 0
  }

  private nextId(): number {
    do this.lastId = (this.lastId % DirectMessage.idMax) + 1
    while (this.pending.has(this.lastId))
    return this.lastId
  }

  private send(request: DirectMessage.Request): Response {
    const { id } = request
    const bytes = DirectMessage.encode(request)
    return Effect.callback<unknown, unknown>((resume) => {
      if (this.failure !== undefined) return resume(this.failure)
      this.pending.set(id, resume)
      this.write(bytes)
      return Effect.sync(() => {
        if (this.pending.delete(id)) this.write(DirectMessage.encode({ _tag: "Cancellation", id }))
      })
    })
  }
}

/** Returns the outcome that RPC would return, or `undefined` if the message is not a response. */
function responseOf(message: DirectMessage.DirectMessage): Response | undefined {
  switch (message._tag) {
    case "Answers":
      return Effect.succeed({ answers: message.answers })
    case "Page":
      return Effect.succeed(message.page)
    case "Refusal":
      return Effect.fail(message.failure)
    case "Defect":
      return Effect.die(message.cause)
    default:
      return undefined
  }
}
