/**
 * Room for the answers to the requests of clients: taken before an answer is made, given back when it has
 * left or its connection is closed (SPEC §9).
 *
 * What must never happen: answers in memory that no budget counts, or room that is taken for ever. Proof:
 * `test/layers/rpc/AnswerRoom.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { ByteBudget, ConnectionBudget } from "../../domain/shares/ByteBudget.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { Room } from "../../services/requests/KvStore.ts"
import { RequestCaller } from "../../services/rpc/RequestCaller.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"

/** Mutable: what one request has taken of a budget. */
class RequestRoom implements Room {
  private readonly budget: ByteBudget
  private readonly connection: ConnectionBudget
  private bytes = 0

  constructor(budget: ByteBudget, connection: ConnectionBudget) {
    this.budget = budget
    this.connection = connection
  }

  take(bytes: number): Effect.Effect<void> {
    return Effect.callback((resume) => {
      const granted = () => {
        this.bytes += bytes
        resume(Effect.void)
      }
      const waiting = { bytes, granted }
      if (this.budget.take(this.connection, waiting)) return granted()
      return Effect.sync(() => this.budget.withdraw(this.connection, waiting))
    })
  }

  settle(bytes: number): void {
    const rest = Math.max(0, this.bytes - bytes)
    this.bytes -= rest
    if (rest > 0) this.budget.giveBack(this.connection, rest)
  }
}

/** The room of one request. */
export interface RequestRooms {
  /** For what is read when there is room. */
  readonly read: Room
  /** For what a write answers: it is promised before anybody knows how much that is. */
  readonly written: Room
}

const endless: Room = { take: () => Effect.void, settle: () => {} }
/** Of a fibre that serves no request, or whose request was given none yet. */
export const endlessRooms: RequestRooms = { read: endless, written: endless }

/** Of the request that a fibre serves. */
export const AnswerRoom = Context.Reference<RequestRooms>("sealog/AnswerRoom", {
  defaultValue: () => endlessRooms
})

/** Runs a request and sends its answer: what it takes meanwhile it has given back then. */
type Answering = <A, E, R>(answered: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>

/** Of the connection that a fibre serves. */
const ConnectionRoom = Context.Reference<Answering>("sealog/ConnectionRoom", {
  defaultValue: () => (answered) => answered
})

export const answering: Answering = (answered) =>
  Effect.flatMap(ConnectionRoom, (inRoom) => inRoom(answered))

/** Gives a connection room of its own; for each of those of one node. */
export const make = Effect.gen(function* () {
  const { answerBytesMax, writtenAnswerBytesMax } = yield* NodeConfig
  const { depths } = yield* Telemetry
  const reads = new ByteBudget(answerBytesMax)
  const writes = new ByteBudget(writtenAnswerBytesMax)
  depths.answerBytes = () => reads.bytesTaken + writes.bytesTaken
  return <A, E, R>(served: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Effect.flatMap(RequestCaller, (caller) => {
      const client = caller._tag === "Client" ? caller.pin : undefined
      const [ofReads, ofWrites] = [new ConnectionBudget(client), new ConnectionBudget(client)]
      const inRoom: Answering = (answered) =>
        Effect.suspend(() => {
          const rooms = {
            read: new RequestRoom(reads, ofReads),
            written: new RequestRoom(writes, ofWrites)
          }
          const left = Effect.sync(() => {
            rooms.read.settle(0)
            rooms.written.settle(0)
          })
          return Effect.ensuring(Effect.provideService(answered, AnswerRoom, rooms), left)
        })
      return Effect.provideService(served, ConnectionRoom, inRoom)
    })
})
