/** A fake engine that holds every proposal until the test decides its outcome. */

import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { GroupId, LogIndex, NodeName, Term } from "../../src/domain/Ids.ts"
import type { AppliedOutcome } from "../../src/domain/replication/engine/Outcome.ts"
import * as Payload from "../../src/domain/replication/log/Payload.ts"
import type { Position } from "../../src/domain/replication/raft/Position.ts"
import * as TelemetryLive from "../../src/layers/base/telemetry/TelemetryLive.ts"
import * as QuiescenceBarrierLive from "../../src/layers/encryption/cutover/QuiescenceBarrierLive.ts"
import * as WrapFlagLive from "../../src/layers/encryption/cutover/WrapFlagLive.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as FreeSpaceMemory from "../../src/layers/storage/FreeSpaceMemory.ts"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import * as CoordinatorLive from "../../src/layers/store/CoordinatorLive.ts"
import { QuiescenceBarrier } from "../../src/services/encryption/QuiescenceBarrier.ts"
import type { NodeSettings } from "../../src/services/node/NodeConfig.ts"
import {
  type Intake,
  type Proposal,
  type ProposeRejection,
  RaftEngine
} from "../../src/services/replication/RaftEngine.ts"
import { TaskHalt } from "../../src/services/replication/TaskHalt.ts"
import { Coordinator } from "../../src/services/store/Coordinator.ts"

export interface HeldProposal {
  readonly proposal: Proposal
  readonly position: Position
  /** Reports that the append is durable, or that it was rejected. */
  readonly appended: (answer?: ProposeRejection) => void
  /** Reports that the entry is applied. */
  readonly applied: (outcome: AppliedOutcome) => void
}

const unexpectedCall = (): never => {
  throw new Error("this part asks an engine only for its intake")
}

export class HeldEngine {
  intake: Intake = { _tag: "Open", term: 1 as Term }
  /** Only a cutover reads this. Leave it `undefined` in other tests, so that a read throws. */
  markerCounts: boolean | undefined = undefined
  sealingReady: Effect.Effect<void> = Effect.void
  readonly held: Array<HeldProposal> = []

  get layer() {
    return Layer.mock(RaftEngine, {
      intake: () => this.intake,
      isRolledBack: () => false,
      propose: (proposal) =>
        Effect.callback<Position, ProposeRejection>((resume) => {
          proposal.onTurn?.()
          const position = { index: (this.held.length + 1) as LogIndex, term: proposal.term }
          this.held.push({
            proposal,
            position,
            appended: (rejection) =>
              resume(rejection === undefined ? Effect.succeed(position) : Effect.fail(rejection)),
            applied: (outcome) => proposal.onEvent({ _tag: "Applied", position, outcome })
          })
        }),
      watchLeadership: () => () => {},
      markerCounts: () => this.markerCounts ?? unexpectedCall(),
      answersFromNow: () => unexpectedCall(),
      isMembershipPending: () => unexpectedCall(),
      sealingReady: Effect.suspend(() => this.sealingReady),
      status: () => unexpectedCall(),
      isRemoved: () => unexpectedCall(),
      leaderlessMillis: () => unexpectedCall(),
      candidacyRenounced: () => unexpectedCall(),
      halted: () => unexpectedCall()
    })
  }

  /** Waits for proposal number `count`, counting from 1, and returns it. */
  proposal(count: number): Effect.Effect<HeldProposal> {
    const { held } = this
    return Effect.gen(function* () {
      while (held.length < count) yield* Effect.yieldNow
      return held[count - 1]!
    })
  }
}

/** Returns the requests of an unsealed proposal as text. */
export const requestsOf = ({ proposal }: HeldProposal): ReadonlyArray<string> => {
  const payload = Payload.decode(proposal.body)
  if (payload._tag === "Failure" || payload.success._tag !== "Requests") return []
  return payload.success.requests.map(({ content }) => Buffer.from(content).toString())
}

/** Returns each request in upper case as its result. */
export const echoed = (held: HeldProposal): AppliedOutcome => ({
  _tag: "Results",
  results: requestsOf(held).map((request) => Buffer.from(request.toUpperCase()))
})

/** A coordinator on top of a held engine. The default disk has enough free space. */
export const coordinatorOver = (
  engine: HeldEngine,
  options: {
    readonly disk?: { freeBytes: number }
    readonly settings?: Partial<NodeSettings> | undefined
  } = {}
) =>
  CoordinatorLive.layer.pipe(
    Layer.provideMerge(
      Layer.mergeAll(
        engine.layer,
        QuiescenceBarrierLive.layer,
        WrapFlagLive.layer,
        Layer.effect(TaskHalt, Deferred.make<never>()),
        TelemetryLive.layer({ nodeName: "n1" as NodeName, groupId: 0 as GroupId }),
        FreeSpaceMemory.layer({ disk: options.disk ?? new MemoryDisk() })
      )
    ),
    Layer.provideMerge(NodeConfigLive.layer(options.settings))
  )

/** Proposes a request and returns the state machine's result as text. */
export const propose = (request: string) =>
  Effect.flatMap(Coordinator, (service) => service.propose(Buffer.from(request))).pipe(
    Effect.map((result) => Buffer.from(result).toString())
  )

export const inflightCount = Effect.map(
  QuiescenceBarrier,
  (barrier) => barrier.state().inflightCount
)
