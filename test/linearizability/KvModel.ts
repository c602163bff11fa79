/**
 * Models one key of Sealog's store: put, conditional put, delete and get. It checks the revisions of the
 * outputs that have one (SPEC §7).
 *
 * A revision counts the changes to the whole store, so one key's revisions increase but may have gaps. A
 * change of unknown outcome also has a revision, which the first get that finds its value reveals. This model
 * does not check that different keys never share a revision.
 */
import type { Operation } from "./History.ts"
import { impossible, type Model, unknownOutcome } from "./Model.ts"

export type Input =
  | { readonly _tag: "Get"; readonly key: string }
  | { readonly _tag: "Put"; readonly key: string; readonly value: string }
  /** A put if the key has this revision (0: if it does not exist), and otherwise a get. */
  | {
      readonly _tag: "PutIf"
      readonly key: string
      readonly value: string
      readonly revision: number
    }
  | { readonly _tag: "Delete"; readonly key: string }

export type Output =
  | { readonly _tag: "Written"; readonly revision?: number | undefined }
  /** `revision` is the store's revision, which is unchanged if there was nothing to delete. */
  | {
      readonly _tag: "Deleted"
      readonly deleted: boolean
      readonly revision?: number | undefined
    }
  | { readonly _tag: "Found"; readonly value: string; readonly revision?: number | undefined }
  | { readonly _tag: "NotFound" }

export interface State {
  /** `undefined` if the key does not exist. */
  readonly value: string | undefined
  /** The value's revision if `isExact`, and otherwise a lower bound. Later changes have greater revisions. */
  readonly revisionMin: number
  readonly isExact: boolean
}

function step(state: State, input: Input, output: Output | typeof unknownOutcome) {
  switch (input._tag) {
    case "Get":
      return output === unknownOutcome ? state : get(state, output)
    case "Put":
      if (output === unknownOutcome) return applyChange(state, input.value, undefined)
      if (output._tag !== "Written") return impossible
      return applyChange(state, input.value, output.revision)
    case "PutIf":
      return output === unknownOutcome ? mayReplace(state, input) : replace(state, input, output)
    case "Delete":
      if (output === unknownOutcome) {
        return state.value === undefined ? state : applyChange(state, undefined, undefined)
      }
      return remove(state, output)
  }
}

function get(state: State, output: Output) {
  if (output._tag === "NotFound") return state.value === undefined ? state : impossible
  if (output._tag !== "Found" || output.value !== state.value) return impossible
  const { revision } = output
  if (revision === undefined) return state
  if (state.isExact) return revision === state.revisionMin ? state : impossible
  if (revision < state.revisionMin) return impossible
  return { value: state.value, revisionMin: revision, isExact: true }
}

type PutIf = Extract<Input, { readonly _tag: "PutIf" }>

/** For an unknown outcome: applies the put if its condition can hold. The checker covers the other case. */
function mayReplace(state: State, { revision, value }: PutIf) {
  return mayHave(state, revision)
    ? applyChange(withRevision(state, revision), value, undefined)
    : state
}

function replace(state: State, { revision, value }: PutIf, output: Output) {
  if (output._tag === "Written") {
    if (!mayHave(state, revision)) return impossible
    return applyChange(withRevision(state, revision), value, output.revision)
  }
  const stateAfterRead = get(state, output)
  if (stateAfterRead === impossible) return impossible
  const holds =
    revision === 0
      ? stateAfterRead.value === undefined
      : stateAfterRead.isExact && stateAfterRead.revisionMin === revision
  return holds ? impossible : stateAfterRead
}

function mayHave({ isExact, revisionMin, value }: State, revision: number): boolean {
  if (revision === 0 || value === undefined) return revision === 0 && value === undefined
  return isExact ? revisionMin === revision : revisionMin <= revision
}

const withRevision = (state: State, revision: number): State =>
  revision === 0 ? state : { ...state, revisionMin: revision }

function remove(state: State, output: Output) {
  if (output._tag !== "Deleted" || output.deleted !== (state.value !== undefined)) {
    return impossible
  }
  const { revision } = output
  if (output.deleted) return applyChange(state, undefined, revision)
  if (revision === undefined || revision === state.revisionMin) return state
  return revision < state.revisionMin ? impossible : { ...state, revisionMin: revision }
}

/** Returns the state after a change. A missing key's revision cannot be read, so it is never exact. */
function applyChange(
  { revisionMin }: State,
  value: string | undefined,
  revision: number | undefined
): State | typeof impossible {
  if (revision === undefined) return { value, revisionMin: revisionMin + 1, isExact: false }
  if (revision <= revisionMin) return impossible
  return { value, revisionMin: revision, isExact: value !== undefined }
}

export const model: Model<State, Input, Output> = {
  initial: { value: undefined, revisionMin: 0, isExact: false },
  step,
  isRead: (_input, output) =>
    output._tag === "Deleted" ? !output.deleted : output._tag !== "Written",
  isOverwrite: ({ _tag }, output) =>
    _tag === "Put" || (_tag === "Delete" && output === unknownOutcome),
  keyOf: ({ value }) => (value === undefined ? "" : `=${value}`),
  covers: (state, other) =>
    state.isExact
      ? other.isExact && state.revisionMin === other.revisionMin
      : state.revisionMin <= other.revisionMin,
  describeInput: (input) => {
    if (input._tag === "Get" || input._tag === "Delete") return input._tag.toLowerCase()
    const put = `put ${JSON.stringify(input.value)}`
    return input._tag === "Put" ? put : `${put} if at revision ${input.revision}`
  },
  describeOutput: (output) => {
    if (output._tag === "NotFound") return "not found"
    const at = output.revision === undefined ? "" : ` at revision ${output.revision}`
    if (output._tag === "Found") return `${JSON.stringify(output.value)}${at}`
    if (output._tag === "Written") return `written${at}`
    return `${output.deleted ? "deleted" : "nothing to delete"}${at}`
  },
  describeState: ({ isExact, revisionMin, value }) =>
    value === undefined
      ? `absent since revision ${revisionMin} at the earliest`
      : `${JSON.stringify(value)} at revision ${revisionMin}${isExact ? "" : " or a later one"}`
}

export const keyOf = ({ key }: Input): string => key

/** Returns a `likenessOf` for the checker: puts whose values were never read are interchangeable. */
export function likenessIn(
  operations: ReadonlyArray<Operation<Input, Output>>
): (operation: Operation<Input, Output>) => string {
  const valuesRead = new Set(
    operations.flatMap(({ input, returned }) =>
      returned?.output._tag === "Found" ? [`${returned.output.value} of ${input.key}`] : []
    )
  )
  return ({ input }) => {
    if (input._tag === "Get" || input._tag === "Delete") return model.describeInput(input)
    if (valuesRead.has(`${input.value} of ${input.key}`)) return model.describeInput(input)
    const condition = input._tag === "Put" ? "" : ` if at revision ${input.revision}`
    return `a put of a value that was never read${condition}`
  }
}
