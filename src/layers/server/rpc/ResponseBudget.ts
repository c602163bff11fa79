/**
 * Reserves memory for responses to clients. A request reserves the memory before it builds its response. The
 * memory is released when the response has been sent or the connection has closed (SPEC §9).
 *
 * Every response in memory is charged to a budget, and every reservation is eventually released.
 * Proof: `test/layers/server/rpc/ResponseBudget.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { ByteBudget, ConnectionBudget } from "../../../domain/server/shares/ByteBudget.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import type { Room } from "../../../services/store/KvStore.ts"
import { RequestRoom } from "../../base/runtime/RequestRoom.ts"

/** The reservations of one request. */
export interface RequestRooms {
  /** The reservation for the result of a read. The read starts only after the memory is reserved. */
  readonly read: Room
  /** The reservation for the result of a write. It covers the largest result that the write can have. */
  readonly written: Pick<RequestRoom, "refuseAll" | "takeNow" | "takeOrElse">
  /** The reservation for the likely result of a write that begins without `written`. Nothing waits for it. */
  readonly estimated: Pick<RequestRoom, "takeNow">
  /**
   * The reservation for the next response of a stream, from the budget of `read`. `StreamWindow` releases
   * it once the response is sent.
   */
  readonly streamed: Room
  /**
   * Reserves bytes from the budget of `read` without waiting, for a response that several requests share.
   * Returns the function that releases the bytes, or `undefined` if the budget has no room.
   */
  readonly reserveNow: (bytes: number) => (() => void) | undefined
}

const unlimited: Room = { take: () => Effect.void, settle: () => {} }
/**
 * The default for a request: every reservation succeeds at once. `answering` replaces this default with
 * reservations that count against the node's memory budget.
 */
export const endlessRooms: RequestRooms = {
  read: unlimited,
  written: { refuseAll: () => {}, takeNow: () => true, takeOrElse: () => Effect.void },
  estimated: { takeNow: () => true },
  streamed: unlimited,
  reserveNow: () => () => {}
}

/** The reservations of the request that the current fiber serves. */
export const ResponseBudget = Context.Reference<RequestRooms>("sealog/AnswerRoom", {
  defaultValue: () => endlessRooms
})

/** Runs a request and sends its response, and then releases all memory that the request reserved. */
type Answering = <A, E, R>(request: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>

/** The `Answering` function of the current connection. It reserves memory from that connection's budget. */
const ConnectionRoom = Context.Reference<Answering>("sealog/ConnectionRoom", {
  defaultValue: () => (request) => request
})

export const answering: Answering = (request) =>
  Effect.flatMap(ConnectionRoom, (inRoom) => inRoom(request))

/** The budgets that all connections of a node share. */
export class NodeBudgets extends Context.Service<
  NodeBudgets,
  { readonly reads: ByteBudget; readonly writes: ByteBudget; readonly estimated: ByteBudget }
>()("sealog/NodeBudgets") {}

export const layer: Layer.Layer<NodeBudgets, never, NodeConfig> = Layer.effect(
  NodeBudgets,
  Effect.map(NodeConfig, ({ answerBytesMax, writtenAnswerBytesMax }) => ({
    reads: new ByteBudget(answerBytesMax, { allowsOvertaking: true }),
    writes: new ByteBudget(writtenAnswerBytesMax),
    estimated: new ByteBudget(answerBytesMax)
  }))
)

/** Returns a wrapper that gives each connection a share of the node's budgets. */
export const make = Effect.gen(function* () {
  const { answerBytesMax } = yield* NodeConfig
  const { depths } = yield* Telemetry
  const { reads, estimated, writes } = yield* NodeBudgets
  depths.answerBytes = () => reads.bytesTaken + writes.bytesTaken + estimated.bytesTaken
  return <A, E, R>(connectionHandler: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Effect.flatMap(RequestCaller, (caller) => {
      const client = caller._tag === "Client" ? caller.pin : undefined
      const connectionReads = new ConnectionBudget(client)
      const connectionWrites = new ConnectionBudget(client)
      const connectionEstimated = new ConnectionBudget(client)
      const reserveNow = (bytes: number) => {
        if (bytes > answerBytesMax.connection) return undefined
        let isGranted = false
        const granted = () => {
          isGranted = true
        }
        const reservation = { bytes, holder: {}, granted }
        if (reads.take(connectionReads, reservation) || isGranted) {
          return () => reads.giveBack(connectionReads, bytes, reservation.holder)
        }
        reads.withdraw(connectionReads, reservation)
        return undefined
      }
      const inRoom: Answering = (request) =>
        Effect.suspend(() => {
          const rooms = {
            read: new RequestRoom(reads, connectionReads),
            written: new RequestRoom(writes, connectionWrites),
            estimated: new RequestRoom(estimated, connectionEstimated),
            // Thousands of watches can wait for room. Resuming them all in one turn would block the thread.
            streamed: new RequestRoom(reads, connectionReads, Effect.yieldNow),
            reserveNow
          }
          const release = Effect.sync(() => {
            rooms.read.settle(0)
            rooms.written.settle(0)
            rooms.estimated.settle(0)
            rooms.streamed.settle(0)
          })
          return Effect.ensuring(Effect.provideService(request, ResponseBudget, rooms), release)
        })
      return Effect.provideService(connectionHandler, ConnectionRoom, inRoom)
    })
})
