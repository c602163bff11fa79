/**
 * Lets a stream send several small responses before the client has acknowledged them.
 *
 * By default, the RPC server waits for the acknowledgement of each response, which delays live changes by a
 * round trip. With this module, a stream whose client reads nothing buffers at most {@link aheadMax} small
 * responses, plus one response of any size. Every piece of a backup counts as small: a node saves only one
 * backup at a time, whereas it can have thousands of watches.
 * Proof: `test/layers/server/rpc/StreamWindow.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import type * as RpcMessage from "effect/rpc/RpcMessage"
import * as RpcServer from "effect/rpc/RpcServer"
import * as Periodic from "../../base/runtime/Periodic.ts"
import { ResponseBudget } from "./ResponseBudget.ts"

/** The maximum number of unacknowledged small responses in one stream. */
export const aheadMax = 8
/** The size limit of a small response, in encoded bytes. */
export const smallBytesMax = 8 * 1024

type Message = RpcMessage.FromClientEncoded

/** The unacknowledged responses of one stream. */
interface InFlight {
  count: number
  /** Set while the stream is paused. The stream resumes when `count` has dropped to this value. */
  resumeAt: number | undefined
  isBackup: boolean
}

/** Counts the unacknowledged responses of every client's streams. Mutable. */
class Ahead {
  private readonly streams = new Map<number, Map<string | number, InFlight>>()
  private lastDisconnected: number | undefined

  recordBackup(clientId: number, requestId: string | number): void {
    this.inFlightOf(clientId, requestId).isBackup = true
  }

  /**
   * Records a sent response. Returns true if the next response may be sent without waiting for the client.
   */
  recordResponse(
    clientId: number,
    { requestId, values }: RpcMessage.ResponseChunkEncoded
  ): boolean {
    const inFlight = this.inFlightOf(clientId, requestId)
    inFlight.count += 1
    const isSmall = values instanceof Uint8Array && values.length <= smallBytesMax
    const resumeAt = isSmall || inFlight.isBackup ? aheadMax - 1 : 0
    if (inFlight.count <= resumeAt) return true
    inFlight.resumeAt = resumeAt
    return false
  }

  /**
   * Records an acknowledgement. Returns true if it must be passed on to the RPC server, to resume the stream.
   */
  recordAck(clientId: number, requestId: string | number): boolean {
    const inFlight = this.streams.get(clientId)?.get(requestId)
    if (inFlight === undefined) return true
    inFlight.count = Math.max(0, inFlight.count - 1)
    if (inFlight.resumeAt === undefined || inFlight.count > inFlight.resumeAt) return false
    inFlight.resumeAt = undefined
    return true
  }

  recordEnd(clientId: number, requestId: string | number): void {
    this.streams.get(clientId)?.delete(requestId)
  }

  /**
   * Deletes a disconnected client from `streams`. A late response can add that client to `streams` again,
   * which would leak memory. To prevent the leak, the next call of this method deletes the client once more.
   */
  recordDisconnect(clientId: number): void {
    if (this.lastDisconnected !== undefined) this.streams.delete(this.lastDisconnected)
    this.streams.delete(clientId)
    this.lastDisconnected = clientId
  }

  private inFlightOf(clientId: number, requestId: string | number): InFlight {
    const streams = this.streams.get(clientId) ?? new Map<string | number, InFlight>()
    this.streams.set(clientId, streams)
    const inFlight = streams.get(requestId) ?? { count: 0, resumeAt: undefined, isBackup: false }
    streams.set(requestId, inFlight)
    return inFlight
  }
}

/**
 * Releases the room of a response that has been sent. This does not wait for the acknowledgement: a client
 * may read a key before it acknowledges a change, and that read needs room too.
 */
const releaseRoom: Effect.Effect<void> = Effect.map(ResponseBudget, ({ streamed }) =>
  streamed.settle(0)
)

/** Wraps `RpcServer.Protocol`, so that streams can send small responses without waiting for the client. */
export const layer: Layer.Layer<RpcServer.Protocol, never, RpcServer.Protocol> = Layer.effect(
  RpcServer.Protocol,
  Effect.gen(function* () {
    const protocol = yield* RpcServer.Protocol
    const ahead = new Ahead()
    const disconnects = yield* Queue.make<number>()
    const relayDisconnect = Effect.flatMap(Queue.take(protocol.disconnects), (clientId) => {
      ahead.recordDisconnect(clientId)
      return Queue.offer(disconnects, clientId)
    })
    yield* Periodic.forever("client disconnects", relayDisconnect)

    let receive = (_clientId: number, _message: Message): Effect.Effect<void> => Effect.void
    const send: typeof protocol.send = (clientId, response, transferables) => {
      if (response._tag === "Exit") ahead.recordEnd(clientId, response.requestId)
      const sending = protocol.send(clientId, response, transferables)
      if (response._tag !== "Chunk") return sending
      const sendAndRelease = Effect.andThen(sending, releaseRoom)
      if (!ahead.recordResponse(clientId, response)) return sendAndRelease
      const { requestId } = response
      return Effect.andThen(
        sendAndRelease,
        Effect.suspend(() => receive(clientId, { _tag: "Ack", requestId }))
      )
    }
    return {
      ...protocol,
      disconnects,
      send,
      run: (handler) => {
        receive = handler
        return protocol.run((clientId, message) => {
          if (message._tag === "Request" && message.tag === "SnapshotSave")
            ahead.recordBackup(clientId, message.id)
          return message._tag === "Ack" && !ahead.recordAck(clientId, message.requestId)
            ? Effect.void
            : handler(clientId, message)
        })
      }
    }
  })
)
