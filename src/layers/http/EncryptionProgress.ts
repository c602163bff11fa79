/**
 * Tells an encryption that is running from one that has stopped, for the page of `sealog ui`.
 *
 * The cluster does not record whether a command is still running. The nodes report their present work, but
 * report none between two steps or two members. So a run counts as stopped only after a time without work.
 * Proof: `test/layers/http/EncryptionProgress.test.ts`.
 */
import type { NodeStatus } from "../../domain/server/api/AdminApi.ts"
import type { MemberStatus } from "../../domain/server/api/MemberApi.ts"
import * as EncryptEverything from "../procedures/EncryptEverything.ts"

/** How long a run may show no work. It covers a transfer of the leadership, and the copy of a log. */
export const idleMillisMax = 10_000

export interface Progress {
  readonly step: EncryptEverything.StepName
  /** False between two steps or two members. `step` is then the first step that is not complete. */
  readonly isWorking: boolean
  readonly detail?: string
}

/** The answers of one poll, and the steps that they show to be complete. */
export interface Poll {
  readonly members: ReadonlyArray<MemberStatus>
  readonly statuses: ReadonlyArray<NodeStatus>
  readonly completedSteps: ReadonlyArray<EncryptEverything.StepName>
  /** Whether the encryption has begun, and a step before the audit is left. */
  readonly isUnfinished: boolean
}

/** Follows the polls of one cluster. Mutable. */
export class Tracker {
  /** The furthest point that any poll has shown. */
  private mark: number | undefined
  private workedAtMillis = Number.NEGATIVE_INFINITY

  /** Returns `undefined` if no encryption and no audit is running. */
  observe(poll: Poll, nowMillis: number): Progress | undefined {
    const { completedSteps, isUnfinished, members, statuses } = poll
    // A short step begins and ends between two polls. The phase counts too, because the statuses can be
    // newer than the list of steps.
    const mark = completedSteps.length + Math.max(0, ...statuses.map(({ phase }) => phase))
    const hasAdvanced = mark > (this.mark ?? mark)
    this.mark = Math.max(mark, this.mark ?? mark)
    if (!isUnfinished) return auditOf(statuses)
    const work = scrubOf(poll)
    if (work !== undefined || hasAdvanced) this.workedAtMillis = nowMillis
    if (work !== undefined) return work
    // No step can begin without every member.
    if (statuses.length < members.length) return undefined
    if (nowMillis - this.workedAtMillis >= idleMillisMax) return undefined
    const step = EncryptEverything.steps.find((name) => !completedSteps.includes(name))
    // The statuses, which still miss a scrub, can be older than the list of steps.
    return { step: step === undefined || step === "audit" ? "scrub" : step, isWorking: false }
  }
}

/** Describes how many rows a step has read. */
export const countTextOf = (pass: {
  readonly seenCount: number
  readonly rowCount: number
}): string =>
  `${pass.seenCount.toLocaleString("en")} of about ${pass.rowCount.toLocaleString("en")}`

/** A scrub before the rewrite must be repeated, so it does not count. */
function scrubOf({ completedSteps, statuses }: Poll): Progress | undefined {
  if (!completedSteps.includes("cutover") || !completedSteps.includes("rewrite")) return undefined
  const member = statuses.find(({ scrub, scrubWaitsFor }) => scrub ?? scrubWaitsFor)
  if (member === undefined) return undefined
  const { nodeName, scrub } = member
  const detail = scrub === undefined ? nodeName : `${nodeName}, ${countTextOf(scrub)}`
  return { step: "scrub", isWorking: true, detail }
}

const auditOf = (statuses: Poll["statuses"]): Progress | undefined =>
  statuses.some(({ audit }) => audit !== undefined) ? { step: "audit", isWorking: true } : undefined
