/**
 * Deliberate bugs, each of which switches off one rule. They show that the search can fail.
 *
 * Each bug is planted in one of the default searches, which finds no violation without the bug. The append
 * guard hides the rules that back it up, so their bugs are planted in the search that has no guard.
 */

import * as Barrier from "../../src/domain/encryption/cutover/Barrier.ts"
import * as Machine from "../../src/domain/encryption/cutover/CutoverMachine.ts"
import type { LogIndex, Term } from "../../src/domain/Ids.ts"
import { Applier } from "../../src/domain/replication/apply/Applier.ts"
import type { ReplicatedState } from "../../src/domain/replication/apply/ReplicatedState.ts"
import { AppendGuard } from "../../src/domain/replication/engine/AppendGuard.ts"
import { Driver } from "../../src/layers/replication/engine/Driver.ts"
import type { Input } from "../../src/layers/replication/engine/Input.ts"
import type { Intake, Proposal } from "../../src/services/replication/RaftEngine.ts"
import { kindOf } from "../spec/CoreView.ts"
import { type Planted, sound } from "../spec/Planted.ts"
import type { Bounds, SearchName } from "./Bounds.ts"
import type { Violated } from "./Invariants.ts"
import { PlainBarrier } from "./PlainBarrier.ts"

type Hooks = Partial<Planted>

export interface Bug {
  readonly search: SearchName
  /** The invariant that the search must report. */
  readonly breaks: Violated
  readonly hooks: Hooks
}

/** Returns the hooks for the nodes of a search. */
export function plant({ hasGuard }: Bounds, hooks: Hooks = {}): Planted {
  const planted = { ...sound, makeBarrier: () => new PlainBarrier(), ...hooks }
  return hasGuard ? planted : { ...planted, ...withGuard(OpenGuard, planted.makeDriver) }
}

class OpenGuard extends AppendGuard {
  override letsIn(): boolean {
    return true
  }
}

class GuardThatKeepsApplied extends AppendGuard {
  override applied(): void {}
}

class BarrierThatAdmitsAll extends PlainBarrier {
  override letIn(proposal: Parameters<PlainBarrier["letIn"]>[0]): boolean {
    const { isClosed } = this.current
    this.current = { ...Barrier.letIn(Barrier.open(this.current), proposal)!, isClosed }
    return true
  }
}

class BarrierThatCountsNothing extends PlainBarrier {
  override letIn(): boolean {
    return !this.current.isClosed
  }

  override settle(): void {}
}

class BarrierThatKeepsOldTerms extends PlainBarrier {
  override enterTerm(term: Term): void {
    const { inflightCount } = this.current
    this.current = { ...Barrier.enterTerm(this.current, term), inflightCount }
  }
}

class DriverWithoutNoopGate extends Driver {
  override intake(): Intake {
    const { isLeader, term } = this.leadership
    return isLeader ? { _tag: "Open", term } : super.intake()
  }
}

class ApplierThatDropsCutover extends Applier {
  override restore(state: ReplicatedState): void {
    state.sidecar = { ...state.sidecar, raftEnvelopeCutoverIndex: 0 as LogIndex }
    super.restore(state)
  }
}

function withGuard(Guard: typeof AppendGuard, makeDriver = sound.makeDriver): Hooks {
  return {
    makeDriver: (parts) => {
      const driver = makeDriver(parts)
      Object.setPrototypeOf(driver.guard, Guard.prototype)
      return driver
    }
  }
}

const withApplier = (Planted: typeof Applier): Hooks => ({
  makeDriver: (parts) => {
    Object.setPrototypeOf(parts.applier, Planted.prototype)
    return new Driver(parts)
  }
})

const withBarrier = (Planted: typeof PlainBarrier): Hooks => ({ makeBarrier: () => new Planted() })

/** Changes every write before the driver sees it. */
function withWrites(change: (driver: Driver) => Partial<Proposal>): Hooks {
  class Planted extends Driver {
    override accept(input: Input): void {
      const isWrite = input._tag === "Propose" && kindOf(input.proposal.body).kind === "User"
      super.accept(isWrite ? { ...input, proposal: { ...input.proposal, ...change(this) } } : input)
    }
  }
  return { makeDriver: (parts) => new Planted(parts) }
}

