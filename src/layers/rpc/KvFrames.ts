/**
 * The calls of a frame, as a node serves them: judged one by one by the rules of their own routes, and
 * answered as one message (SPEC §9, §21).
 *
 * What must never happen: a call done in a frame that would be refused alone; one refusal that keeps the
 * other calls from being done. Proof: `test/layers/rpc/KvFrames.test.ts`, `test/e2e/Access.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Judgement from "../../domain/access/Judgement.ts"
import * as OwnedSession from "../../domain/access/OwnedSession.ts"
import type * as KvFrame from "../../domain/api/KvFrame.ts"
import { AccessDenied } from "../../domain/grants/Errors.ts"
import type { SessionId } from "../../domain/log/Request.ts"
import type { KvStore } from "../../services/requests/KvStore.ts"
import { RequestCaller } from "../../services/rpc/RequestCaller.ts"
import { AnswerRoom } from "./AnswerRoom.ts"
import { CallJudge, type CallJudging } from "./CallJudge.ts"
import { ConnectionKind } from "./ConnectionKind.ts"

type Answers = ReadonlyArray<KvFrame.Answer>
type Served = Effect.Effect<{ readonly answers: Answers }>

/** What a node of an earlier release says, so that whoever asks goes on without frames. */
const unknown = (tag: string): Served => Effect.die(`Unknown request tag: ${tag}`)

/** What was refused is told, each by the name of its own route. */
const told = (
  { refused }: CallJudging,
  answers: Answers,
  tagAt: (place: number) => string
): { readonly answers: Answers } => {
  for (const [place, answer] of answers.entries()) {
    if (answer instanceof AccessDenied) refused(tagAt(place), answer)
  }
  return { answers }
}

export const write = (
  { together }: KvStore["Service"],
  writes: ReadonlyArray<KvFrame.Write>
): Served =>
  Effect.withFiber((fiber) => {
    if (together === undefined) return unknown("KvWriteAll")
    if (writes.length === 0) return Effect.succeed({ answers: [] })
    const judging = fiber.getRef(CallJudge)
    const isOfMember = fiber.getRef(ConnectionKind) === "member"
    const owned = isOfMember ? writes : ownedBy(fiber.getRef(RequestCaller), writes)
    const judge = () => {
      const refusalOf = judging.now()
      return ({ command }: KvFrame.Write) => refusalOf(Judgement.tagOf(command), command)
    }
    return Effect.map(together.writeAll(owned, judge), (answers) =>
      told(judging, answers, (place) => Judgement.tagOf(writes[place]!.command))
    )
  })

/** With the sessions that this caller means by their ids. What a member hands on has named them so. */
function ownedBy(
  caller: Judgement.Caller,
  writes: ReadonlyArray<KvFrame.Write>
): ReadonlyArray<KvFrame.Write> {
  if (caller._tag !== "Client") return writes
  const owned = new Map<SessionId, SessionId>()
  return writes.map((write) => {
    const { session } = write
    if (session === undefined) return write
    const sessionId = owned.get(session.sessionId) ?? OwnedSession.of(caller, session.sessionId)
    owned.set(session.sessionId, sessionId)
    return { ...write, session: { ...session, sessionId } }
  })
}

export const get = (
  { together }: KvStore["Service"],
  { keys, stale }: { readonly keys: ReadonlyArray<Uint8Array>; readonly stale: boolean }
): Served =>
  Effect.withFiber((fiber) => {
    if (together === undefined) return unknown("KvGetAll")
    const judging = fiber.getRef(CallJudge)
    const answers: Array<KvFrame.Answer> = refusalsOf(judging, keys)
    const allowed = [...keys.keys()].filter((place) => answers[place] === undefined)
    const asked = allowed.map((place) => keys[place]!)
    const { read: room } = fiber.getRef(AnswerRoom)
    const read = asked.length === 0 ? Effect.succeed([]) : together.getAll(asked, { stale, room })
    return read.pipe(
      Effect.catch((failure) => Effect.succeed(asked.map(() => failure))),
      Effect.map((found) => {
        // What was read is as new as what has been applied meanwhile.
        const refusals = refusalsOf(judging, keys)
        for (const [at, place] of allowed.entries()) answers[place] = refusals[place] ?? found[at]
        return told(judging, answers, () => "KvGet")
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
