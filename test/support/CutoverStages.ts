/**
 * The steps at which a test can pause a cutover (SPEC §12), and what must be true at each step.
 *
 * A test sets up a stage before it starts the cutover, polls `isReached`, and releases the holds to let the
 * cutover continue. Nothing here depends on time passing.
 */
import type * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import { Cutover } from "../../src/services/encryption/Cutover.ts"
import { QuiescenceBarrier } from "../../src/services/encryption/QuiescenceBarrier.ts"
import type { NodeSettings } from "../../src/services/node/NodeConfig.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { memoryNode } from "./MemoryNode.ts"
import { enableStorage, entriesOf, put, ready } from "./NodeCalls.ts"
import { Holds, isMarker, stagedNode } from "./StagedNode.ts"

export interface Stage {
  readonly name: string
  /** Makes the cutover pause at this step. */
  readonly hold: (node: StagedNode) => void
  readonly isReached: (node: StagedNode) => boolean
  /** The marker may be in the log: only the release rule opens the barrier. */
  readonly mayBeInLog: boolean
  /** The phase after a restart, if the power fails at this step. */
  readonly phaseAfterCrash: 1 | 2
  readonly isDraining?: boolean
  /** Whether this opening's registration is paused, so that `open` must not wait for it. */
  readonly isUnregistered?: boolean
}

export const gate: Stage = {
  name: "at the capability gate",
  hold: ({ holds }) => holds.capability.close(),
  isReached: ({ holds }) => holds.capability.waitingCount > 0,
  mayBeInLog: false,
  phaseAfterCrash: 1
}

export const registration: Stage = {
  name: "waiting for the registration",
  hold: ({ holds }) => {
    holds.isHeld = ({ kind }) => kind === "registration"
    holds.beforeWrite.close()
  },
  isReached: ({ holds }) => holds.beforeWrite.waitingCount > 0,
  mayBeInLog: false,
  phaseAfterCrash: 1,
  isUnregistered: true
}

export const draining: Stage = {
  name: "draining",
  hold: ({ holds }) => {
    holds.isHeld = (entry) => entry.kind === "normal" && !isMarker(entry)
    holds.beforeWrite.close()
  },
  isReached: ({ state }) => state() === "Draining",
  mayBeInLog: false,
  phaseAfterCrash: 1,
  isDraining: true
}

export const proposed: Stage = {
  name: "with the marker proposed and not durable",
  hold: ({ holds }) => {
    holds.isHeld = isMarker
    holds.beforeWrite.close()
  },
  isReached: ({ holds, state }) => state() === "Appending" && holds.beforeWrite.waitingCount > 0,
  mayBeInLog: true,
  phaseAfterCrash: 1
}

export const durable: Stage = {
  name: "with the marker durable and not applied",
  hold: ({ holds }) => {
    holds.isHeld = isMarker
    holds.afterWrite.close()
  },
  isReached: ({ holds, state }) => state() === "Appending" && holds.afterWrite.waitingCount > 0,
  mayBeInLog: true,
  phaseAfterCrash: 2
}

export const stages = [gate, registration, draining, proposed, durable]

type Services = Layer.Success<ReturnType<typeof stagedNode>>

/** One opening of a node that a test can pause. */
export interface StagedNode {
  readonly disk: MemoryDisk
  readonly holds: Holds
  readonly context: Context.Context<Services>
  readonly scope: Scope.Closeable
  /** Returns the tag of the cutover's state. */
  readonly state: () => string
  /** Whether a caller is still waiting for the outcome of the marker. */
  readonly isAwaited: () => boolean
}

/** Creates a closed disk in phase 1. */
export const phase1 = Effect.gen(function* () {
  const disk = new MemoryDisk()
  const setUp = Effect.gen(function* () {
    yield* ready
    yield* enableStorage
    yield* Effect.flatMap(RaftEngine, (engine) => engine.sealingReady)
    yield* put("old", "0")
  })
  yield* Effect.provide(setUp, memoryNode({ disk }))
  return disk
})

/** Opens a node whose cutover will pause at `stage`, and waits until it is the leader. */
export const open = Effect.fnUntraced(function* (
  disk: MemoryDisk,
  stage: Stage,
  settings: Partial<NodeSettings> = {}
) {
  const holds = new Holds()
  const scope = yield* Effect.acquireRelease(Scope.make(), (scope) =>
    Effect.andThen(
      Effect.sync(() => holds.release()),
      Scope.close(scope, Exit.void)
    )
  )
  const early = { disk, holds, state: () => "Idle" } as StagedNode
  if (stage.isUnregistered === true) stage.hold(early)
  const context = yield* Layer.buildWithScope(stagedNode({ disk, holds, seed: 2, settings }), scope)
  const cutover = yield* Effect.provideContext(Cutover, context)
  const node: StagedNode = {
    disk,
    holds,
    context,
    scope,
    state: () => cutover.state()._tag,
    isAwaited: () => {
      const state = cutover.state()
      return "isAwaited" in state && state.isAwaited
    }
  }
  yield* Effect.provideContext(ready, context)
  if (stage.isUnregistered === true) return node
  yield* Effect.provideContext(
    Effect.flatMap(RaftEngine, (engine) => engine.sealingReady),
    context
  )
  stage.hold(node)
  return node
})

/** Waits until the cutover has reached the stage. */
export const reached = (stage: Stage, node: StagedNode) =>
  Effect.repeat(Effect.yieldNow, { while: () => !stage.isReached(node) })

/** The log indexes of all markers. */
export const markerIndexes = Effect.map(entriesOf, (entries) =>
  entries.filter(isMarker).map(({ index }) => index)
)

export const isShut = Effect.map(QuiescenceBarrier, (barrier) => barrier.state().isClosed)
