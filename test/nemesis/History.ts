/**
 * The history of an episode: the clients' calls and their results, and their form for the checker.
 *
 * A call can touch several keys, as a transaction does. Each key gets its own part of the call, with the
 * times of the whole call. This can miss a violation, but it never rejects a correct history.
 */
import type { Operation } from "../linearizability/History.ts"
import type * as KvModel from "../linearizability/KvModel.ts"

/** A client's request, before its answer. */
export interface Asked {
  readonly client: string
  readonly writes: ReadonlyArray<KvModel.Input>
  readonly isInSession: boolean
}

/** The input and output of a call for one key. */
export interface Part {
  readonly input: KvModel.Input
  readonly output: KvModel.Output
}

export interface Answer {
  readonly parts: ReadonlyArray<Part>
  /** The revision that this call created, if it changed anything. */
  readonly taken?: number | undefined
  /** The store had this revision or a later one when it answered. */
  readonly seen?: number | undefined
  /** Set if the answer is wrong regardless of the rest of the history. Holds the reason. */
  readonly wrong?: string | undefined
}

export type End =
  | { readonly _tag: "Answered"; readonly at: number; readonly answer: Answer }
  /** The write may have been applied, or may be applied later. */
  | { readonly _tag: "Unknown"; readonly reason: string }
  /** The write was not applied and never will be, or the call was a read that failed. */
  | { readonly _tag: "Refused"; readonly reason: string }

export interface Call {
  readonly client: string
  /** The writes that the call may perform. */
  readonly writes: ReadonlyArray<KvModel.Input>
  readonly isInSession: boolean
  readonly invokedAt: number
  readonly end: End
}

/** Splits calls into single-key operations for the linearizability checker. */
export function operationsOf(
  calls: ReadonlyArray<Call>
): ReadonlyArray<Operation<KvModel.Input, KvModel.Output>> {
  type Operations = ReadonlyArray<Operation<KvModel.Input, KvModel.Output>>
  return calls.flatMap(({ client, end, invokedAt, writes }): Operations => {
    if (end._tag === "Refused") return []
    if (end._tag === "Unknown") {
      return writes.map((input) => ({ client, input, invokedAt, returned: undefined }))
    }
    const { answer, at } = end
    return answer.parts.map(({ input, output }) => ({
      ...{ client, input, invokedAt },
      returned: { at, output }
    }))
  })
}

export const answeredCount = (calls: ReadonlyArray<Call>): number =>
  calls.filter(({ end }) => end._tag === "Answered").length
