/**
 * The events that can happen to a {@link World}: users, callers, the engine, the rest of the cluster.
 *
 * Each step is one turn of a real node: what the shell, the coordinator and the driver do between two waits,
 * in the same order. A violation within a step is recorded in `World.wrong`.
 */

import * as Barrier from "../../../../src/domain/encryption/cutover/Barrier.ts"
import * as Machine from "../../../../src/domain/encryption/cutover/CutoverMachine.ts"
import * as Preflight from "../../../../src/domain/encryption/cutover/Preflight.ts"
import { CutoverInFlight } from "../../../../src/domain/encryption/Errors.ts"
import type { Term } from "../../../../src/domain/Ids.ts"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import { mayBeInLog } from "../../../support/CutoverStates.ts"
import {
  type Entry,
  factsOf,
  index,
  intakeOf,
  type Key,
  leads,
  markerCounts,
  markers,
  type Rules,
  readyMax,
  runsMax,
  start,
  termsMax,
  type World
} from "./CutoverWorld.ts"

/** Returns whether a step eventually happens, provided that the node runs and a leader is elected. */
export const isProgress = (name: string): boolean =>
  ["batch", "accept", "acknowledge", "apply", "elected", "begin", "drained"].includes(name)

/** Lists every event that can happen to a world, with its name. */
export const eventsOf = (rule: Rules) => {
  const dispatch = dispatcher(rule)
  const engine = engineEvents(rule, dispatch)
  return (world: World): ReadonlyArray<readonly [string, World]> =>
    [...userEvents(rule, world), ...callerEvents(rule, dispatch, world), ...engine(world)].flatMap(
      ([name, next]) => (next === undefined ? [] : [[name, normalize(rule, next)] as const])
    )
}

/** Resets the fields that no longer matter, so that equivalent worlds compare equal. */
function normalize(rule: Rules, world: World): World {
  const { barrier, isCutOver, isFlagSet, machine, role, run, wrong } = world
  if (wrong !== undefined) return { ...start, wrong }
  if (Machine.isInFlight(machine)) return world
  const caller = world.caller === "waiting" ? "waiting" : "none"
  const ends = run === 0 ? 0 : world.ends
  const defaults = { runKey: 1, fate: "notProposed", caller, ends } as const
  if (role !== "stopped")
    return { ...world, ...defaults, ready: run === runsMax ? [] : world.ready }
  const { key, log, starts, term } = world
  const stoppedWorld = { ...start, ...defaults, barrier, isCutOver, isFlagSet, machine, role, run }
  return starts === rule.startsMax ? stoppedWorld : { ...stoppedWorld, key, log, starts, term }
}

type Event = readonly [string, World | undefined]
type Dispatch = (world: World, run: number, event: Machine.CutoverEvent) => World

/** Models the shell: runs the machine's actions in order, for the run that an event belongs to. */
const dispatcher =
  (rule: Rules): Dispatch =>
  (world, run, event) => {
    if (run !== world.run || !Machine.isInFlight(world.machine)) {
      if (event._tag !== "Started") return world
    }
    const { actions, state } = rule.transition(world.machine, event)
    let next: World = { ...world, machine: state }
    for (const action of actions) next = checked(carriedOut(rule, next, action))
    return next
  }

function carriedOut(rule: Rules, world: World, action: Machine.CutoverAction): World {
  switch (action._tag) {
    case "CloseBarrier":
      return { ...world, barrier: Barrier.close(world.barrier) }
    case "OpenBarrier":
      return { ...world, barrier: Barrier.open(world.barrier) }
    case "SetWrapFlag":
      return { ...world, isFlagSet: true }
    case "End":
      return { ...world, ends: world.ends + 1 }
    case "Answer":
      return answered(world, action.answer)
    case "ProposeMarker":
      return proposeMarker(rule, world, action.term)
  }
}

/** Proposes the marker as the shell does, through the barrier, which lets administration pass. */
function proposeMarker(rule: Rules, world: World, term: Term): World {
  if (world.role !== "leader") return { ...world, fate: "refused" }
  if (rule.letIn(world.barrier, { source: "encryptionAdmin", term }) === undefined) return world
  const { run, runKey: key } = world
  const marker: Entry = { kind: "marker", term, key, run, isAcknowledged: false }
  return { ...world, inbox: [...world.inbox, marker], fate: "unresolved" }
}

