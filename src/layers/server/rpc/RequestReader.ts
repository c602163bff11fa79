/**
 * Reads requests from clients, and bounds the memory that incomplete requests use (SPEC §9).
 *
 * A large request is read only after memory is reserved for the whole request. A client without access cannot
 * reserve memory. Clients therefore cannot fill the memory with unfinished requests, and a stalled client
 * cannot keep others waiting. Proof: `test/layers/server/rpc/RequestReader.test.ts`,
 * `test/layers/server/rpc/SlowLinks.test.ts`, `test/security/Strangers.test.ts`.
 */
import type { Socket as NetSocket } from "node:net"
import * as Effect from "effect/Effect"
import * as RpcSerialization from "effect/rpc/RpcSerialization"
import * as Schedule from "effect/Schedule"
import * as Socket from "effect/socket/Socket"
import * as Limits from "../../../domain/Limits.ts"
import type { Caller } from "../../../domain/membership/access/AccessPolicy.ts"
import { FrameCollector } from "../../../domain/server/api/FrameCollector.ts"
import { frameBytesMax } from "../../../domain/server/api/SealogApi.ts"
import { ByteBudget, ConnectionBudget } from "../../../domain/server/shares/ByteBudget.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import { LinkPace } from "../../base/socket/LinkPace.ts"
import { ClientQuotas } from "./ClientQuotas.ts"
import * as UnknownClients from "./UnknownClients.ts"

/** The size of the largest frame, with its header. */
const largestBytes = frameBytesMax + 8
const nodeBytesMax = 16 * largestBytes

/**
 * A client's pings wait behind its incomplete request, so the client would take this node for dead. While
 * the request's bytes keep arriving, the reader inserts a ping this often, which the server answers.
 */
const pingMillis = 500

const encodePing: Effect.Effect<Uint8Array> = RpcSerialization.RpcSerialization.useSync(
  ({ makeUnsafe }) => makeUnsafe().encode({ _tag: "Ping" }) as Uint8Array
).pipe(Effect.provide(RpcSerialization.layerSchemaBinary()))

/**
 * This failure closes the connection when a client without a known grant sends a large request. An unread
 * request cannot be answered. A client sends its write again in the same session, to the next node.
 */
const hangUp = Effect.fail(
  new Socket.SocketError({
    reason: new Socket.SocketReadError({
      cause: new Error("this node knows no grant of the client")
    })
  })
)

/** A large request that is still arriving. */
interface Arriving {
  readonly socket: NetSocket
  readonly pace: LinkPace
  readonly bytes: number
}

export const make = Effect.gen(function* () {
  const gate = yield* UnknownClients.make
  const { holderOf } = yield* ClientQuotas
  /**
   * How far a large request may fall behind the slowest link. Its connection is then closed, but only if
   * other connections are waiting for memory.
   */
  const { clientStallMillis } = yield* NodeConfig
  const nowMillis = yield* RunningClock.now
  // A connection has one reservation at a time, so its requests keep their order.
  const budget = new ByteBudget(
    { connection: largestBytes, node: nodeBytesMax },
    { allowsOvertaking: true }
  )
  const arriving = new Set<Arriving>()
  const ping = Buffer.from(yield* encodePing)

  const closeOverdue = Effect.sync(() => {
    for (const { pace, socket } of arriving) {
      if (pace.isLate(nowMillis())) socket.destroy()
    }
  })
  const whileWaiting = Effect.repeat(closeOverdue, Schedule.spaced(clientStallMillis / 4))

  /** Wraps the reader of one connection, so that it delivers only complete requests. */
  return (
    { reader }: Pick<Socket.Socket, "reader">,
    { caller, socket }: { readonly caller: Caller; readonly socket: NetSocket }
  ): Socket.Socket["reader"] =>
    Effect.gen(function* () {
      const { pull, upgrade } = yield* reader
      const connection = new ConnectionBudget(caller._tag === "Client" ? caller.pin : undefined)
      const collector = new FrameCollector()
      let current: Arriving | undefined
      let isTooLarge = false
      let pingAt: number | undefined

      const release = () => {
        if (current === undefined) return
        arriving.delete(current)
        budget.giveBack(connection, current.bytes)
        current = undefined
      }
      yield* Effect.addFinalizer(() => Effect.sync(release))

      const hasAccess = () => holderOf(caller) !== "strangers"
      const isPingDue = () => {
        pingAt ??= nowMillis() + pingMillis
        if (nowMillis() < pingAt) return false
        pingAt = nowMillis() + pingMillis
        return hasAccess()
      }
      const roomFor = (bytes: number) => {
        const reserve = Effect.callback<void>((resume) => {
          const granted = () => {
            current = { socket, pace: new LinkPace(clientStallMillis, nowMillis()), bytes }
            arriving.add(current)
            resume(Effect.void)
          }
          const reservation = { bytes, granted }
          if (budget.take(connection, reservation)) return granted()
          return Effect.sync(() => budget.withdraw(connection, reservation))
        })
        const room = Effect.raceFirst(reserve, Effect.andThen(whileWaiting, Effect.never))
        return gate(
          caller,
          () => (hasAccess() ? room : hangUp),
          () => hangUp
        )
      }
      const receive: typeof pull = Effect.flatMap(pull, (chunks) => {
        const complete: Array<Uint8Array> = []
        for (const chunk of chunks) {
          const frames = collector.add(typeof chunk === "string" ? Buffer.from(chunk) : chunk)
          if (frames.length > 0) complete.push(frames)
          current?.pace.add(chunk.length, nowMillis())
        }
        if (complete.length > 0) {
          release()
          pingAt = undefined
        } else if (isPingDue()) complete.push(ping)
        const [first, ...others] = complete
        return first === undefined ? requests : Effect.succeed([first, ...others])
      })
      const requests: typeof pull = Effect.suspend(() => {
        const bytes = collector.frameBytes
        if (isTooLarge) return pull
        if (bytes <= Limits.smallRequestBytesMax || current !== undefined) return receive
        if (bytes <= largestBytes) return Effect.andThen(roomFor(bytes), receive)
        // The request is too large. Pass its bytes on to the parser, which rejects it.
        isTooLarge = true
        return Effect.succeed([collector.takeRest()])
      })
      return { pull: requests, upgrade }
    })
})
