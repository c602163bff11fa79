/**
 * Finds the memory for the results of writes with gets, within the write's deadline (SPEC §9).
 *
 * A write reserves its largest possible result, which is far more than most results need. So if that memory is
 * taken, a write whose values are small now begins without it, and only a write with large values waits.
 * Proof: `test/layers/rpc/ResultRoom.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as KvFrame from "../../domain/api/KvFrame.ts"
import { type NotLeader, ProposalTimedOut } from "../../domain/engine/Errors.ts"
import type { Pin } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import type { Together } from "../../services/requests/KvStore.ts"
import * as RunningClock from "../runtime/RunningClock.ts"
import * as WriteDeadline from "../runtime/WriteDeadline.ts"
import { type RequestRooms, ResponseBudget } from "./ResponseBudget.ts"

type Command = KvFrame.Write["command"]

/** The most that the values of one request may have, for it to begin without a reservation. */
const smallBytesMax = 64 * Limits.kibibyte
/**
 * The part of a write's time-out that its wait must leave. Otherwise a long queue would grant memory only to
 * writes that have no time left to be committed.
 */
const commitPart = 0.1

export interface Request<A, E> {
  readonly write: () => Effect.Effect<A, E>
  /** The size of the largest possible result. */
  readonly bytesMax: number
  /** Estimates the size of the result from the stored values. */
  readonly likelyBytes: () => number
  readonly bytesOf: (result: A) => number
  /** Returns the answer that replaces a result for which there is no memory. */
  readonly orElse: (result: A, failure: ProposalTimedOut) => Effect.Effect<A, E>
  readonly caller?: Pin | undefined
}

/** Estimates the values that a write returns. A value that it puts counts too, as others may put it first. */
export function likelyBytesOf(store: Together | undefined, command: Command): number {
  if (command._tag !== "Txn") return 0
  const operations = [...command.onSuccess, ...command.onFailure]
  const keys = operations.filter(({ _tag }) => _tag === "Get").map(({ key }) => key)
  const putBytes = operations.reduce(
    (sum, each) => sum + ("value" in each ? each.value.length : 0),
    0
  )
  return keys.reduce(
    (sum, key) => sum + Math.max(putBytes, store?.storedBytesOf(key) ?? Limits.valueBytesMax),
    0
  )
}

/** Runs a write behind the caller's earlier writes on this connection, and accounts for its result. */
export const run = <A, E>(request: Request<A, E>): Effect.Effect<A, E | NotLeader> =>
  Effect.withFiber((fiber): Effect.Effect<A, E | NotLeader> => {
    const { bytesMax, caller, write } = request
    const { unforeseen, written } = fiber.getRef(ResponseBudget)
    if (written.takeNow(bytesMax, caller)) return write()
    const deadline = fiber.getRef(WriteDeadline.Current)
    invariant(deadline !== undefined, "a write from a connection has a deadline")
    if (bytesMax === 0 || request.likelyBytes() > smallBytesMax)
      return Effect.flatMap(wait(written, bytesMax, caller, deadline), write)
    const writing = written.takeNow(0, caller)
      ? write()
      : Effect.flatMap(wait(written, 0, caller, deadline), write)
    // A value may have grown. The client then retries, and its session returns the result.
    return Effect.flatMap(writing, (result) =>
      unforeseen.takeNow(Math.min(request.bytesOf(result), bytesMax))
        ? Effect.succeed(result)
        : request.orElse(result, new ProposalTimedOut({ timeoutMillis: deadline.timeoutMillis }))
    )
  })

/** A late write takes the caller's other waiting writes along, or they would overtake its retry. */
function wait(
  written: RequestRooms["written"],
  bytes: number,
  caller: Pin | undefined,
  deadline: WriteDeadline.WriteDeadline
): Effect.Effect<void, NotLeader> {
  const millis = Math.max(0, deadline.remainingMillis() - commitPart * deadline.timeoutMillis)
  const refuse = Effect.map(RunningClock.sleep(millis), () => written.refuseAll(caller))
  return Effect.raceFirst(
    written.takeOrElse(bytes, caller, () => Effect.fail(deadline.failure())),
    Effect.andThen(refuse, Effect.never)
  )
}
