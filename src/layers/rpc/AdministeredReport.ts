/**
 * What the log says of a change that somebody has asked for: of whom or what, and what became of it.
 *
 * Of the request only names and ids are told: some requests carry keys. Proof: `AdministeredReport.test.ts`,
 * `test/e2e/Log.test.ts`.
 */
import * as Exit from "effect/Exit"
import * as Result from "effect/Result"

const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null

/** In which field a request has it. */
const subjects = ["nodeName", "name", "names", "purpose", "keyId"] as const

/** A member, a client, KEK slots, or a data key; `undefined` if the request is about the whole cluster. */
export function subjectOf(payload: unknown): string | undefined {
  if (!isRecord(payload)) return undefined
  const field = subjects.find((name) => payload[name] !== undefined)
  return field === undefined ? subjectOf(payload.slot) : String(payload[field])
}

/** `done`, `was so already`, or the name of an error. */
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
