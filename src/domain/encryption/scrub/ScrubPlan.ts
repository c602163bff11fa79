/**
 * Plans a scrub: which members scrub their files, and in which order (SPEC §18).
 *
 * Planning fails if a member still needs log entries that the other members would discard, or if a disk has
 * no room for the new files. Proof: `test/domain/encryption/scrub/ScrubPlan.test.ts`.
 */
import * as Result from "effect/Result"
import type { LogIndex, MemberId, NodeName } from "../../Ids.ts"
import * as Position from "../../replication/raft/Position.ts"
import { ScrubHeldUp, ScrubSpaceLow, ScrubTooEarly } from "./Errors.ts"

/** A member's report on its own files. */
export interface Readiness {
  /** True if both files (log and state) were scrubbed after encryption began, or never held plaintext. */
  readonly isClean: boolean
  /** True if the state file might hold the names of keys in plaintext. A scrub encrypts these names. */
  readonly sealsNames?: boolean
  /** The space that the new files need beside the old files. Sealing the names can need more. */
  readonly neededBytes: number
  /** The free disk space, minus the space that the node must keep free. */
  readonly freeBytes: number
  /**
   * The time of the last backup (`snapshot save`) that was taken from this member. The field is absent if
   * there has been no backup since the member started.
   */
  readonly savedAtMillis?: number
  /** True while the member scrubs its files, or is about to. */
  readonly isScrubbing?: boolean
  /** When the files were last replaced, or 0. */
  readonly writtenAnew: { readonly log: LogIndex; readonly state: LogIndex }
}

export interface Request {
  /** Scrubs a member even if it is already clean. */
  readonly again: boolean
  /**
   * A committed index. With it, the scrub runs in every phase, and drops the log through this index. A member
   * then counts as clean if {@link isRenewed} holds, which says nothing about plaintext.
   */
  readonly through?: LogIndex
}

/** The kinds of plaintext that a member's files can still hold after a scrub. */
export const plaintextKinds = ["values", "names", "nodeKey"] as const
/** A kind of plaintext that a member can still hold. */
export type PlaintextKind = (typeof plaintextKinds)[number]

type Unanswered = Pick<ScrubHeldUp["nodes"][number], "detail"> & {
  readonly reason: "silent"
}

/** The leader's view of a member. */
export interface Seen {
  readonly id: MemberId
  readonly nodeName: NodeName
  readonly isLeader: boolean
  /** The last log index that the member is known to have. */
  readonly match: LogIndex
  readonly answer: Readiness | Unanswered
}

export interface Planned {
  readonly id: MemberId
  readonly nodeName: NodeName
  readonly isClean: boolean
  readonly sealsNames?: boolean
  readonly neededBytes: number
}

export type Refusal = ScrubHeldUp | ScrubSpaceLow | ScrubTooEarly

/** The log index at which each file was last scrubbed, or `undefined` for a file that was never scrubbed. */
export interface WrittenAnew {
  readonly log: LogIndex | undefined
  readonly state: LogIndex | undefined
}

/**
 * Returns whether the log file and the state file were both scrubbed after they last held plaintext.
 * `cutoverIndex` is the index of the log's last plaintext entry. `sealedSince` is the index from which all
 * data in the state is encrypted.
 */
export const isClean = (
  { log, state }: WrittenAnew,
  { cutoverIndex, sealedSince }: { readonly cutoverIndex: LogIndex; readonly sealedSince: LogIndex }
): boolean =>
  cutoverIndex !== 0 &&
  log !== undefined &&
  log > cutoverIndex &&
  state !== undefined &&
  state >= sealedSince

/** Returns whether neither file has a trace of anything that the entries up to `through` have removed. */
export const isRenewed = ({ log, state }: WrittenAnew, through: LogIndex): boolean =>
  (log ?? 0) > through && (state ?? 0) >= through

const isAnswered = (answer: Seen["answer"]): answer is Readiness => "isClean" in answer

/** Returns the time of the latest backup (`snapshot save`) that was taken from any of these members. */
export function lastSavedOf(members: ReadonlyArray<Seen>): number | undefined {
  const times = members.flatMap(({ answer }) =>
    isAnswered(answer) ? (answer.savedAtMillis ?? []) : []
  )
  return times.length === 0 ? undefined : Math.max(...times)
}

/**
 * Returns the members that are being scrubbed. Fails if a member did not answer, because that member might be
 * one of them.
 */
export function scrubbingOf(
  members: ReadonlyArray<Seen>,
  cutoverIndex: LogIndex
): Result.Result<ReadonlyArray<Seen>, ScrubHeldUp> {
  const nodes = members.flatMap(({ answer, nodeName }) =>
    isAnswered(answer) ? [] : [{ nodeName, ...answer }]
  )
  if (nodes.length > 0) return Result.fail(new ScrubHeldUp({ cutoverIndex, nodes }))
  return Result.succeed(members.filter(({ answer }) => isAnswered(answer) && answer.isScrubbing))
}

/**
 * Returns the index of the last log entry that a scrub discards. The entries up to this index are plaintext,
 * or are sealed under an old raft key.
 */
export const forgottenThrough = (cutoverIndex: LogIndex, raftKeySince: LogIndex): LogIndex =>
  cutoverIndex === 0 ? cutoverIndex : Position.larger(cutoverIndex, raftKeySince)

/**
 * Returns the order in which the members scrub their files, or the reason why they cannot. A leader must hand
 * over the leadership before it scrubs its own files. The leader therefore comes last, so that only one
 * hand-over is needed.
 */
export function planOf(
  members: ReadonlyArray<Seen>,
  {
    again,
    cutoverIndex,
    renewedThrough,
    through
  }: {
    readonly again: boolean
    readonly cutoverIndex: LogIndex
    readonly through: LogIndex
    /** `Request.through`. Each member then checks its own space, because it can free some first. */
    readonly renewedThrough?: LogIndex | undefined
  }
): Result.Result<ReadonlyArray<Planned>, Refusal> {
  const isRenewal = renewedThrough !== undefined
  if (cutoverIndex === 0 && !isRenewal) return Result.fail(new ScrubTooEarly({}))
  const nodes = members.flatMap(({ answer, match, nodeName }): ScrubHeldUp["nodes"] => {
    if (!isAnswered(answer)) return [{ nodeName, ...answer }]
    return match < through ? [{ nodeName, reason: "lagging" }] : []
  })
  if (nodes.length > 0) return Result.fail(new ScrubHeldUp({ cutoverIndex, nodes }))
  const plan: Array<Planned> = []
  for (const { answer, id, nodeName } of members.toSorted(leaderLast)) {
    if (!isAnswered(answer)) continue
    const { freeBytes, neededBytes, sealsNames, writtenAnew } = answer
    const isClean = isRenewal ? isRenewed(writtenAnew, renewedThrough) : answer.isClean
    if (!isRenewal && (again || !isClean) && freeBytes < neededBytes) {
      return Result.fail(new ScrubSpaceLow({ nodeName, neededBytes, freeBytes }))
    }
    plan.push({ id, nodeName, isClean, neededBytes, ...(sealsNames && { sealsNames }) })
  }
  return Result.succeed(plan)
}

const leaderLast = (a: Seen, b: Seen): number =>
  Number(a.isLeader) - Number(b.isLeader) || a.id - b.id
