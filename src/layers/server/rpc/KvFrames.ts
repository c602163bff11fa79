/**
 * Serves a frame, which is a batch of calls that a client sends as one request. Each call is authorized as if
 * it had been sent alone, and all answers are returned in one message (SPEC §9, §21).
 *
 * A call that would be refused alone is refused in a frame too, and one refusal never blocks the other calls.
 * Proof: `test/layers/server/rpc/KvFrames.test.ts`, `test/e2e/Access.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as AccessPolicy from "../../../domain/membership/access/AccessPolicy.ts"
import * as OwnedSession from "../../../domain/membership/access/OwnedSession.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import type { NotLeader } from "../../../domain/replication/engine/Errors.ts"
import type { SessionId } from "../../../domain/replication/log/Request.ts"
import * as KvFrame from "../../../domain/server/api/KvFrame.ts"
import type { FailureOf, PayloadOf, SuccessOf } from "../../../domain/server/api/Operations.ts"
import type { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import { CallAuthorizer, type CallJudging } from "./CallAuthorizer.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import type { RpcDrain } from "./Drain.ts"
import * as Requests from "./Requests.ts"
import { ResponseBudget } from "./ResponseBudget.ts"
import * as ResultRoom from "./ResultRoom.ts"

type Answers = ReadonlyArray<KvFrame.Answer>
type Served<E = never> = Effect.Effect<{ readonly answers: Answers }, E>

/** The handlers that RPC and the direct path both call, inside the middleware `AuthMiddleware`. */
export type Handlers = {
  readonly [T in "KvWriteAll" | "KvGetAll" | "KvRange"]: (
    payload: PayloadOf<T>,
    request: Requests.RequestMetadata
  ) => Effect.Effect<SuccessOf<T>, Exclude<FailureOf<T>, AccessDenied>>
}

export const make: Effect.Effect<Handlers, never, KvStore | NodeStatus | RpcDrain> = Effect.gen(
  function* () {
    const store = yield* KvStore
    const { serve } = yield* Requests.make
    return {
      KvWriteAll: (frame, request) => serve(request, write(store, frame)),
      KvGetAll: (query, request) => serve(request, get(store, query)),
      KvRange: (range, request) =>
        Effect.flatMap(ResponseBudget, ({ read: room }) =>
          serve(request, store.range({ ...range, room }))
        )
    } satisfies Handlers
  }
)

/** Only a node without the key-value store has no frames. */
const noStore = (calls: ReadonlyArray<unknown>): Served =>
  Effect.succeed({ answers: calls.map(() => new AccessDenied({ reason: "noStore" })) })

/** Confirms the denials, and logs each under the RPC tag that its call would have if sent alone. */
const reportRefusals = (
  { confirm, refused }: CallJudging,
  tried: Answers,
  callAt: (place: number) => readonly [tag: string, payload: unknown]
): Served => {
  if (!tried.some((answer) => answer instanceof AccessDenied))
    return Effect.succeed({ answers: tried })
  const confirmed = confirm(tried, (judge, place) => judge(...callAt(place)))
  return Effect.map(confirmed, (answers) => {
    for (const [place, answer] of answers.entries()) {
      if (answer instanceof AccessDenied) refused(callAt(place)[0], answer)
    }
    return { answers }
  })
}

export const write = (
  { together }: KvStore["Service"],
  { withExpiry, writes }: PayloadOf<"KvWriteAll">
): Served<NotLeader> =>
  Effect.withFiber((fiber) => {
    if (writes.length === 0) return Effect.succeed({ answers: [] })
    if (together === undefined) return noStore(writes)
    const judging = fiber.getRef(CallAuthorizer)
    const isFromMember = fiber.getRef(ConnectionKind) === "member"
    const caller = fiber.getRef(RequestCaller)
    const ownedWrites = isFromMember ? writes : ownedBy(caller, writes)
    const judge = () => {
      const refusalOf = judging.now()
      return ({ command }: KvFrame.Write) => refusalOf(AccessPolicy.tagOf(command), command)
    }
    const bytesMax = writes.reduce((sum, { command }) => sum + KvFrame.answerBytesOf(command), 0)
    const pin = caller._tag === "Client" ? caller.pin : undefined
    const hasValues = (answer: KvFrame.Answer, at: number): answer is Uint8Array =>
      answer instanceof Uint8Array && !KvFrame.isSmall(writes[at]!.command)
    // A frame that needs no memory takes its turn too, so that the writes keep their order.
    const writing = ResultRoom.run<Answers, never>({
      write: () => together.writeAll(ownedWrites, judge, withExpiry),
      bytesMax,
      caller: pin,
      store: together,
      commands: () => writes.map(({ command }) => command),
      bytesOf: (answers) =>
        answers.reduce((sum, answer, at) => sum + (hasValues(answer, at) ? answer.length : 0), 0),
      orElse: (answers, failure) =>
        Effect.succeed(answers.map((answer, at) => (hasValues(answer, at) ? failure : answer)))
    })
    return Effect.flatMap(writing, (answers) =>
      reportRefusals(judging, answers, (place) => {
        const { command } = writes[place]!
        return [AccessPolicy.tagOf(command), command]
      })
    )
  })

/**
 * Maps each session id to an id that only the calling client can use (`OwnedSession`). In a forwarded frame,
 * the ids are already mapped.
 */
function ownedBy(
  caller: AccessPolicy.Caller,
  writes: ReadonlyArray<KvFrame.Write>
): ReadonlyArray<KvFrame.Write> {
  if (caller._tag !== "Client") return writes
  const ownedIds = new Map<SessionId, SessionId>()
  return writes.map((write) => {
    const { session } = write
    if (session === undefined) return write
    const sessionId = ownedIds.get(session.sessionId) ?? OwnedSession.of(caller, session.sessionId)
    ownedIds.set(session.sessionId, sessionId)
    return { ...write, session: { ...session, sessionId } }
  })
}

export const get = (
  { together }: KvStore["Service"],
  { keys, stale, withExpiry }: PayloadOf<"KvGetAll">
): Served =>
  Effect.withFiber((fiber) => {
    // Every node answers a probe. A defect would reach the program's `ErrorReporter`.
    if (keys.length === 0) return Effect.succeed({ answers: [] })
    if (together === undefined) return noStore(keys)
    const judging = fiber.getRef(CallAuthorizer)
    const answers: Array<KvFrame.Answer> = refusalsOf(judging, keys)
    const allowedPlaces = [...keys.keys()].filter((place) => answers[place] === undefined)
    const allowedKeys = allowedPlaces.map((place) => keys[place]!)
    const { read: room } = fiber.getRef(ResponseBudget)
    const read =
      allowedKeys.length === 0
        ? Effect.succeed([])
        : together.getAll(allowedKeys, { stale, room, withExpiry })
    return read.pipe(
      Effect.catch((failure) => Effect.succeed(allowedKeys.map(() => failure))),
      Effect.flatMap((results) => {
        // Authorize again, because the caller may have lost access while the read waited.
        const refusals = refusalsOf(judging, keys)
        for (const [at, place] of allowedPlaces.entries())
          answers[place] = refusals[place] ?? results[at]
        return reportRefusals(judging, answers, (place) => ["KvGet", { key: keys[place] }])
      })
    )
  })

function refusalsOf(
  judging: CallJudging,
  keys: ReadonlyArray<Uint8Array>
): Array<AccessDenied | undefined> {
  const refusalOf = judging.now()
  return keys.map((key) => refusalOf("KvGet", { key }))
}
