/**
 * Limits the bytes of the bodies and the answers that the gateway holds, in total and for each caller.
 *
 * A body or a transaction reserves its largest possible size first, and returns what it does not need.
 * Proof: `test/layers/http/MemoryShares.test.ts`.
 */
import type { ServerResponse } from "node:http"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import * as Limits from "../../domain/Limits.ts"
import { ByteBudget, ConnectionBudget } from "../../domain/server/shares/ByteBudget.ts"
import { shareOf } from "../../domain/server/shares/Quotas.ts"
import type { Room } from "../../services/store/KvStore.ts"
import { RequestRoom } from "../base/runtime/RequestRoom.ts"
import * as KvHttpApi from "./KvHttpApi.ts"
import type { Token } from "./Tokens.ts"

/** An answer counts with its keys and values. Its JSON takes several times that memory. */
const totalBytesMax = 128 * Limits.mebibyte
const shareBytesMax = shareOf(totalBytesMax)
/** The limit of requests bounds smaller sizes well enough, so they never wait. */
export const smallBytesMax = 64 * Limits.kibibyte
const standstillSecondsMax = 10
const stallMillis = 30_000

interface QueuedRoom extends Room {
  /** How many reservations of the same caller have been granted after a wait. */
  readonly servedCount: () => number
}

/** The reservations of one request. They have separate budgets, because a body waits for its answer. */
export interface Rooms {
  readonly body: QueuedRoom
  readonly answer: QueuedRoom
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
  const limits = { connection: shareBytesMax, node: totalBytesMax }
  const bodyRoomOf = makeRooms(new ByteBudget(limits))
  const answerRoomOf = makeRooms(new ByteBudget(limits, { allowsOvertaking: true }))
  return (holder, response) => {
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
    const [body, answer] = [bodyRoomOf(holder, endIfReleased), answerRoomOf(holder, endIfReleased)]
    response.setTimeout(stallMillis, () => {
      if (response.writableLength > 0) response.destroy()
    })
    return { body, answer, release }
  }
}

function makeRooms(
  budget: ByteBudget
): (holder: Holder, afterTake: Effect.Effect<void>) => QueuedRoom {
  const shares = new Map<Holder, { readonly queue: ConnectionBudget; servedCount: number }>()
  return (holder, afterTake) => {
    if (!shares.has(holder)) shares.set(holder, { queue: new ConnectionBudget(), servedCount: 0 })
    const share = shares.get(holder)!
    const count = Effect.sync(() => void share.servedCount++)
    const room = new RequestRoom(budget, share.queue, count)
    return {
      servedCount: () => share.servedCount,
      take: (bytes) => Effect.andThen(room.take(Math.min(bytes, shareBytesMax)), afterTake),
      settle: (bytes) => room.settle(bytes)
    }
  }
}

/** In a queue that moves, the limit of requests and `stallMillis` bound the wait. */
const refuseAtStandstill = Effect.fnUntraced(function* ({
  servedCount
}: QueuedRoom): Effect.fn.Return<never, KvHttpApi.NotNow> {
  for (let seconds = 0; seconds < standstillSecondsMax; ) {
    const before = servedCount()
    yield* Effect.sleep(1_000)
    seconds = servedCount() === before ? seconds + 1 : 0
  }
  return yield* Effect.fail(
    new KvHttpApi.NotNow({
      error: "TooManyProposals",
      message:
        "earlier requests still use the gateway's memory for this token: read their responses, or send fewer requests at once"
    })
  )
})

export const reserve = (
  part: "answer" | "body",
  bytes: number
): Effect.Effect<void, KvHttpApi.NotNow> =>
  Effect.flatMap(Current, (rooms) =>
    rooms === undefined || bytes <= smallBytesMax
      ? Effect.void
      : Effect.raceFirst(rooms[part].take(bytes), refuseAtStandstill(rooms[part]))
  )

/** Reserves room for an answer only if that needs no wait. */
const reserveNow = (bytes: number): Effect.Effect<boolean> =>
  Effect.flatMap(Current, (rooms) => {
    if (rooms === undefined || bytes <= smallBytesMax) return Effect.succeed(true)
    const race = Effect.raceFirst(Effect.as(rooms.answer.take(bytes), true), Effect.succeed(false))
    return Effect.tap(race, (isTaken) =>
      Effect.sync(() => rooms.answer.settle(isTaken ? bytes : 0))
    )
  })

/**
 * Runs a read without room, so that a wait for the cluster holds up no other request. An answer that then
 * finds no room is dropped, and is read again once the largest possible answer fits.
 */
export const reading = <A, E>(
  read: Effect.Effect<A, E>,
  bytesOf: (answer: A) => number
): Effect.Effect<A, E | KvHttpApi.NotNow> =>
  read.pipe(
    Effect.flatMap((answer) => Effect.when(Effect.succeed(answer), reserveNow(bytesOf(answer)))),
    Effect.flatMap((kept) =>
      Option.isSome(kept)
        ? Effect.succeed(kept.value)
        : Effect.andThen(reserve("answer", Limits.answerBytesMax), read)
    )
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
