/**
 * Takes the direct messages out of a connection's bytes, and leaves the RPC messages to the RPC parser.
 * Client and node both read through this module.
 *
 * A malformed or unexpected direct message ends the connection. Proof:
 * `test/layers/server/rpc/DirectServer.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Socket from "effect/socket/Socket"
import * as DirectMessage from "../../../domain/server/api/DirectMessage.ts"
import type { Frames } from "../../../domain/server/api/FrameCollector.ts"

/** Handles one direct message. Returns false if the message breaks the protocol. */
export type Receive = (message: DirectMessage.DirectMessage) => boolean

/** The failure that ends a connection whose other end breaks the protocol. */
export const malformed = (cause: string): Effect.Effect<never, Socket.SocketError> =>
  Effect.fail(
    new Socket.SocketError({ reason: new Socket.SocketReadError({ cause: new Error(cause) }) })
  )

/**
 * Wraps `pull`, which must return only whole frames. The result returns only RPC messages. A direct message
 * is received only after the RPC messages before it have been pulled, so requests start in order of arrival.
 */
export function pullOf(
  pull: Effect.Effect<ReadonlyArray<Frames | string>, Socket.SocketError>,
  receive: Receive
): Socket.Reader["pull"] {
  const splitter = new DirectMessage.Splitter()
  /** The parts that are not handled yet, last first. */
  let parts: Array<DirectMessage.Part> = []
  const next = (): Socket.Reader["pull"] => {
    const part = parts.pop()
    if (part === undefined) return refill
    if (!part.isDirect) return Effect.succeed([part.bytes])
    const message = DirectMessage.decode(part.bytes, part.rest)
    if (Result.isFailure(message)) return malformed(message.failure.message)
    if (!receive(message.success)) return malformed("a direct message was not expected")
    // Return to the runtime between messages, so that a flood of messages cannot block the thread.
    return pullRpc
  }
  const pullRpc = Effect.suspend(next)
  const refill = Effect.flatMap(pull, (batches) => {
    // No socket of Sealog has an encoding, so none returns text.
    parts = batches.flatMap((frames) => splitter.split(frames as Frames)).reverse()
    return next()
  })
  return pullRpc
}
