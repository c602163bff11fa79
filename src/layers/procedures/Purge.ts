/**
 * Erases deleted and overwritten data from the files of every member (SPEC §27).
 *
 * The cluster counts a purge as unfinished until its closing check has passed.
 * Proof: `test/layers/procedures/Purge.test.ts`, `test/e2e/Purge.test.ts`, `test/simulation/operators/`.
 */

import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import type { LogIndex, MemberId, Revision } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import { graceMillisDefault, graceMillisMax } from "../../domain/replication/log/PurgeCommand.ts"
import {
  GraceMillis,
  type PurgeStatus,
  unfinishedRewrite
} from "../../domain/server/api/PurgeApi.ts"
import type { Purge } from "../../domain/storage/PurgeRecord.ts"
import { awaitsSweep } from "../../services/store/KeyExpiry.ts"
import * as OptionArguments from "../base/calls/OptionArguments.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import * as Procedure from "./Procedure.ts"
import { type Client, pause, untilKnown } from "./ProcedureClient.ts"
import * as PurgeCheck from "./PurgeCheck.ts"
import * as Rewrite from "./Rewrite.ts"
import * as RollingScrub from "./RollingScrub.ts"

/** The options of `purge`. */
export interface Options {
  /** The time for retries and watchers to catch up, from 0 to one hour. Default: one minute. */
  readonly graceMillis?: number | undefined
  /** Continues the latest purge, with its revision and its grace period. Later deletions are not covered. */
  readonly resume?: boolean | undefined
}

/** The result of a purge whose closing check has passed on every member. */
export type Result = {
  /** What was deleted or overwritten up to and including this revision is gone. */
  readonly revision: Revision
  /** No member has the log entries up to and including this index. */
  readonly endedIndex: LogIndex
  /** True if `resume` found the latest purge finished, and only checked the members again. */
  readonly wasFinished: boolean
  /** The members that passed the check. `wasClean` means that a member had new files already. */
  readonly members: ReadonlyArray<RollingScrub.MemberResult>
  /** The places that no purge can clean. */
  readonly outOfReach: ReadonlyArray<string>
}

export const steps = ["begin", "copies", "files", "check"] as const

/** The leader's progress in the step `copies`. */
export type Progress = {
  readonly _tag: "PurgeProgress"
  /** What the leader waits for or removes. */
  readonly activity: "grace" | "results" | "rewrite" | "history"
  /** What is left of the activity: seconds, sessions, about that many rows, or revisions. */
  readonly leftCount: number
}

/** A progress event of `purge`. The steps `files` and `check` repeat if the check finds a problem. */
export type Event = Procedure.Step<(typeof steps)[number]> | Progress | RollingScrub.Event

const refusals = {
  level: `a purge needs level ${Level.purge}; \`sealog upgrade finish\` names the member that holds it back`,
  database:
    "this node is set up for a log in a database, and Sealog cannot erase the files of a database",
  rewrite: unfinishedRewrite,
  notBegun: "there is no purge to resume; begin one with `sealog purge`"
} as const

/** The purge did not begin. */
export class PurgeRefused extends ReadableError.Tagged("PurgeRefused")<{
  readonly reason: keyof typeof refusals
}> {
  override get message(): string {
    return `nothing was purged: ${refusals[this.reason]}`
  }
}

/** The purge has begun, but deleted data may still be in the files of a member. */
export class PurgeIncomplete extends ReadableError.Tagged("PurgeIncomplete")<{
  readonly problems: ReadonlyArray<string>
}> {
  override get message(): string {
    return `the purge is incomplete: ${this.problems.join("; ")}. Fix the cause, then run \`sealog purge --resume\``
  }
}

/** The errors of `purge`. After any error, deleted data may still be in the files. */
export type Failure = Effect.Error<ReturnType<typeof run>>

const outOfReach: ReadonlyArray<string> = [
  "backups, exports and copies of a data directory that were begun before the purge ended",
  "the directories of removed members",
  "the memory of running nodes and clients",
  "names and values that a client has sent again since the purge began",
  "the names in an access log",
  "old blocks that a file system or an SSD retains"
]

const pollMillis = 500
/** How long the leader may show no progress, besides the grace periods of `leadersMax` leaders. */
const stallMillisMax = 120_000
const leadersMax = 5
/** How long the leader's steps may keep failing. */
const obstacleMillisMax = 15_000
/** A member that joins or rebuilds its state during a round can fail that round's check. */
const roundsMax = 3
const roundPauseMillis = 1_000

export function make(
  client: Client,
  options: Options
): Procedure.Procedure<Result, Event, Failure> {
  const { graceMillis = graceMillisDefault, resume = false } = OptionArguments.ofProcedure(
    "purge",
    options,
    "graceMillis",
    "resume"
  )
  if (!Schema.is(GraceMillis)(graceMillis)) {
    throw OptionArguments.refusal(`\`graceMillis\` must be an integer from 0 to ${graceMillisMax}`)
  }
  if (typeof resume !== "boolean") throw OptionArguments.refusal("`resume` must be true or false")
  return Procedure.make((report: Procedure.Report<Event>) =>
    run(client, { graceMillis, resume }, report)
  )
}

