/**
 * The situations that a search must reach. A search that reaches none of them would satisfy every invariant,
 * so it fails if it misses a witness that its bounds allow.
 */
import type { CutoverState } from "../../src/domain/encryption/cutover/CutoverMachine.ts"
import { viewOf } from "../spec/CoreView.ts"
import type { NodeView } from "../spec/NodeView.ts"
import type { Bounds } from "./Bounds.ts"
import type { Action, NodeInput } from "./NodeInput.ts"

interface Observed {
  readonly view: NodeView
  readonly machine: CutoverState
}

/** One input at one node. */
interface Change {
  readonly before: Observed
  readonly after: Observed
  readonly input: NodeInput
}

interface Witness {
  readonly name: string
  readonly isExpected: (bounds: Bounds) => boolean
  readonly isShown: (change: Change) => boolean
}

const is = ({ input }: Change, action: Action) => input._tag === "Action" && input.action === action

/** Whether the log has a marker in `(from, through]`. */
const hasMarker = ({ log }: NodeView, from: number, through = log.length) =>
  log.slice(from, through).some(({ kind }) => kind === "Marker")

const isPending = ({ view }: Observed) => hasMarker(view, view.applied)
const isRefused = (change: Change) =>
  is(change, "accept") && change.after.view.log.length === change.before.view.log.length

const always = () => true
const withElection = ({ terms }: Bounds) => terms > 1
const withCrash = ({ crashes }: Bounds) => crashes > 0
const withWrite = ({ writes }: Bounds) => writes > 0

const witness = (
  name: string,
  isExpected: Witness["isExpected"],
  isShown: Witness["isShown"]
): Witness => ({ name, isExpected, isShown })

const crash = (name: string, isShown: Witness["isShown"]) =>
  witness(`crash ${name}`, withCrash, (change) => change.input._tag === "Crash" && isShown(change))

export const all: ReadonlyArray<Witness> = [
  witness("marker committed", always, ({ after, before }) =>
    hasMarker(after.view, before.view.commit, after.view.commit)
  ),
  witness(
    "cut over",
    always,
    (change) => is(change, "apply") && change.before.view.cutover !== change.after.view.cutover
  ),
  witness("marker truncated", withElection, ({ after, before }) =>
    before.view.log.some(
      ({ kind, term }, at) =>
        kind === "Marker" && at >= after.view.base && after.view.log[at]?.term !== term
    )
  ),
  witness(
    "marker stale",
    ({ rotations }) => rotations > 0,
    (change) => {
      const { applied, cutover } = change.after.view
      return (
        is(change, "apply") && cutover === 0 && hasMarker(change.after.view, applied - 1, applied)
      )
    }
  ),
  witness(
    "marker inherited by a new leader",
    withElection,
    ({ after, before }) => after.view.leads && !before.view.leads && isPending(after)
  ),
  witness(
    "marker refused",
    withElection,
    (change) => isRefused(change) && change.before.view.inbox[0]?.kind === "Marker"
  ),
  witness(
    "term left with the marker appended",
    withElection,
    ({ after, before, input }) =>
      input._tag !== "Crash" && before.machine._tag === "Appended" && !after.view.leads
  ),
  witness(
    "drain waits for a write",
    withWrite,
    (change) => is(change, "begin") && change.after.view.inflight > 0
  ),
  witness("drain timed out", always, (change) => is(change, "drainTimesOut")),
  witness("caller timed out", always, (change) => is(change, "callerTimesOut")),
  witness(
    "sealed entry applied",
    withWrite,
    (change) =>
      is(change, "apply") && change.after.view.log[change.before.view.applied]?.isSealed === true
  ),
  witness(
    "guard refused a proposal",
    ({ rotations }) => rotations > 0,
    (change) => {
      const { inbox, isIntakeOpen, term } = change.before.view
      return isRefused(change) && isIntakeOpen && inbox[0]?.term === term
    }
  ),
  witness(
    "second attempt",
    ({ cutovers, terms }) => cutovers > 1 && terms > 1,
    ({ after, before }) =>
      isPending(before) &&
      after.view.log.some(
        ({ kind, term }) => kind === "Marker" && term > before.view.log.at(-1)!.term
      )
  ),
  witness(
    "cut over by a snapshot",
    ({ compactions }) => compactions > 0,
    ({ after, before, input }) =>
      input._tag === "Receive" && before.view.cutover !== after.view.cutover
  ),
  witness(
    "marker arrives after its term",
    ({ delays, terms }) => delays > 0 && terms > 1,
    ({ before, input }) => {
      const message = input._tag === "Receive" ? input.parcel.message : undefined
      if (message?._tag !== "Append" || message.term >= before.view.term) return false
      return message.entries.some((entry) => viewOf(entry).kind === "Marker")
    }
  ),
  crash("while draining", ({ before }) => before.machine._tag === "Draining"),
  crash("with the marker proposed", ({ before }) => before.machine._tag === "Appending"),
  crash(
    "with the marker appended",
    ({ before: { machine, view } }) => machine._tag === "Appended" && view.commit < machine.index
  ),
  crash(
    "with the marker committed",
    ({ before: { machine, view } }) => machine._tag === "Appended" && view.commit >= machine.index
  ),
  crash(
    "of a follower that holds the marker",
    ({ before }) => !before.view.leads && isPending(before)
  ),
  crash(
    "that loses the applied marker",
    ({ after, before }) => before.view.cutover !== after.view.cutover
  ),
  crash("that keeps the applied marker", ({ after }) => after.view.cutover !== 0)
]

/** Returns a bit for each witness in `all` that the change shows. */
export const shownBy = (change: Change): number =>
  all.reduce((bits, { isShown }, at) => (isShown(change) ? bits | (1 << at) : bits), 0)
