/**
 * The procedures that have begun in a cluster and have not ended, and the commands that end them (SPEC §18).
 *
 * The list follows from the replicated state and from the history of a node's files. So it does not depend on
 * the command that began a procedure, and it also has the procedures that are still running.
 * Proof: `Unfinished.test.ts`, `test/simulation/operators/`, `test/e2e/Unfinished.test.ts`.
 */

import * as Schema from "effect/Schema"
import * as FullRotation from "../../encryption/FullRotation.ts"
import type * as SidecarState from "../../encryption/SidecarState.ts"
import * as SlottedDek from "../../encryption/SlottedDek.ts"
import * as ScrubPlan from "../../encryption/scrub/ScrubPlan.ts"
import type { LogIndex, NodeName } from "../../Ids.ts"
import * as Level from "../../membership/level/Level.ts"
import * as ClusterKeyId from "../../membership/members/ClusterKeyId.ts"
import type { Members } from "../../membership/members/Members.ts"
import * as ShellCommand from "../../ShellCommand.ts"
import type { Purge } from "../../storage/PurgeRecord.ts"
import * as RewriteRecord from "../../storage/RewriteRecord.ts"

/** A procedure that has not ended. */
export const Unfinished = Schema.Struct({
  /**
   * The missing step: `cutover`, `rewrite`, `scrub`, `reseal`, `rotation`, `keyReplacement`, `compact` or
   * `promotion`. More may follow.
   */
  step: Schema.String,
  /** What is missing, as a sentence. */
  detail: Schema.String,
  /** The command that ends the procedure. */
  command: Schema.String
})
export type Unfinished = typeof Unfinished.Type

export interface Facts {
  readonly nodeName: NodeName
  readonly members: Members
  readonly purge?: Purge | undefined
  readonly rotation?: FullRotation.FullRotation | undefined
  readonly sidecar: SidecarState.SidecarState
  /** The latest rewrite, if any. */
  readonly resealing: RewriteRecord.Resealing | undefined
  /** The index at which this node last saw a KEK removed, or 0. */
  readonly kekRemovedIndex: LogIndex
  /** Reads the disk, so it is called only when the answer matters. */
  readonly writtenAnew: () => ScrubPlan.WrittenAnew
  /** Whether the state file has ever held the name of a key in plaintext. */
  readonly mayHoldNames: () => boolean
}

/** Returns the unfinished procedures, as one node sees them. */
export function of(facts: Facts): ReadonlyArray<Unfinished> {
  const encryption = encryptionOf(facts)
  return [
    ...(encryption.length > 0 ? encryption : rewriteOf(facts)),
    ...keyReplacementOf(facts),
    ...compactionOf(facts),
    ...promotionsOf(facts),
    ...purgeOf(facts)
  ]
}

/**
 * Combines the lists of several members. Only `scrub` and `compact` concern one member's files. The other
 * steps come from the member that has applied the most entries, because a lagging member would list steps
 * that have ended.
 */
export function among(
  statuses: ReadonlyArray<{
    readonly appliedIndex: number
    readonly unfinished?: ReadonlyArray<Unfinished>
  }>
): ReadonlyArray<Unfinished> {
  // A damaged member reports no list, not even an empty one.
  const lists = statuses
    .toSorted((a, b) => b.appliedIndex - a.appliedIndex)
    .flatMap(({ unfinished }) => (unfinished === undefined ? [] : [unfinished]))
  const [newest = [], ...others] = lists
  return [...newest, ...others.flat().filter(({ step }) => step === "scrub" || step === "compact")]
}

/** Whether `sealog encryption enable` performs this step. */
export const isOfEncryption = (step: string | undefined): boolean =>
  step === "cutover" || step === "rewrite" || step === "scrub"

