/**
 * The checks at the end of a cutover episode, in addition to the check of the history
 * (SPEC §11, §19: I7, I12).
 *
 * The functions are pure, and they check every node. Proof: `test/nemesis/CutoverFindings.test.ts`.
 */
import type { Search } from "./Canaries.ts"
import type { Call } from "./History.ts"
import { type FailedAttempt, inFlight } from "./Recorder.ts"
import type { State } from "./Stopped.ts"
import { leasePrefix } from "./Witnessed.ts"

/** A node's final status, and its answer to a repeated cutover request. */
export interface View {
  readonly nodeName: string
  readonly phase: number
  readonly cutoverIndex: number
  readonly isBarrierClosed: boolean
  readonly isWrapFlagSet: boolean
  readonly answeredIndex: number
}

/** Returns one sentence for each violation. `cutoverIndex` is the index that the operator received. */
export function findings(observations: {
  readonly cutoverIndex: number
  readonly views: ReadonlyArray<View>
  readonly searches: ReadonlyArray<Search>
  readonly states: ReadonlyArray<Pick<State, "nodeName" | "sealsNames">>
}): ReadonlyArray<string> {
  const { cutoverIndex, searches, states, views } = observations
  const sealsNames = ({ nodeName }: Search) =>
    states.some((state) => state.nodeName === nodeName && state.sealsNames)
  return [
    ...views.flatMap((view) => viewFindings(view, cutoverIndex)),
    ...searches.flatMap((search) => searchFindings(search, sealsNames(search)))
  ]
}

/** Returns whether the search finds the phase 0 value in every state. Call it before the rewrite. */
export const hasTeeth = (searches: ReadonlyArray<Search>): boolean =>
  searches.every(({ plainValue }) => plainValue.inState)

function viewFindings(view: View, cutoverIndex: number): ReadonlyArray<string> {
  const { nodeName } = view
  return [
    ...(view.phase === 2 ? [] : [`${nodeName} is in phase ${view.phase} after the cutover`]),
    ...(view.cutoverIndex === cutoverIndex
      ? []
      : [`${nodeName} has cutover index ${view.cutoverIndex}, and ${cutoverIndex} was answered`]),
    ...(view.answeredIndex === cutoverIndex
      ? []
      : [
          `${nodeName} answered ${view.answeredIndex} when asked again, and before ${cutoverIndex}`
        ]),
    ...(view.isBarrierClosed ? [`the barrier of ${nodeName} is closed`] : []),
    ...(view.isWrapFlagSet ? [] : [`the wrap flag of ${nodeName} is not set`])
  ]
}

/** A state file from phase 0 stores plaintext names. A node that has installed a snapshot can seal them. */
function searchFindings(search: Search, sealsNames: boolean): ReadonlyArray<string> {
  const { nodeName, sealedKey, sealedValue } = search
  return [
    ...(sealsNames && sealedKey.inState
      ? [`a key is in plaintext in the state of ${nodeName}, which seals its names`]
      : []),
    ...(sealsNames || sealedKey.inState
      ? []
      : [`a key is not found in the state of ${nodeName}: the search proves nothing`]),
    ...(sealedValue.inState
      ? [`a value written after the cutover is in plaintext in the state of ${nodeName}`]
      : []),
    ...(sealedValue.inLog
      ? [`a value written after the cutover is in plaintext in the log of ${nodeName}`]
      : []),
    ...(sealedKey.inLog
      ? [`a key written after the cutover is in plaintext in the log of ${nodeName}`]
      : []),
    ...(search.isTold ? [`${nodeName} has logged a key or a value`] : [])
  ]
}

/**
 * The errors that a single attempt may return: the node is down or too slow, the leader was lost with the
 * request, or another leader's entry replaced the write.
 *
 * No other error is allowed, because a node waits out an election or a cutover until its time-out.
 */
const allowedErrors: ReadonlySet<string> = new Set([
  ...["ConnectionLost", "EndpointUnreachable", "LeaderLost", "ProposalSuperseded"]
])

/** Returns the errors that clients must not receive, and the session writes that failed despite retries. */
export function clientErrors(
  calls: ReadonlyArray<Call>,
  failedAttempts: ReadonlyArray<FailedAttempt>
): ReadonlyArray<string> {
  const isForbidden = ({ reason }: { readonly reason: string }) =>
    !allowedErrors.has(reason.split(":", 1)[0]!)
  const callErrors = calls.flatMap(({ client, end, isInSession, writes }) => {
    if (end._tag === "Answered" || end.reason === inFlight) return []
    // `LeaseUnknown` is allowed only for a put under a lease.
    const isUnderLease = writes.some(({ key }) => key.startsWith(leasePrefix))
    if (isUnderLease && end.reason.startsWith("LeaseUnknown:")) return []
    return isInSession || isForbidden(end) ? [`${client}: ${end.reason}`] : []
  })
  const attemptErrors = failedAttempts
    .filter(isForbidden)
    .map(({ client, reason }) => `an attempt of ${client}: ${reason}`)
  return [...callErrors, ...attemptErrors]
}
