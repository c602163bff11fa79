/**
 * Scrubs the files of every member, one member after the other (SPEC §18).
 *
 * Two members never scrub at once, and the scrub succeeds only when every member is done. That includes
 * members that join meanwhile.
 * Proof: `test/layers/procedures/RollingScrub.test.ts`, `test/e2e/Scrub.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import { ScrubHeldUp, type ScrubSpaceLow } from "../../domain/encryption/scrub/Errors.ts"
import type { PlaintextKind, Planned } from "../../domain/encryption/scrub/ScrubPlan.ts"
import type { LogIndex, MemberId, NodeName } from "../../domain/Ids.ts"
import type { Report } from "./Procedure.ts"
import type { Client } from "./ProcedureClient.ts"
import * as ScrubWait from "./ScrubWait.ts"

export interface Options {
  /** Also scrubs members that were scrubbed since the cutover. */
  readonly again: boolean
  /** Scrubs only these members. Default: all. */
  readonly only?: ReadonlySet<MemberId>
  /**
   * A committed index. With it, the scrub runs in every phase, drops the log through this index, and skips
   * only members whose files are newer. A member that lacks space fails the scrub after the others are done.
   */
  readonly through?: LogIndex
  /** If false, a member that does not answer fails the scrub at once. Default: true. */
  readonly awaitsAnswer?: boolean
}

/** What happened to the files of one member. */
export type MemberResult = {
  /** The member's id. */
  readonly memberId: MemberId
  /** The member's name. */
  readonly nodeName: NodeName
  /** True if the member was skipped because it had already been scrubbed. */
  readonly wasClean: boolean
  /** The first entry that the member's log file ever held. */
  readonly logIndex: LogIndex
  /** The applied index when the member's state file was created. */
  readonly stateIndex: LogIndex
  /** How long the member took. */
  readonly millis: number
  /**
   * The plaintext that can still be in the member's files.
   * - `values`: values from before encryption, because no rewrite had ended when the state was copied.
   * - `names`: the names of keys, because the cluster's level could not seal them.
   * - `nodeKey`: the private key in `NODE-KEY`.
   */
  readonly stays: ReadonlyArray<PlaintextKind>
  /** True if the member deleted the state file that a repair had set aside. */
  readonly removedDamaged?: boolean
}

/** The outcome of a scrub of all members. */
export type Result = {
  /** The log index above which every entry is encrypted. */
  readonly cutoverIndex: LogIndex
  /** The outcome at each member. */
  readonly members: ReadonlyArray<MemberResult>
}

/**
 * The progress events of a scrub. `ScrubPlanned` is followed by two events for each member. `ScrubWaiting`
 * can come at any time, also first.
 */
export type Event =
  | {
      readonly _tag: "ScrubPlanned"
      /** The time of the most recent snapshot that any member has saved. */
      readonly savedAtMillis: number | undefined
      /** Present if the scrub will encrypt the names of keys on at least one member. */
      readonly sealsNames?: true
    }
  | {
      readonly _tag: "MemberScrubStarted"
      readonly nodeName: NodeName
      /**
       * Whether the member needs a scrub. If false, the member is already scrubbed and will probably be
       * skipped.
       */
      readonly isNeeded: boolean
      /** The free disk space that the scrub needs on this member. Sealing the names can need more. */
      readonly neededBytes: number
    }
  | { readonly _tag: "MemberScrubbed"; readonly member: MemberResult }
  | ScrubWait.Event

/** How often a scrub looks for members that have joined since its last plan. */
const roundsMax = 8

export const run = Effect.fnUntraced(function* (
  client: Client,
  options: Options,
  report: Report<Event>
) {
  const { only, through } = options
  const plan = yield* fetchPlan(client, options, report)
  const sealsNames = plan.members.some((member) => member.sealsNames === true)
  yield* report({
    _tag: "ScrubPlanned",
    savedAtMillis: plan.savedAtMillis,
    ...(sealsNames && { sealsNames })
  })
  const { cutoverIndex } = plan
  const members: Array<MemberResult> = []
  const isOpen = ({ id }: Planned) =>
    only?.has(id) !== false && !members.some(({ memberId }) => memberId === id)
  let open = plan.members.filter(isOpen)
  for (let round = 0; open.length > 0; round++) {
    if (round === roundsMax) {
      const detail = "it joined during the scrub"
      const nodes = open.map(({ nodeName }) => ({ nodeName, reason: "lagging" as const, detail }))
      return yield* new ScrubHeldUp({ cutoverIndex, nodes })
    }
    const refusals: Array<ScrubSpaceLow> = []
    for (const member of open) {
      yield* scrubMember(client, member, options, report).pipe(
        Effect.map((result) => members.push(result)),
        Effect.catchTag("ScrubSpaceLow", (refusal) =>
          through === undefined ? Effect.fail(refusal) : Effect.sync(() => refusals.push(refusal))
        )
      )
    }
    if (refusals[0] !== undefined) return yield* refusals[0]
    // With `again`, this plan would demand free space on the members that are done.
    open = (yield* fetchPlan(client, { ...options, again: false }, report)).members.filter(isOpen)
  }
  const result: Result = { cutoverIndex, members }
  return result
})

/** Like `run`, but ends as soon as a member does not answer. The result lists the members that were done. */
export const runWhileAllAnswer: typeof run = (client, options, report) =>
  Effect.suspend(() => {
    const members: Array<MemberResult> = []
    const scrub = run(client, { ...options, awaitsAnswer: false }, (event) => {
      if (event._tag === "MemberScrubbed") members.push(event.member)
      return report(event)
    })
    return Effect.catchTag(scrub, "ScrubHeldUp", (failure) =>
      failure.nodes.some(({ reason }) => reason === "silent")
        ? Effect.succeed({ cutoverIndex: failure.cutoverIndex, members })
        : Effect.fail(failure)
    )
  })

const scrubMember = Effect.fnUntraced(function* (
  client: Client,
  { id: memberId, isClean, neededBytes, nodeName }: Planned,
  { again, awaitsAnswer, through }: Options,
  report: Report<Event>
) {
  yield* report({ _tag: "MemberScrubStarted", nodeName, isNeeded: again || !isClean, neededBytes })
  const startedAt = yield* Clock.currentTimeMillis
  const outcome = yield* ScrubWait.run(
    client,
    client.call("ScrubMember", { memberId, again, ...(through !== undefined && { through }) }),
    report,
    { awaitsAnswer, nodeName }
  )
  const millis = (yield* Clock.currentTimeMillis) - startedAt
  const member: MemberResult = { memberId, nodeName, ...outcome, millis }
  yield* report({ _tag: "MemberScrubbed", member })
  return member
})

/** Fails if a member is silent or lags, or has no room. */
export const fetchPlan = (
  client: Client,
  { again, awaitsAnswer, through }: Options,
  report: Report<Event>
) =>
  ScrubWait.run(
    client,
    client.call("ScrubPlan", { again, ...(through !== undefined && { through }) }),
    report,
    { awaitsAnswer }
  )
