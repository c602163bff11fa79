/**
 * Checks a history: each key is linearizable, the revisions form one sequence, and each session write is
 * applied once (SPEC §7, §19: I10). Also checks the recorded watches, leases and locks (§22, §23).
 *
 * The judge is pure and never guesses: a history that exceeds the work limit is undecided.
 * Proof: `test/nemesis/Judge.test.ts`.
 */
import * as Checker from "../linearizability/Checker.ts"
import * as Explanation from "../linearizability/Explanation.ts"
import * as KvModel from "../linearizability/KvModel.ts"
import { type Call, operationsOf } from "./History.ts"
import * as LeaseJudge from "./LeaseJudge.ts"
import * as LockJudge from "./LockJudge.ts"
import * as Revisions from "./Revisions.ts"
import * as WatchJudge from "./WatchJudge.ts"
import * as Witnessed from "./Witnessed.ts"

export interface Verdict {
  /** One explanation for each violation. */
  readonly violations: ReadonlyArray<string>
  readonly isUndecided: boolean
}

const findingsShownMax = 10

/** `lastRevision` is the store's revision after all clients stopped, or `undefined` if it is unknown. */
export function judge(
  calls: ReadonlyArray<Call>,
  lastRevision: number | undefined,
  {
    witnessed = Witnessed.nothing,
    ...options
  }: { readonly workMax?: number; readonly witnessed?: Witnessed.Witnessed | undefined } = {}
): Verdict {
  const operations = operationsOf(calls)
  const verdict = Checker.check({
    ...{ model: KvModel.model, operations, keyOf: KvModel.keyOf },
    likenessOf: KvModel.likenessIn(operations),
    ...options
  })
  const wrongAnswers = calls.flatMap(({ client, end }) => {
    const reason = end._tag === "Answered" ? end.answer.wrong : undefined
    return reason === undefined ? [] : [`client ${client}: ${reason}`]
  })
  const revisionsWithoutCall = Witnessed.revisionsBeside(witnessed)
  return {
    violations: [
      ...(verdict._tag === "Violation" ? [Explanation.text(KvModel.model, verdict.violation)] : []),
      ...truncate([
        ...wrongAnswers,
        ...Revisions.findings(calls, lastRevision, revisionsWithoutCall)
      ]),
      ...truncate(WatchJudge.findings(calls, witnessed.watched)),
      ...truncate(LeaseJudge.findings(calls, witnessed)),
      ...truncate(LockJudge.findings(witnessed))
    ],
    isUndecided: verdict._tag === "Undecided"
  }
}

const truncate = (findings: ReadonlyArray<string>): ReadonlyArray<string> => {
  const more = findings.length - findingsShownMax
  return [
    ...findings.slice(0, findingsShownMax),
    ...(more > 0 ? [`… and ${more} more findings`] : [])
  ]
}