/** SPEC §12: the caller gets one answer, only while it waits, and the answer is true at that moment. */
function answered(world: World, answer: Machine.CutoverAnswer): World {
  const { fate } = world
  const isTrue = {
    CutOver: fate === "applied" && world.isCutOver && world.isFlagSet,
    RaftDekChanged: fate === "stale",
    DrainTimedOut: fate === "notProposed",
    MarkerRefused: fate === "refused",
    OutcomeUnknown: fate === "unresolved"
  }[answer._tag]
  const notified: World = { ...world, caller: "told" }
  if (world.caller !== "waiting")
    return { ...notified, wrong: world.wrong ?? "answered a caller that is not waiting" }
  return isTrue
    ? notified
    : { ...notified, wrong: world.wrong ?? `answered ${answer._tag} for a marker that is ${fate}` }
}

/** Checks the release rule of SPEC §12, which must also hold between two actions of one turn. */
function checked(world: World): World {
  const unresolved = markers(world).some(
    (marker) => marker.run === world.run && marker.term === world.term
  )
  const isEarly = !world.barrier.isClosed && leads(world) && unresolved
  return isEarly ? { ...world, wrong: world.wrong ?? "opened early" } : world
}

const notLeader = new NotLeader({ leader: undefined })

const userCount = ({ inbox, log, queue }: World): number =>
  queue.length + [...inbox, ...log].filter(({ kind }) => kind === "user").length

const settled = (world: World, term: number): World => ({
  ...world,
  barrier: Barrier.settle(world.barrier, { count: 1, term: term as Term })
})

/** Returns the events of users, and of the coordinator that turns their requests into entries. */
function userEvents(rule: Rules, world: World): ReadonlyArray<Event> {
  const term = world.term as Term
  const admitted =
    world.role === "leader" && userCount(world) < rule.usersMax
      ? rule.letIn(world.barrier, { source: "user", term })
      : undefined
  const [first, ...rest] = world.queue
  if (first === undefined) {
    return [["admit", admitted && { ...world, barrier: admitted, queue: [term] }]]
  }
  const user: Entry = { kind: "user", term: first, isSealed: world.isFlagSet }
  return [
    ["admit", admitted && { ...world, barrier: admitted, queue: [...world.queue, term] }],
    ["withdraw", settled({ ...world, queue: rest }, first)],
    ["batch", { ...world, queue: rest, inbox: [...world.inbox, user] }]
  ]
}

/** Returns the events of callers, and the ends of the program's waits. */
function callerEvents(rule: Rules, dispatch: Dispatch, world: World): ReadonlyArray<Event> {
  const isDraining = world.machine._tag === "Draining"
  const mayTimeOut = mayBeInLog(world.machine) && world.caller === "waiting"
  const when = (condition: boolean, next: () => World): World | undefined =>
    condition ? next() : undefined
  const send = (event: Machine.CutoverEvent) => dispatch(world, world.run, event)
  return [
    ["ask", requestCutover(world)],
    beginning(dispatch, world),
    ["drained", when(isDraining && rule.isDrained(world.barrier), () => drained(dispatch, world))],
    ["drain times out", when(isDraining, () => send({ _tag: "DrainTimedOut" }))],
    [
      "caller leaves",
      when(world.caller === "waiting" && Machine.isInFlight(world.machine), () =>
        dispatch({ ...world, caller: "gone" }, world.run, { _tag: "CallerLeft" })
      )
    ],
    ["caller times out", when(mayTimeOut, () => send({ _tag: "CallerTimedOut" }))]
  ]
}

function requestCutover(world: World): World | undefined {
  const mayAsk = world.ready.length < readyMax && world.run < runsMax && world.role === "leader"
  if (!mayAsk || Machine.isInFlight(world.machine)) return undefined
  const decision = Preflight.decide(factsOf(world))
  return decision._tag === "Ready" ? { ...world, ready: [...world.ready, decision] } : undefined
}

function beginning(dispatch: Dispatch, world: World): Event {
  const [first, ...ready] = world.ready
  if (first === undefined || world.run === runsMax) return ["begin", undefined]
  const decision = Preflight.decideAgain(first, factsOf(world))
  // A second caller, or a late caller, is refused. Nothing else changes.
  if (decision._tag !== "Ready") return ["is refused", { ...world, ready }]
  const { raftKeyId, term } = decision
  const runKey = raftKeyId as number as Key
  const run = world.run + 1
  const withRun = { ...world, ready, run, runKey, fate: "notProposed", ends: 0 } as const
  return ["begin", dispatch({ ...withRun, caller: "waiting" }, run, { _tag: "Started", term })]
}