type Trigger = Machine.CutoverEvent["_tag"] | Machine.MarkerOutcome["_tag"]
type Actions = ReadonlyArray<Machine.CutoverAction>

/** Changes the actions that the cutover machine returns for one event, or for one outcome of the marker. */
const on = (trigger: Trigger, change: (actions: Actions) => Actions): Hooks => ({
  transition: (state, event) => {
    const next = Machine.transition(state, event)
    const tag = event._tag === "MarkerApplied" ? event.outcome._tag : event._tag
    return tag === trigger ? { ...next, actions: change(next.actions) } : next
  }
})

const open = (actions: Actions): Actions => [...actions, { _tag: "OpenBarrier" }]
const stayClosed = (actions: Actions): Actions =>
  actions.filter(({ _tag }) => _tag !== "OpenBarrier")
const setFlag = (actions: Actions): Actions => [{ _tag: "SetWrapFlag" }, ...actions]

const bug = (search: SearchName, breaks: Violated, hooks: Hooks): Bug => ({ search, breaks, hooks })

export const bugs: Readonly<Record<string, Bug>> = {
  // The append guard (SPEC §10).
  noGuard: bug("rotation", "I7", withGuard(OpenGuard)),
  staleMarkerCounts: bug("rotation", "I11 writes", withGuard(GuardThatKeepsApplied)),

  // The rules that back up the guard (SPEC §9, §12, §13).
  closedBarrierAdmits: bug("unguarded", "I7", withBarrier(BarrierThatAdmitsAll)),
  noDrain: bug("unguarded", "I7", withBarrier(BarrierThatCountsNothing)),
  opensAtAppend: bug("unguarded", "I7", on("MarkerAppended", open)),
  opensAtCallerTimeout: bug("unguarded", "I7", on("CallerTimedOut", open)),
  opensWhenCallerLeaves: bug("unguarded", "I7", on("CallerLeft", open)),
  intakeBeforeNoop: bug("unguarded", "I7", {
    makeDriver: (parts) => new DriverWithoutNoopGate(parts)
  }),
  writeOutlivesTerm: bug(
    "unguarded",
    "I7",
    withWrites(({ leadership }) => ({ term: leadership.term }))
  ),
  sealsEveryWrite: bug(
    "unguarded",
    "I8",
    withWrites(() => ({ toBeSealed: true }))
  ),

  // The release rule (SPEC §12).
  closedAfterCutover: bug("write", "I11 barrier", on("CutOver", stayClosed)),
  closedAfterStale: bug("rotation", "I11 barrier", on("Stale", stayClosed)),
  closedAfterTermLeft: bug("write", "I11 barrier", on("TermLeft", stayClosed)),
  closedAfterRefusal: bug("write", "I11 barrier", on("MarkerRefused", stayClosed)),
  closedAfterDrainTimeout: bug("write", "I11 barrier", on("DrainTimedOut", stayClosed)),
  closedAfterCallerLeft: bug("write", "I11 barrier", on("CallerLeft", stayClosed)),
  drainWaitsForOldTerm: bug("write", "I11 drain", withBarrier(BarrierThatKeepsOldTerms)),

  // The wrap flag and snapshots (SPEC §13, §16).
  flagAtAppend: bug("write", "wrap flag", on("MarkerAppended", setFlag)),
  flagAfterStale: bug("rotation", "wrap flag", on("Stale", setFlag)),
  flagOnLeaderOnly: bug("write", "wrap flag", {
    setsFlag: (node, cause) => cause !== "markerApplied" || node.leads
  }),
  noFlagAtStart: bug("write", "wrap flag", { setsFlag: (_, cause) => cause !== "startUp" }),
  noFlagFromSnapshot: bug("write", "wrap flag", {
    setsFlag: (_, cause) => cause !== "snapshotInstalled"
  }),
  snapshotWithoutCutover: bug("write", "I6", withApplier(ApplierThatDropsCutover)),

  // The Raft core (`src/domain/replication/raft/PlantedBug.ts`).
  votesTwice: bug("write", "I1", { raftBug: "votesTwice" }),
  appendsWithoutMatch: bug("threeTerms", "I2", { raftBug: "appendsWithoutMatch" }),
  cutsBehindAppend: bug("delay", "I4", { raftBug: "cutsBehindAppend" }),
  votesForAnyLog: bug("write", "I4", { raftBug: "votesForAnyLog" })
}