function encryptionOf(facts: Facts): ReadonlyArray<Unfinished> {
  const { members, nodeName, sidecar } = facts
  const clearUntil = facts.resealing?.clearUntil || 0
  const { raftEnvelopeCutoverIndex: cutoverIndex, storageEnvelopeIndex } = sidecar
  if (storageEnvelopeIndex === 0) return []
  const missing = (step: string, what: string) => [
    { step, detail: `encryption is unfinished: ${what}`, command: "sealog encryption enable" }
  ]
  if (!members.isSealedFromStart) {
    if (cutoverIndex === 0) return missing("cutover", "the log is still written in plaintext")
    if (clearUntil === 0) return missing("rewrite", "older values may still be in plaintext")
    if (!ScrubPlan.isClean(facts.writtenAnew(), { cutoverIndex, sealedSince: clearUntil })) {
      return missing("scrub", `the files of ${nodeName} may still hold plaintext`)
    }
  }
  return members.level < Level.sealedNames || facts.mayHoldNames()
    ? missing("scrub", `the files of ${nodeName} may hold the names of keys in plaintext`)
    : []
}

/** A rewrite in a store that holds no plaintext. A full rotation includes its rewrite. */
function rewriteOf({
  nodeName,
  resealing,
  rotation,
  writtenAnew
}: Facts): ReadonlyArray<Unfinished> {
  if (FullRotation.isRunning(rotation)) {
    const detail = "a rotation is unfinished: the old data keys may still encrypt data"
    return [{ step: "rotation", detail, command: "sealog encryption rotate" }]
  }
  const missing = (step: string, what: string) => [
    {
      step,
      detail: `a rewrite is unfinished: ${what} may still be under an old data key`,
      command: "sealog encryption rewrite"
    }
  ]
  if (resealing?.endedIndex === 0) return missing("reseal", "older values")
  return RewriteRecord.awaitsCopy(resealing, () => writtenAnew().state)
    ? missing("compact", `values in the files of ${nodeName}`)
    : []
}

export function keyReplacementOf({
  members,
  sidecar
}: Pick<Facts, "members" | "sidecar">): ReadonlyArray<Unfinished> {
  if (sidecar.rewrappedIndex === 0) return []
  const isExposed = (id: number | undefined) =>
    sidecar.keys.some((key) => key.id === id && SlottedDek.read(key.wrapped)?.isExposed === true)
  const exposed = (what: string, command: string) => ({
    step: "keyReplacement",
    detail: `a removed KEK or a compromised member exposes ${what}, which is still in use`,
    command
  })
  // Earlier releases ended a removal without renewing the cluster key. Leave that key alone while the
  // cluster may still have such members.
  const hasClusterKey = members.level >= Level.datedKeys
  return [
    ...(["storage", "raft"] as const)
      .filter((purpose) => isExposed(sidecar.active[purpose]))
      .map((purpose) =>
        exposed(`the ${purpose} data key`, `sealog encryption rotate-dek --purpose ${purpose}`)
      ),
    ...(hasClusterKey && isExposed(ClusterKeyId.clusterKeyIdOf(members, sidecar))
      ? [exposed("the key of the cluster's fingerprint", "sealog access renew-key")]
      : [])
  ]
}

const compactionOf = ({
  kekRemovedIndex,
  nodeName,
  writtenAnew
}: Facts): ReadonlyArray<Unfinished> =>
  kekRemovedIndex > 0 && !ScrubPlan.isRenewed(writtenAnew(), kekRemovedIndex)
    ? [
        {
          step: "compact",
          detail: `a removed KEK may still decrypt the files of ${nodeName}`,
          command: "sealog compact"
        }
      ]
    : []

const promotionsOf = ({ members }: Facts): ReadonlyArray<Unfinished> =>
  [...members.byId.values()]
    .filter(({ isJoining }) => isJoining)
    .map(({ nodeName }) => ({
      step: "promotion",
      detail: `${nodeName} is still a learner, and becomes a voter once it runs and has caught up; if it is lost, remove it instead`,
      command: ShellCommand.withName("sealog member promote", nodeName)
    }))

function purgeOf({ purge }: Facts): ReadonlyArray<Unfinished> {
  if (purge === undefined || purge.stage === "finished") return []
  const detail = `a purge is unfinished: data that was deleted up to revision ${purge.revision} may still be in the files`
  return [{ step: "purge", detail, command: "sealog purge --resume" }]
}