function drained(dispatch: Dispatch, world: World): World {
  const next = dispatch(world, world.run, { _tag: "Drained" })
  if (next.fate !== "refused") return next
  const intake = intakeOf(world)
  const rejection = intake._tag === "Shut" ? intake.reason : new CutoverInFlight({})
  return dispatch(next, next.run, { _tag: "MarkerRefused", rejection })
}

/** Returns the events of the engine, its log, and the rest of the cluster. */
const engineEvents =
  (rule: Rules, dispatch: Dispatch) =>
  (world: World): ReadonlyArray<Event> =>
    world.role === "stopped"
      ? startEvents(rule, world)
      : [...localEvents(rule, dispatch, world), ...clusterEvents(rule, dispatch, world)]

function localEvents(rule: Rules, dispatch: Dispatch, world: World): ReadonlyArray<Event> {
  const { inbox, log, role, term } = world
  const [head, ...rest] = inbox
  const [next, ...above] = log
  const entries = [...inbox, ...log]
  const mayRotate =
    role === "leader" && world.key === 1 && !entries.some(({ kind }) => kind === "rotate")
  const unheard = log.find((entry) => entry.kind === "marker" && !entry.isAcknowledged)
  return [
    ["rotate", mayRotate ? { ...world, inbox: [...inbox, { kind: "rotate", term }] } : undefined],
    ["accept", head && accepted(rule, dispatch, { ...world, inbox: rest }, head)],
    ["acknowledge", unheard && acknowledged(dispatch, world, unheard)],
    ["apply", next && applied(dispatch, { ...world, log: above }, next)],
    ["stop", stopped(rule, dispatch, world)]
  ]
}

/**
 * Returns whether an effective marker precedes the next entry. A marker is effective if it names the DEK that
 * is active at its index (SPEC §19).
 */
function isEffective({ isCutOver, key, log }: World): boolean {
  let active = key
  let cutOver = isCutOver
  for (const entry of log) {
    if (entry.kind === "rotate") active = 2
    if (entry.kind === "marker" && entry.key === active) cutOver = true
  }
  return cutOver
}

function accepted(rule: Rules, dispatch: Dispatch, world: World, entry: Entry): World {
  const isSealed = entry.kind === "user" && entry.isSealed
  const isGuarded = rule.isGuarded || entry.kind !== "user"
  const isRefused = isGuarded && isSealed !== markerCounts(world)
  if (world.role !== "leader" || entry.term !== world.term || isRefused) {
    return rejected(dispatch, world, entry)
  }
  const appended = { ...world, log: [...world.log, entry] }
  if (entry.kind !== "user" || isSealed === isEffective(world)) return appended
  return { ...appended, wrong: world.wrong ?? (isSealed ? "sealed below" : "plain above") }
}

function rejected(dispatch: Dispatch, world: World, entry: Entry): World {
  if (entry.kind === "user") return settled(world, entry.term)
  if (entry.kind !== "marker") return world
  const withFate = entry.run === world.run ? { ...world, fate: "refused" as const } : world
  return dispatch(withFate, entry.run, { _tag: "MarkerRefused", rejection: notLeader })
}

function acknowledged(dispatch: Dispatch, world: World, marker: Entry): World | undefined {
  if (marker.kind !== "marker") return undefined
  const log = world.log.map((entry) =>
    entry === marker ? { ...marker, isAcknowledged: true } : entry
  )
  return dispatch({ ...world, log }, marker.run, { _tag: "MarkerAppended", index })
}

function applied(dispatch: Dispatch, world: World, entry: Entry): World {
  switch (entry.kind) {
    case "user":
      return settled(world, entry.term)
    case "rotate":
      return { ...world, key: 2 }
    case "noop": {
      const isOwn = world.role === "unready" && entry.term === world.term
      return isOwn ? { ...world, role: "leader" } : world
    }
    case "marker": {
      const isStale = entry.key !== world.key
      const isCurrent = entry.run === world.run
      const fate = isCurrent ? (isStale ? "stale" : "applied") : world.fate
      const after = isStale
        ? { ...world, fate }
        : { ...world, fate, isCutOver: true, isFlagSet: true }
      const outcome = isStale
        ? ({ _tag: "Stale" } as const)
        : ({ _tag: "CutOver", cutoverIndex: index } as const)
      return dispatch(after, entry.run, { _tag: "MarkerApplied", outcome })
    }
  }
}

