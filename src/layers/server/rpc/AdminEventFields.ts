/**
 * Extracts the subject and the outcome of an administrative request, for the node's `Administered` event.
 *
 * Only names and ids are logged, because some requests carry cryptographic keys.
 * Proof: `AdminEventFields.test.ts`, `test/e2e/Log.test.ts`.
 */
import * as Exit from "effect/Exit"
import * as Result from "effect/Result"

const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null

/** The payload fields that can identify what a request changes. */
const subjects = ["nodeName", "name", "names", "purpose", "keyId"] as const

/**
 * Returns the name or id of what the request changes: a member, a client, KEK slots or a data key. Returns
 * `undefined` for a request about the whole cluster.
 */
export function subjectOf(payload: unknown): string | undefined {
  if (!isRecord(payload)) return undefined
  const field = subjects.find((name) => payload[name] !== undefined)
  return field === undefined ? subjectOf(payload.slot) : String(payload[field])
}

/**
 * Returns the outcome as text for the event. A success is "done", or "was so already" if there was nothing to
 * change. A failure is the tag of its error, or "not answered" if there is no tagged error.
 */
export function outcomeOf(exit: Exit.Exit<unknown, unknown>): string {
  if (Exit.isSuccess(exit)) {
    const answer = isRecord(exit.value) ? exit.value : {}
    const wasAlready = Object.entries(answer).some(
      ([name, value]) => name.startsWith("wasAlready") && value === true
    )
    return wasAlready ? "was so already" : "done"
  }
  const failure = Result.getOrUndefined(Exit.findError(exit))
  return isRecord(failure) && typeof failure._tag === "string" ? failure._tag : "not answered"
}
