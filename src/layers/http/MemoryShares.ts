/**
 * Limits the bytes of the bodies and the answers that the gateway holds, in total and for each caller.
 *
 * As on a node, a request reserves its largest possible size first, and returns what it does not need.
 * Proof: `test/layers/http/MemoryShares.test.ts`.
 */
import type { ServerResponse } from "node:http"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import * as Limits from "../../domain/Limits.ts"
import { ByteBudget, ConnectionBudget } from "../../domain/shares/ByteBudget.ts"
import { shareOf } from "../../domain/shares/Quotas.ts"
import type { Room } from "../../services/requests/KvStore.ts"
import { RequestRoom } from "../runtime/RequestRoom.ts"
import * as RunningClock from "../runtime/RunningClock.ts"
import * as KvHttpApi from "./KvHttpApi.ts"
import type { Token } from "./Tokens.ts"

/** An answer counts with its keys and values. Its JSON takes several times that memory. */
const totalBytesMax = 128 * Limits.mebibyte
const shareBytesMax = shareOf(totalBytesMax)
/** The limit of requests bounds smaller sizes well enough, so they never wait. */
const smallBytesMax = 64 * Limits.kibibyte
const waitMillisMax = 10_000
const stallMillis = 30_000

/** The reservations of one request. They have separate budgets, because a body waits for its answer. */
export interface Rooms {
  readonly body: Room
  readonly answer: Room
  /** Call this when the response has left, or its connection has closed. */
  readonly release: () => void
}

/** The reservations of the request that the current fiber serves. Only a known caller has them. */
export const Current: Context.Reference<Rooms | undefined> = Context.Reference(
  "sealog/http/Rooms",
  {
    defaultValue: (): Rooms | undefined => undefined
  }
)

type Holder = Token | "tickets"

/** Creates the budgets of a gateway. */
export function make(): (holder: Holder, response: ServerResponse) => Rooms {
  const [bodyRoomOf, answerRoomOf] = [makeBudget(), makeBudget()]
  return (holder, response) => {
    const [body, answer] = [bodyRoomOf(holder), answerRoomOf(holder)]
    let isReleased = false
    const release = (): void => {
      isReleased = true
      body.settle(0)
      answer.settle(0)
    }
    // A handler can outlive its connection, and nothing else would return its bytes.
    const endIfReleased = Effect.suspend(() => {
      if (!isReleased) return Effect.void
      release()
      return Effect.interrupt
    })
    const guarded = (room: Room): Room => ({
      take: (bytes) => Effect.andThen(room.take(Math.min(bytes, shareBytesMax)), endIfReleased),
      settle: (bytes) => room.settle(bytes)
    })
    response.setTimeout(stallMillis, () => {
      if (response.writableLength > 0) response.destroy()
    })
    return { body: guarded(body), answer: guarded(answer), release }
  }
}

function makeBudget(): (holder: Holder) => Room {
  const budget = new ByteBudget({ connection: shareBytesMax, node: totalBytesMax })
  const shares = new Map<Holder, ConnectionBudget>()
  return (holder) => {
    if (!shares.has(holder)) shares.set(holder, new ConnectionBudget())
    return new RequestRoom(budget, shares.get(holder)!)
  }
}

const refuse = (): Effect.Effect<never, KvHttpApi.NotNow> =>
  Effect.fail(
    new KvHttpApi.NotNow({
      error: "TooManyProposals",
      message:
        "earlier requests still use the gateway's memory for this token: read their responses, or send fewer requests at once"
    })
  )

export const reserve = (
  part: "answer" | "body",
  bytes: number
): Effect.Effect<void, KvHttpApi.NotNow> =>
  Effect.flatMap(Current, (rooms) =>
    rooms === undefined || bytes <= smallBytesMax
      ? Effect.void
      : RunningClock.timeoutOrElse(rooms[part].take(bytes), {
          duration: waitMillisMax,
          orElse: refuse
        })
  )

/**
 * Charges each chunk of a stream until the response pulls the next chunk. A watch cannot be refused any more,
 * so it waits until the other readers have read, or have been closed for their stall.
 */
export const paced = <A, E>(
  stream: Stream.Stream<A, E>,
  bytesOf: (chunk: ReadonlyArray<A>) => number
): Effect.Effect<Stream.Stream<A, E>> =>
  Effect.map(Current, (rooms) => {
    if (rooms === undefined) return stream
    return Stream.transformPull(stream, (pull) =>
      Effect.succeed(
        Effect.suspend(() => {
          rooms.answer.settle(0)
          return Effect.tap(pull, (chunk) => {
            const bytes = bytesOf(chunk)
            return bytes <= smallBytesMax ? Effect.void : rooms.answer.take(bytes)
          })
        })
      )
    )
  })
