/**
 * Lets small answers of a stream follow each other before the client has confirmed them.
 *
 * A server waits for the confirmation of each answer, so what is told as it happens would be late by the way
 * there and back. What must never happen: a client that takes nothing and costs more than {@link aheadMax}
 * small answers and one other. Proof: `test/layers/rpc/AnswersAhead.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import type * as RpcMessage from "effect/rpc/RpcMessage"
import * as RpcServer from "effect/rpc/RpcServer"

/** Answers of one stream that may be under way when the next one is sent. */
export const aheadMax = 8
/** As it is sent. */
export const smallBytesMax = 8 * 1024

type Message = RpcMessage.FromClientEncoded

/** What is under way in one stream. */
interface UnderWay {
  count: number
  /** How many may be left of them before the next one, if the server waits to send it. */
  leftMax: number | undefined
}

/** Mutable: the streams of all clients. */
class Ahead {
  private readonly streams = new Map<number, Map<string | number, UnderWay>>()
  private lastLeft: number | undefined

  /** An answer goes out. May the next one go too? */
  sent(clientId: number, { requestId, values }: RpcMessage.ResponseChunkEncoded): boolean {
    const streams = this.streams.get(clientId) ?? new Map<string | number, UnderWay>()
    this.streams.set(clientId, streams)
    const underWay = streams.get(requestId) ?? { count: 0, leftMax: undefined }
    streams.set(requestId, underWay)
    underWay.count += 1
    const isSmall = values instanceof Uint8Array && values.length <= smallBytesMax
    const leftMax = isSmall ? aheadMax - 1 : 0
    if (underWay.count <= leftMax) return true
    underWay.leftMax = leftMax
    return false
  }

  /** The client has one of them. Does the server wait for that? */
  confirmed(clientId: number, requestId: string | number): boolean {
    const underWay = this.streams.get(clientId)?.get(requestId)
    if (underWay === undefined) return true
    underWay.count = Math.max(0, underWay.count - 1)
    if (underWay.leftMax === undefined || underWay.count > underWay.leftMax) return false
    underWay.leftMax = undefined
    return true
  }

  ended(clientId: number, requestId: string | number): void {
    this.streams.get(clientId)?.delete(requestId)
  }

  /** What was on its way to a client may be sent when that has left: so it is forgotten twice. */
  left(clientId: number): void {
    if (this.lastLeft !== undefined) this.streams.delete(this.lastLeft)
    this.streams.delete(clientId)
    this.lastLeft = clientId
  }
}

/** Stands in front of the protocol that it requires. */
export const layer: Layer.Layer<RpcServer.Protocol, never, RpcServer.Protocol> = Layer.effect(
  RpcServer.Protocol,
  Effect.gen(function* () {
    const protocol = yield* RpcServer.Protocol
    const ahead = new Ahead()
    const disconnects = yield* Queue.make<number>()
    const leaving = Effect.flatMap(Queue.take(protocol.disconnects), (clientId) => {
      ahead.left(clientId)
      return Queue.offer(disconnects, clientId)
    })
    yield* Effect.forkScoped(Effect.forever(leaving))

    let receive = (_clientId: number, _message: Message): Effect.Effect<void> => Effect.void
    const send: typeof protocol.send = (clientId, answer, transferables) => {
      if (answer._tag === "Exit") ahead.ended(clientId, answer.requestId)
      const sent = protocol.send(clientId, answer, transferables)
      if (answer._tag !== "Chunk" || !ahead.sent(clientId, answer)) return sent
      const { requestId } = answer
      return Effect.andThen(
        sent,
        Effect.suspend(() => receive(clientId, { _tag: "Ack", requestId }))
      )
    }
    return {
      ...protocol,
      disconnects,
      send,
      run: (received) => {
        receive = received
        return protocol.run((clientId, message) =>
          message._tag === "Ack" && !ahead.confirmed(clientId, message.requestId)
            ? Effect.void
            : received(clientId, message)
        )
      }
    }
  })
)