const run = Effect.fnUntraced(function* (
  client: Client,
  { graceMillis, resume }: { readonly graceMillis: number; readonly resume: boolean },
  report: Procedure.Report<Event>
) {
  yield* report({ _tag: "Step", step: "begin" })
  const { rewrite } = yield* untilKnown(client, client.call("EncryptionStatus"))
  if (!resume && rewrite !== undefined && !Rewrite.isOrdered(rewrite))
    return yield* new PurgeRefused({ reason: "rewrite" })
  const start = resume ? yield* statusOf(client) : yield* begin(client, graceMillis)
  yield* report({ _tag: "Step", step: "copies" })
  const purge = yield* awaitCopies(client, report)
  const members = yield* replaceFiles(client, purge, report)
  const { begunIndex, endedIndex, revision } = purge
  yield* Effect.flatMap(
    untilKnown(client, client.call("PurgeFinish", { begunIndex })),
    requirePurge
  )
  const wasFinished = resume && start.purge.stage === "finished"
  const result: Result = { revision, endedIndex, wasFinished, members, outOfReach }
  return result
})

const requirePurge = ({ purge, refusal, ...progress }: PurgeStatus) =>
  purge === undefined
    ? Effect.fail(new PurgeRefused({ reason: refusal ?? "notBegun" }))
    : Effect.succeed({ purge, ...progress })

const statusOf = (client: Client) =>
  Effect.flatMap(untilKnown(client, client.call("PurgeStatus")), requirePurge)

/** Waits for the keys that are due at the first attempt, for as long as the leader deletes keys. */
const begin = Effect.fnUntraced(function* (client: Client, graceMillis: number) {
  const now = yield* RunningClock.now
  let last = { dueMillis: Limits.deadlineMax, expiredCount: -1, atMillis: now() }
  while (now() - last.atMillis <= stallMillisMax) {
    const { dueMillis } = last
    const status = yield* untilKnown(client, client.call("PurgeBegin", { graceMillis, dueMillis }))
    if (status.backlog === undefined) return yield* requirePurge(status)
    if (status.backlog.expiredCount === last.expiredCount) yield* Effect.sleep(pollMillis)
    else last = { ...status.backlog, atMillis: now() }
  }
  return yield* awaitsSweep
})

/** Waits for the stage `files`. If a newer purge replaces this one, waits for the newer purge. */
const awaitCopies = Effect.fnUntraced(function* (client: Client, report: Procedure.Report<Event>) {
  const now = yield* RunningClock.now
  let last = { progress: "", atMillis: now() }
  let unhinderedAtMillis = now()
  for (;;) {
    const { obstacle, purge, work } = yield* statusOf(client)
    if (work === undefined) return purge
    const progress = work.activity === "grace" ? "" : `${work.activity} ${work.leftCount}`
    if (progress !== last.progress) last = { progress, atMillis: now() }
    if (obstacle === undefined) unhinderedAtMillis = now()
    const isStalled = now() - last.atMillis > stallMillisMax + leadersMax * purge.graceMillis
    if (isStalled || now() - unhinderedAtMillis > obstacleMillisMax) {
      const stall = `the leader makes no progress (${work.activity}); see \`sealog status\``
      return yield* new PurgeIncomplete({ problems: [obstacle ?? stall] })
    }
    yield* report({ _tag: "PurgeProgress", ...work })
    yield* pause(client, pollMillis, (state) => (state.purge?.endedIndex ?? 0) > purge.begunIndex)
  }
})

/** Replaces the old files of every member, and returns once the closing check has passed. */
const replaceFiles = Effect.fnUntraced(function* (
  client: Client,
  purge: Purge,
  report: Procedure.Report<Event>
) {
  const results = new Map<MemberId, RollingScrub.MemberResult>()
  for (let round = 1; ; round++) {
    yield* report({ _tag: "Step", step: "files" })
    const scrub = yield* RollingScrub.run(
      client,
      { again: false, through: purge.endedIndex },
      report
    )
    for (const member of scrub.members) {
      const earlier = results.get(member.memberId)
      results.set(
        member.memberId,
        member.wasClean ? { ...member, ...earlier } : { ...earlier, ...member }
      )
    }
    yield* report({ _tag: "Step", step: "check" })
    const audit = yield* untilKnown(client, client.call("ClusterAudit"))
    const problems = PurgeCheck.problemsOf(audit, purge)
    if (problems.length === 0) return audit.members.flatMap(({ id }) => results.get(id) ?? [])
    if (round === roundsMax) return yield* new PurgeIncomplete({ problems })
    yield* Effect.sleep(roundPauseMillis)
  }
})