/** Stops the node: the waiting caller gets an answer, and the dropped user proposals settle. */
function stopped(rule: Rules, dispatch: Dispatch, world: World): World {
  const log = world.log.map(unowned)
  let next: World = { ...world, role: "stopped", queue: [], inbox: [], log }
  for (const term of world.queue) next = settled(next, term)
  for (const entry of [...world.inbox, ...world.log]) {
    if (entry.kind === "user") next = settled(next, entry.term)
    if (entry.kind === "marker") next = dispatch(next, entry.run, { _tag: "TermLeft" })
  }
  return rule.isDrained(next.barrier) && next.machine._tag === "Draining"
    ? drained(dispatch, next)
    : next
}

/** Marks an entry as proposed by an earlier opening, so that no caller waits for it. */
const unowned = (entry: Entry): Entry => {
  if (entry.kind === "marker") return { ...entry, run: 0, isAcknowledged: true }
  return entry.kind === "user" ? { ...entry, term: 0 } : entry
}

/**
 * SPEC §13: after a start, the flag comes from the applied state, which may be behind the log. The event
 * `truncated`, which can happen to a follower at once, models the loss of entries that were not durable.
 */
function startEvents(rule: Rules, world: World): ReadonlyArray<Event> {
  const { key, log, run, starts, term } = world
  if (starts === rule.startsMax) return []
  const barrier = Barrier.enterTerm(Barrier.initial, term as Term)
  const ends = run === 0 ? 0 : 1
  const follower = { ...start, role: "follower", term, barrier, key, run, ends } as const
  const restarted: World = { ...follower, starts: starts + 1, log }
  // The marker was applied once, so it is committed. It gets the last term, so that no leader replaces it.
  const marker: Entry = { kind: "marker", term: termsMax, key, run: 0, isAcknowledged: true }
  const { isCutOver } = world
  return [
    ["starts", { ...restarted, isCutOver, isFlagSet: isCutOver }],
    ["starts behind the log", isCutOver ? { ...restarted, log: [marker, ...log] } : undefined]
  ]
}

function clusterEvents(rule: Rules, dispatch: Dispatch, world: World): ReadonlyArray<Event> {
  const { log, role, term } = world
  const isFollower = role === "follower"
  const mayGoOn = term < termsMax
  const last = log.at(-1)
  const isReplaceable = isFollower && last !== undefined && last.term < term
  const mayBeSent = isFollower && !world.isCutOver && markers(world).length === 0
  const sent: Entry = { kind: "marker", term, key: world.key, run: 0, isAcknowledged: true }
  return [
    ["steps down", leads(world) ? followed(rule, dispatch, world, term) : undefined],
    ["hears a later term", mayGoOn ? followed(rule, dispatch, world, term + 1) : undefined],
    ["elected", isFollower && mayGoOn ? elected(rule, world) : undefined],
    ["truncated", isReplaceable ? { ...world, log: log.slice(0, -1) } : undefined],
    ["is sent a marker", mayBeSent ? { ...world, log: [...log, sent] } : undefined]
  ]
}

/**
 * Steps down as the driver does: shuts the intake first, then notifies the barrier and the waiting callers.
 */
function followed(rule: Rules, dispatch: Dispatch, world: World, term: number): World {
  const hasLed = leads(world)
  const entered = rule.enterTerm(world.barrier, term as Term)
  const barrier = hasLed ? rule.enterTerm(entered, (world.term + 1) as Term) : entered
  let next: World = { ...world, role: "follower", term, barrier }
  if (!hasLed) return next
  for (const entry of world.log) {
    if (entry.kind === "marker") next = dispatch(next, entry.run, { _tag: "TermLeft" })
  }
  return next
}

const elected = (rule: Rules, world: World): World => {
  const term = world.term + 1
  return {
    ...world,
    role: rule.awaitsNoop ? "unready" : "leader",
    term,
    barrier: rule.enterTerm(world.barrier, term as Term),
    log: [...world.log, { kind: "noop", term }]
  }
}
