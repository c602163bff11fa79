/**
 * Which members are to write their files anew, in which order, and what stands against it (SPEC §18).
 *
 * What must never happen here: a plan while a member needs entries that the others would forget; one that a
 * disk has no room for. Proof: `test/domain/scrub/ScrubPlan.test.ts`.
 */
import * as Result from "effect/Result"
import type { LogIndex, MemberId, NodeName } from "../Ids.ts"
import * as Position from "../raft/Position.ts"
import { ScrubHeldUp, ScrubSpaceLow, ScrubTooEarly } from "./Errors.ts"

/** What a member says of itself. */
export interface Readiness {
  /** Both files were written anew after the cutover, or have never held plaintext. */
  readonly isClean: boolean
  /** What the new files take beside the old ones, about. */
  readonly neededBytes: number
  /** Beside what the node keeps free. */
  readonly freeBytes: number
  /** When it last gave a snapshot file out; absent if it has not since its start. */
  readonly savedAtMillis?: number
}

type Unanswered = Pick<ScrubHeldUp["nodes"][number], "detail"> & {
  readonly reason: "outdated" | "silent"
}

/** As the leader sees it. */
export interface Seen {
  readonly id: MemberId
  readonly nodeName: NodeName
  readonly isLeader: boolean
  /** Up to where it has the log. */
  readonly match: LogIndex
  readonly answer: Readiness | Unanswered
}

export interface Planned {
  readonly id: MemberId
  readonly nodeName: NodeName
  readonly isClean: boolean
  readonly neededBytes: number
}

export type Refusal = ScrubHeldUp | ScrubSpaceLow | ScrubTooEarly

/** Of both files, `undefined` of a first one. */
export interface WrittenAnew {
  readonly log: LogIndex | undefined
  readonly state: LogIndex | undefined
}

/** `sealedSince`: the index from which on the state has had nothing that a new file must not hold. */
export const isClean = (
  { log, state }: WrittenAnew,
  { cutoverIndex, sealedSince }: { readonly cutoverIndex: LogIndex; readonly sealedSince: LogIndex }
): boolean => log !== undefined && log > cutoverIndex && state !== undefined && state >= sealedSince

const isAnswered = (answer: Seen["answer"]): answer is Readiness => "isClean" in answer

/** The newest snapshot file that any of them has given out. */
export function lastSavedOf(members: ReadonlyArray<Seen>): number | undefined {
  const times = members.flatMap(({ answer }) =>
    isAnswered(answer) ? (answer.savedAtMillis ?? []) : []
  )
  return times.length === 0 ? undefined : Math.max(...times)
}

/** Up to this entry the log is in clear, or under a raft DEK that is active no more: it is forgotten. */
export const forgottenThrough = (cutoverIndex: LogIndex, raftKeySince: LogIndex): LogIndex =>
  cutoverIndex === 0 ? cutoverIndex : Position.larger(cutoverIndex, raftKeySince)

/** The leader comes last: so it hands over to a member that is done, and only once. */
export function planOf(
  members: ReadonlyArray<Seen>,
  {
    again,
    cutoverIndex,
    through
  }: { readonly again: boolean; readonly cutoverIndex: LogIndex; readonly through: LogIndex }
): Result.Result<ReadonlyArray<Planned>, Refusal> {
  if (cutoverIndex === 0) return Result.fail(new ScrubTooEarly({}))
  const nodes = members.flatMap(({ answer, match, nodeName }): ScrubHeldUp["nodes"] => {
    if (!isAnswered(answer)) return [{ nodeName, ...answer }]
    return match < through ? [{ nodeName, reason: "lagging" }] : []
  })
  if (nodes.length > 0) return Result.fail(new ScrubHeldUp({ cutoverIndex, nodes }))
  const planned: Array<Planned> = []
  for (const { answer, id, nodeName } of members.toSorted(leaderLast)) {
    if (!isAnswered(answer)) continue
    const { freeBytes, isClean, neededBytes } = answer
    if ((again || !isClean) && freeBytes < neededBytes) {
      return Result.fail(new ScrubSpaceLow({ nodeName, neededBytes, freeBytes }))
    }
    planned.push({ id, nodeName, isClean, neededBytes })
  }
  return Result.succeed(planned)
}

const leaderLast = (a: Seen, b: Seen): number =>
  Number(a.isLeader) - Number(b.isLeader) || a.id - b.id
