/**
 * Asks several members the same question at once, and collects an answer or an error from each member
 * (SPEC §12, §18). Nodes, the command line and the web page all use this module.
 *
 * A survey returns one `Reply` for each member, in the order of the members. If a member fails or stays
 * silent, its `Reply` holds the error, and the survey still succeeds. Each member has its own time limit.
 * Proof: `test/layers/base/runtime/Survey.test.ts`.
 */

import * as Effect from "effect/Effect"
import type * as Result from "effect/Result"
import type { Incarnation, NodeName } from "../../../domain/Ids.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import * as RunningClock from "./RunningClock.ts"

export interface Reply<Member, A, E> {
  readonly member: Member
  readonly answer: Result.Result<A, E>
}

/** The member did not answer within the time limit. */
export class TimedOut extends ReadableError.Tagged("TimedOut")<{ readonly message: string }> {}

/** The node that answered at the member's address is not that member. */
export class OtherNode extends ReadableError.Tagged("OtherNode")<{ readonly message: string }> {}

/** Asks all members, and interrupts each question that is not answered within `answerMillisMax`. */
export const run = <Member, A, E, R>(
  members: Iterable<Member>,
  ask: (member: Member) => Effect.Effect<A, E, R>,
  answerMillisMax: number
): Effect.Effect<ReadonlyArray<Reply<Member, A, E | TimedOut>>, never, R> =>
  runWithoutTimeLimit(members, (member) =>
    RunningClock.timeoutOrElse(ask(member), {
      duration: answerMillisMax,
      orElse: () => Effect.fail(new TimedOut({ message: `no answer within ${answerMillisMax} ms` }))
    })
  )

/** Asks all members, with no time limit. `ask` itself must detect a member that is unreachable. */
export const runWithoutTimeLimit = <Member, A, E, R>(
  members: Iterable<Member>,
  ask: (member: Member) => Effect.Effect<A, E, R>
): Effect.Effect<ReadonlyArray<Reply<Member, A, E>>, never, R> =>
  Effect.forEach(
    members,
    (member) => Effect.map(Effect.result(ask(member)), (answer) => ({ member, answer })),
    // Concurrency needs no limit, because a cluster has few members.
    { concurrency: "unbounded" }
  )

/** Returns the successful answers. */
export const answersOf = <A>(
  replies: ReadonlyArray<Reply<unknown, A, unknown>>
): ReadonlyArray<A> =>
  replies.flatMap(({ answer }) => (answer._tag === "Success" ? [answer.success] : []))

/**
 * Checks that an answer comes from the expected member, by comparing incarnations (the ids of data
 * directories). The incarnations differ if another node has taken over the member's address. They also differ
 * if the member was wiped and restarted under the same name.
 */
export const verifySender = <A extends Sender, E, R>(
  member: Pick<Sender, "incarnation">,
  question: Effect.Effect<A, E, R>
): Effect.Effect<A, E | OtherNode, R> =>
  Effect.flatMap(question, (answer) => {
    if (answer.incarnation === member.incarnation) return Effect.succeed(answer)
    const message = `node ${answer.nodeName} answered at this member's address, but does not have the data directory that the member joined with; either the member's directory was wiped, or the address now belongs to another node`
    return Effect.fail(new OtherNode({ message }))
  })

interface Sender {
  readonly nodeName: NodeName
  readonly incarnation: Incarnation
}
