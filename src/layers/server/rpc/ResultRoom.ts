/**
 * Finds the memory for the results of writes with gets, within the write's deadline (SPEC §9).
 *
 * A write reserves its largest possible result, which is far more than most results need. So if that memory
 * is taken, a write whose values are small now reserves only their size, from a separate budget.
 * Proof: `test/layers/server/rpc/ResultRoom.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Pin } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Limits from "../../../domain/Limits.ts"
import { type NotLeader, ProposalTimedOut } from "../../../domain/replication/engine/Errors.ts"
import type * as KvFrame from "../../../domain/server/api/KvFrame.ts"
import * as Expiry from "../../../domain/store/expiry/Expiry.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import type { Together } from "../../../services/store/KvStore.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as WriteDeadline from "../../base/runtime/WriteDeadline.ts"
import { type RequestRooms, ResponseBudget } from "./ResponseBudget.ts"

type Command = KvFrame.Write["command"]

/** The most that the values of one request may have, for it to reserve only their size. */
const smallBytesMax = 64 * Limits.kibibyte
/** The client's limit on waiting writes already counts this much for each write. */
const overheadBytes = Limits.kibibyte
/**
 * The part of a write's time-out that its wait must leave. Otherwise a long queue would grant memory only to
 * writes that have no time left to be committed.
 */
const commitPart = 0.1

export interface Request<A, E> {
  readonly write: () => Effect.Effect<A, E>
  /** The size of the largest possible result. */
  readonly bytesMax: number
  readonly commands: () => ReadonlyArray<Command>
  readonly store: Together | undefined
  readonly bytesOf: (result: A) => number
  /** Returns the answer that replaces a result that has outgrown its estimate, and finds no memory. */
  readonly orElse: (result: A, failure: ProposalTimedOut) => Effect.Effect<A, E>
  readonly caller?: Pin | undefined
}

/** Estimates the values that the writes return. Any of them may be a value that one of the writes puts. */
function likelyBytesOf({
  commands,
  store
}: Pick<Request<unknown, unknown>, "commands" | "store">): number {
  const parts = commands().flatMap(Expiry.partsOf)
  const putBytes = parts.reduce(
    (most, part) => Math.max(most, "value" in part ? part.value.length : 0),
    0
  )
  const bytesOf = (key: Uint8Array) => store?.storedBytesOf(key) ?? Limits.valueBytesMax
  return parts.reduce(
    (sum, { _tag, key }) => sum + (_tag === "Get" ? Math.max(putBytes, bytesOf(key)) : 0),
    0
  )
}

/** Runs a write behind the caller's earlier writes on this connection, and accounts for its result. */
export const run = <A, E>(request: Request<A, E>): Effect.Effect<A, E | NotLeader> =>
  Effect.withFiber((fiber): Effect.Effect<A, E | NotLeader> => {
    const { bytesMax, caller, write } = request
    const { estimated, written } = fiber.getRef(ResponseBudget)
    if (written.takeNow(bytesMax, caller)) return write()
    const deadline = fiber.getRef(WriteDeadline.Current)
    invariant(deadline !== undefined, "a write from a connection has a deadline")
    const likelyBytes = written.takeNow(0, caller)
      ? likelyBytesOf(request)
      : Number.POSITIVE_INFINITY
    if (likelyBytes > smallBytesMax || !estimated.takeNow(likelyBytes))
      return Effect.flatMap(wait(written, bytesMax, caller, deadline), write)
    // An embedded member writes as the operator. It has no session from which a retry could get the result.
    if (fiber.getRef(RequestCaller)._tag === "Operator") return write()
    return Effect.flatMap(write(), (result) => {
      const grownBytes = Math.min(request.bytesOf(result), bytesMax) - likelyBytes - overheadBytes
      return grownBytes <= 0 || estimated.takeNow(grownBytes)
        ? Effect.succeed(result)
        : request.orElse(result, new ProposalTimedOut({ timeoutMillis: deadline.timeoutMillis }))
    })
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
