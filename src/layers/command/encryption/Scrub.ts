/**
 * `sealog encryption scrub`: every member writes its files anew, one after the other (SPEC §18).
 *
 * What must never happen: two members at it at once; success told while one is left. Proof:
 * `test/e2e/Scrub.test.ts`.
 */

import * as Clock from "effect/Clock"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import type { LogIndex, MemberId } from "../../../domain/Ids.ts"
import { ScrubHeldUp } from "../../../domain/scrub/Errors.ts"
import * as RpcIdempotent from "../../client/Idempotent.ts"
import * as Pauses from "../../client/Pauses.ts"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as RpcConnection from "../../wire/Connection.ts"
import * as CommandClient from "../Client.ts"
import * as MemberProgress from "../MemberProgress.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"

type Client = RpcClientSocket.Client

/** The node that is asked may be of an earlier release. */
const planned = (client: Client, again: boolean) =>
  Effect.catchTag(RpcIdempotent.ask(client.scrubPlan(again)), "RequestDied", (failure) =>
    RpcConnection.isUnknownRequest(failure)
      ? Effect.flatMap(client.status, ({ nodeName }) =>
          Effect.fail(
            new ScrubHeldUp({
              cutoverIndex: 0 as LogIndex,
              nodes: [{ nodeName, reason: "outdated" }]
            })
          )
        )
      : Effect.fail(failure)
  )

type Member = Effect.Success<ReturnType<typeof planned>>["members"][number]

const mebibytes = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`

/** A command that was killed may have left a member at it, which gives up then. */
const patienceMillis = 60_000
const isLeftOver = (failure: { readonly _tag: string; readonly reason?: unknown }) =>
  failure._tag === "ScrubNotDone" && failure.reason === "inProgress"

const scrubbed = Effect.fnUntraced(function* (client: Client, member: Member, again: boolean) {
  const { id, isClean, neededBytes, nodeName } = member
  const startedAt = yield* Clock.currentTimeMillis
  if (again || !isClean) {
    yield* Output.log(
      `${nodeName}: writes its files anew, which takes up to ${mebibytes(neededBytes)} meanwhile`
    )
  }
  const done = yield* Effect.retry(RpcIdempotent.ask(client.scrubMember(id, again)), {
    schedule: yield* Pauses.until(patienceMillis),
    while: isLeftOver
  }).pipe(
    Progress.during(
      `${nodeName} writes its files anew`,
      MemberProgress.look(client, (all) => MemberProgress.passOf(all, "scrub"))
    )
  )
  const millis = (yield* Clock.currentTimeMillis) - startedAt
  yield* Output.log(
    done.wasClean
      ? `${nodeName}: has written them anew since the cutover already`
      : `${nodeName}: done in ${millis} ms`
  )
  return { memberId: id, nodeName, ...done, millis }
})

export interface Options {
  /** Also members whose files were written anew since the cutover. */
  readonly again: boolean
  /** Only these members; all if left out. */
  readonly only?: ReadonlySet<MemberId>
}

/** One member after the other; tells on stderr how far it is. */
export const scrub = Effect.fnUntraced(function* (client: Client, { again, only }: Options) {
  const { cutoverIndex, members: planOf, savedAtMillis } = yield* planned(client, again)
  yield* Output.log(
    savedAtMillis === undefined
      ? "no member has saved a snapshot since it was started: `sealog snapshot save` is wise before this"
      : `the last snapshot is of ${new Date(savedAtMillis).toISOString()}`
  )
  const due = planOf.filter(({ id }) => only?.has(id) ?? true)
  const members = yield* Effect.forEach(due, (member) => scrubbed(client, member, again))
  const newCount = members.filter(({ wasClean }) => !wasClean).length
  return {
    json: { cutoverIndex, members },
    text:
      newCount === 0
        ? `no file of the ${members.length} members can hold plaintext; encryption scrub --again writes them anew all the same`
        : `${newCount} of ${members.length} members have new files, without entries up to ${cutoverIndex} or anything else that is gone`
  }
})

export const command = Command.make(
  "scrub",
  {
    ...CommandClient.flags,
    again: Flag.Boolean("again").pipe(
      Flag.withDescription("Also members whose files were written anew since the cutover"),
      Flag.withDefault(false)
    )
  },
  Effect.fnUntraced(function* ({ again, ...given }) {
    const client = yield* CommandClient.connect(given)
    yield* Output.answer(yield* scrub(client, { again }))
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Write the files of every member anew, without what they held in clear before the cutover"
  )
)
