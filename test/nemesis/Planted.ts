/**
 * Bugs that a test can plant in the recorder or in the nodes, to show that the judge detects them. They are
 * not part of the product, and are active only with `--planted`.
 */
import * as Effect from "effect/Effect"
import type { Answer, Asked, Call } from "./History.ts"

/**
 * In the recorder: a read returns an old value; a write is acknowledged but never sent. In the nodes
 * (`NodePlanted`): watchers miss some changes; leases expire too early.
 */
export const lies = ["stale-read", "lost-write", "untold-change", "short-lease"] as const
export type PlantedLie = (typeof lies)[number]

/**
 * - `early-canary`: values that must be encrypted are written before the cutover.
 * - `other-index`: one node reports a different cutover index.
 * - `other-marker`: the logs are checked against a marker index that is one too low.
 * - `other-state`: one node has a different state.
 * - `impatient-node`: all nodes time out before a transient condition has passed.
 */
export const cutoverLies = [
  "early-canary",
  "other-index",
  "other-marker",
  "other-state",
  "impatient-node"
] as const
export type PlantedCutoverLie = (typeof cutoverLies)[number]

export interface Lie {
  /** Returns an effect to run instead of the call, or `undefined` to run the call. */
  readonly insteadOf: (
    asked: Asked,
    calls: ReadonlyArray<Call>
  ) => Effect.Effect<Answer> | undefined
  readonly told: (asked: Asked, answer: Answer, calls: ReadonlyArray<Call>) => Answer
}

/** The bug repeats at this interval, because a lost write that is overwritten unread cannot be detected. */
const everyCalls = 40

export function lie(planted: PlantedLie | undefined): Lie {
  let nextAt = everyCalls
  const isTime = (calls: ReadonlyArray<Call>, which: PlantedLie) =>
    planted === which && calls.length >= nextAt
  return {
    insteadOf: ({ writes }, calls) => {
      const [first] = writes
      if (!isTime(calls, "lost-write") || writes.length !== 1 || first?._tag !== "Put") {
        return undefined
      }
      nextAt = calls.length + everyCalls
      return Effect.succeed({ parts: [{ input: first, output: { _tag: "Written" } }] })
    },
    told: (_request, answer, calls) => {
      const [part] = answer.parts
      if (!isTime(calls, "stale-read") || part?.output._tag !== "Found") return answer
      const { key } = part.input
      const older = calls
        .flatMap(({ end }) => (end._tag === "Answered" ? end.answer.parts : []))
        .find(({ input, output }) => input.key === key && output._tag === "Found")
      if (older === undefined || older.output._tag !== "Found") return answer
      if (older.output.value === part.output.value) return answer
      nextAt = calls.length + everyCalls
      return { parts: [{ input: part.input, output: older.output }] }
    }
  }
}
