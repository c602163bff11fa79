/**
 * Runs the cutover against a scripted engine. Covers everything that a cluster can do to a marker at each
 * step, and the result that each caller receives (SPEC §12).
 */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import { CutoverInFlight } from "../../../../src/domain/encryption/Errors.ts"
import * as SidecarState from "../../../../src/domain/encryption/SidecarState.ts"
import * as WriterRegistry from "../../../../src/domain/encryption/WriterRegistry.ts"
import type {
  ClusterId,
  GroupId,
  KeyId,
  LogIndex,
  NodeName,
  Term
} from "../../../../src/domain/Ids.ts"
import {
  LeaderNotReady,
  NodeStopped,
  NotLeader,
  TooManyProposals
} from "../../../../src/domain/replication/engine/Errors.ts"
import type { AppliedOutcome } from "../../../../src/domain/replication/engine/Outcome.ts"
import type { ProposalEvent } from "../../../../src/domain/replication/engine/PendingProposals.ts"
import * as TelemetryLive from "../../../../src/layers/base/telemetry/TelemetryLive.ts"
import * as CutoverLive from "../../../../src/layers/encryption/cutover/CutoverLive.ts"
import * as QuiescenceBarrierLive from "../../../../src/layers/encryption/cutover/QuiescenceBarrierLive.ts"
import { CutoverReport } from "../../../../src/layers/encryption/cutover/Report.ts"
import { CutoverRuns } from "../../../../src/layers/encryption/cutover/Runs.ts"
import * as WrapFlagLive from "../../../../src/layers/encryption/cutover/WrapFlagLive.ts"
import * as AdminLockLive from "../../../../src/layers/membership/AdminLockLive.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as FreeSpaceMemory from "../../../../src/layers/storage/FreeSpaceMemory.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { CapabilityGate } from "../../../../src/services/encryption/CapabilityGate.ts"
import { Cutover } from "../../../../src/services/encryption/Cutover.ts"
import { QuiescenceBarrier } from "../../../../src/services/encryption/QuiescenceBarrier.ts"
import { WrapFlag } from "../../../../src/services/encryption/WrapFlag.ts"
import { AdminLock } from "../../../../src/services/membership/AdminLock.ts"
import type { ProposeRejection } from "../../../../src/services/replication/RaftEngine.ts"
import { Sidecar } from "../../../../src/services/replication/Sidecar.ts"
import { settled } from "../../../support/Fibers.ts"
import { HeldEngine, type HeldProposal } from "../../../support/HeldEngine.ts"
import { cutOver } from "../../../support/NodeCalls.ts"

const term = 1 as Term
const phase1: SidecarState.SidecarState = {
  ...SidecarState.initial("00".repeat(16) as ClusterId),
  active: { storage: 5 as KeyId, raft: 7 as KeyId },
  storageEnvelopeIndex: 4 as LogIndex
}
const applied: AppliedOutcome = { _tag: "Encryption", outcome: { _tag: "Applied" } }
const stale: AppliedOutcome = { _tag: "Encryption", outcome: { _tag: "Stale" } }

const makeHeld = () => {
  const engine = new HeldEngine()
  engine.markerCounts = false
  /** `gate` stands for everything that happens while the gate asks the members. */
  const world: { sidecar: SidecarState.SidecarState; gate: Effect.Effect<void> } = {
    sidecar: phase1,
    gate: Effect.void
  }
  const sidecar = {
    follow: () => {},
    state: () => world.sidecar,
    registry: () => WriterRegistry.empty
  }
  const check = Effect.suspend(() => world.gate)
  const named = { nodeName: "n1" as NodeName, groupId: 0 as GroupId }
  const space = FreeSpaceMemory.layer({ disk: new MemoryDisk() })
  const layer = CutoverLive.layer.pipe(
    Layer.provideMerge(
      Layer.mergeAll(
        engine.layer,
        Layer.succeed(Sidecar, sidecar),
        Layer.mock(CapabilityGate, { check, survey: Effect.as(check, []) }),
        Layer.provideMerge(Layer.mergeAll(space, AdminLockLive.layer), NodeConfigLive.layer()),
        QuiescenceBarrierLive.layer,
        WrapFlagLive.layer,
        TelemetryLive.layer(named)
      )
    ),
    Layer.provide(Logger.layer([]))
  )
  return { engine, layer, world }
}

const now = { startImmediately: true }

/** Starts a cutover and runs `body` once the engine holds its marker. */
const withMarker = <A, E>(
  body: (held: {
    readonly engine: HeldEngine
    readonly caller: Fiber.Fiber<unknown, { readonly _tag: string }>
    readonly marker: HeldProposal
  }) => Effect.Effect<A, E, AdminLock | Cutover | QuiescenceBarrier | WrapFlag>
) =>
  Effect.suspend(() => {
    const { engine, layer } = makeHeld()
    const program = Effect.gen(function* () {
      const caller = yield* Effect.forkChild(cutOver, now)
      const marker = yield* engine.proposal(1)
      yield* assertShut
      return yield* body({ engine, caller, marker })
    })
    return Effect.provide(program, layer)
  })

const assertShut = Effect.gen(function* () {
  expect((yield* QuiescenceBarrier).state().isClosed).toBe(true)
  expect(yield* Effect.flip(cutOver)).toMatchObject({ _tag: "CutoverInFlight" })
})

const assertOpen = (isFlagSet: boolean) =>
  Effect.gen(function* () {
    expect((yield* QuiescenceBarrier).state().isClosed).toBe(false)
    expect((yield* WrapFlag).isSet()).toBe(isFlagSet)
    expect((yield* Cutover).state()).toEqual({ _tag: "Idle" })
  })

const tell = ({ proposal }: HeldProposal, event: ProposalEvent) => proposal.onEvent(event)

/** The two states of a held marker: on its way to the disk, and in the log. */
const steps: ReadonlyArray<readonly [string, (marker: HeldProposal) => Effect.Effect<void>]> = [
  ["proposed", () => Effect.void],
  [
    "in the log",
    (marker) =>
      Effect.andThen(
        Effect.sync(() => marker.appended()),
        Effect.yieldNow
      )
  ]
]

describe("a cutover that waits for its marker", () => {
  for (const [step, take] of steps) {
    it.effect(
      `sets the wrap flag when the marker is applied, before the barrier opens (marker: ${step})`,
      () =>
        withMarker(({ caller, marker }) =>
          Effect.gen(function* () {
            yield* take(marker)
            const barrier = yield* QuiescenceBarrier
            const wrapFlag = yield* WrapFlag
            const flagAtOpening = yield* Effect.forkChild(
              Effect.map(barrier.opened, () => wrapFlag.isSet()),
              now
            )
            marker.applied(applied)
            expect(yield* Fiber.join(flagAtOpening)).toBe(true)
            expect(yield* Fiber.join(caller)).toMatchObject({ cutoverIndex: marker.position.index })
            yield* assertOpen(true)
          })
        )
    )

    it.effect(
      `fails with RaftDekChanged, and sets no wrap flag, if the marker turns out to name a replaced DEK (marker: ${step})`,
      () =>
        withMarker(({ caller, marker }) =>
          Effect.gen(function* () {
            yield* take(marker)
            marker.applied(stale)
            expect(yield* Effect.flip(Fiber.join(caller))).toMatchObject({ _tag: "RaftDekChanged" })
            yield* assertOpen(false)
          })
        )
    )

    it.effect(
      `fails with CutoverOutcomeUnknown if the term ends, and ignores a later report that the marker was applied (marker: ${step})`,
      () =>
        withMarker(({ caller, marker }) =>
          Effect.gen(function* () {
            yield* take(marker)
            tell(marker, { _tag: "TermLeft" })
            const failure = yield* Effect.flip(Fiber.join(caller))
            expect(failure).toMatchObject({ _tag: "CutoverOutcomeUnknown" })
            yield* assertOpen(false)
            marker.applied(applied)
            yield* assertOpen(false)
          })
        )
    )

    it.effect(
      `keeps the barrier closed after its caller is interrupted, until the term ends (marker: ${step})`,
      () =>
        withMarker(({ caller, marker }) =>
          Effect.gen(function* () {
            yield* take(marker)
            yield* Fiber.interrupt(caller)
            yield* assertShut
            yield* TestClock.adjust("1 hour")
            yield* assertShut
            tell(marker, { _tag: "TermLeft" })
            yield* assertOpen(false)
          })
        )
    )

    it.effect(
      `keeps the barrier closed after a time-out, and opens it once the marker is applied without effect (marker: ${step})`,
      () =>
        withMarker(({ caller, marker }) =>
          Effect.gen(function* () {
            yield* take(marker)
            yield* TestClock.adjust(NodeConfigLive.defaults.cutoverTimeoutMillis)
            const failure = yield* Effect.flip(Fiber.join(caller))
            expect(failure).toMatchObject({ _tag: "CutoverOutcomeUnknown" })
            yield* assertShut
            marker.applied(stale)
            yield* assertOpen(false)
          })
        )
    )

    it.effect(
      `completes even if its caller is interrupted just as the marker is applied (marker: ${step})`,
      () =>
        withMarker(({ caller, marker }) =>
          Effect.gen(function* () {
            yield* take(marker)
            marker.applied(applied)
            yield* Fiber.interrupt(caller)
            yield* assertOpen(true)
          })
        )
    )
  }

  const refusals: ReadonlyArray<ProposeRejection> = [
    new NotLeader({ leader: 2 }),
    new TooManyProposals({ pendingCount: 1, pendingBytes: 1 }),
    new CutoverInFlight({})
  ]
  for (const refusal of refusals) {
    it.effect(
      `opens the barrier, and returns the error, if the engine refuses the marker with ${refusal._tag}`,
      () =>
        withMarker(({ caller, engine, marker }) =>
          Effect.gen(function* () {
            marker.appended(refusal)
            expect(yield* Effect.flip(Fiber.join(caller))).toEqual(refusal)
            yield* assertOpen(false)
            const again = yield* Effect.forkChild(cutOver, now)
            const second = yield* engine.proposal(2)
            second.applied(applied)
            expect(Exit.isSuccess(yield* Fiber.await(again))).toBe(true)
            yield* assertOpen(true)
          })
        )
    )
  }

  it.effect(
    "keeps new members out after its caller is interrupted, until the marker is applied",
    () =>
      withMarker(({ caller, marker }) =>
        Effect.gen(function* () {
          yield* Fiber.interrupt(caller)
          const addition = yield* Effect.forkChild((yield* AdminLock).take("membership"), now)
          yield* settled
          expect(addition.pollUnsafe()).toBeUndefined()
          marker.applied(applied)
          yield* Fiber.join(addition)
        })
      )
  )

  it.effect("resumes every waiting write when the marker is applied", () =>
    withMarker(({ marker }) =>
      Effect.gen(function* () {
        const { opened } = yield* QuiescenceBarrier
        const writes = yield* Effect.replicateEffect(Effect.forkChild(opened, now), 3)
        marker.applied(applied)
        yield* settled
        expect(writes.map((write) => write.pollUnsafe())).not.toContain(undefined)
      })
    )
  )

  it.effect("fails with CutoverOutcomeUnknown if the node stops", () =>
    withMarker(({ caller, engine, marker }) =>
      Effect.gen(function* () {
        const reason = new NodeStopped({ reason: "a test" })
        engine.intake = { _tag: "Shut", reason }
        marker.appended(reason)
        const failure = yield* Effect.flip(Fiber.join(caller))
        expect(failure).toMatchObject({ _tag: "CutoverOutcomeUnknown" })
        yield* assertOpen(false)
      })
    )
  )
})

describe("a cutover on a stub engine", () => {
  const drainedWith = (intake: HeldEngine["intake"]) => {
    const { engine, layer } = makeHeld()
    return Effect.gen(function* () {
      const barrier = yield* QuiescenceBarrier
      barrier.letIn({ source: "user", term })
      const caller = yield* Effect.forkChild(cutOver, now)
      yield* assertShut
      engine.intake = intake
      barrier.enterTerm(2 as Term)
      const failure = yield* Effect.flip(Fiber.join(caller))
      expect(engine.held).toHaveLength(0)
      yield* assertOpen(false)
      return failure
    }).pipe(Effect.provide(layer))
  }

  it.effect("fails with NodeStopped if the node stops during the drain", () =>
    Effect.gen(function* () {
      const reason = new NodeStopped({ reason: "a test" })
      expect(yield* drainedWith({ _tag: "Shut", reason })).toEqual(reason)
    })
  )

  it.effect("proposes no marker if the node is elected again during the drain", () =>
    Effect.gen(function* () {
      const failure = yield* drainedWith({ _tag: "Open", term: 2 as Term })
      expect(failure).toEqual(new NotLeader({ leader: undefined }))
    })
  )

  it.effect("fails with NotLeader if the node loses the leadership during the drain", () =>
    Effect.gen(function* () {
      const reason = new NotLeader({ leader: 2 })
      expect(yield* drainedWith({ _tag: "Shut", reason })).toEqual(reason)
    })
  )
})

it.effect(
  "a cutover fails with CutoverInFlight while the log holds the cutover marker of an earlier leader",
  () =>
    Effect.gen(function* () {
      const { engine, layer } = makeHeld()
      engine.markerCounts = true
      const caller = yield* Effect.forkChild(Effect.provide(Effect.flip(cutOver), layer), now)
      yield* TestClock.adjust("1 hour")
      expect([yield* Fiber.join(caller), engine.held]).toMatchObject([
        { _tag: "CutoverInFlight" },
        []
      ])
    })
)

it.effect(
  "a second cutover keeps the barrier closed when a late rejection of the first cutover's marker arrives",
  () =>
    withMarker(({ caller, engine, marker }) =>
      Effect.gen(function* () {
        marker.applied(stale)
        yield* Fiber.await(caller)
        yield* Effect.forkChild(cutOver, now)
        yield* engine.proposal(2)
        marker.appended(new NotLeader({ leader: 2 }))
        yield* Effect.yieldNow
        yield* assertShut
      })
    )
)

describe.each<readonly [string, Effect.Effect<unknown, unknown, Cutover>]>([
  ["a cutover", cutOver],
  ["a dry run", Effect.flatMap(Cutover, ({ dryRun }) => dryRun)]
])("%s", (_, call) => {
  const phase2 = { ...phase1, raftEnvelopeCutoverIndex: 9 as LogIndex }

  it.effect("asks no member if the log is already encrypted", () => {
    const { layer, world } = makeHeld()
    world.sidecar = phase2
    world.gate = Effect.die("the gate ran")
    return Effect.map(Effect.provide(call, layer), (result) =>
      expect(result).toMatchObject({ cutoverIndex: 9 })
    )
  })

  it.effect("returns the index of a marker that was applied while the gate ran", () => {
    const { engine, layer, world } = makeHeld()
    world.gate = Effect.sync(() => {
      world.sidecar = phase2
    })
    return Effect.map(Effect.provide(call, layer), (result) =>
      expect([result, engine.held]).toMatchObject([{ cutoverIndex: 9 }, []])
    )
  })

  it.effect("fails with LeaderNotReady if the leader does not register as a writer", () =>
    Effect.gen(function* () {
      const { engine, layer } = makeHeld()
      engine.sealingReady = Effect.never
      const caller = yield* Effect.forkChild(Effect.provide(Effect.flip(call), layer), now)
      yield* TestClock.adjust("1 hour")
      expect([yield* Fiber.join(caller), engine.held]).toMatchObject([
        { _tag: "LeaderNotReady", awaits: "registration" },
        []
      ])
    })
  )
})

it.effect("a cutover logs no refusal that callers retry", () => {
  const { engine, layer } = makeHeld()
  return Effect.gen(function* () {
    for (const reason of [new NotLeader({ leader: 2 }), new LeaderNotReady({ awaits: "noop" })]) {
      engine.intake = { _tag: "Shut", reason }
      expect(yield* Effect.flip(cutOver)).toBe(reason)
    }
    expect((yield* Telemetry).recentEvents()).toEqual([])
  }).pipe(Effect.provide(layer))
})

describe("the runs of a node's cutovers", () => {
  const makeRuns = Effect.gen(function* () {
    const barrier = yield* QuiescenceBarrier
    const report = new CutoverReport(barrier, yield* Telemetry)
    const runs = new CutoverRuns({ barrier, wrapFlag: yield* WrapFlag, report })
    const turn = { keep: () => () => {}, end: () => {} }
    return () => runs.begin({ term, turn, preceding: { gate: 0, registration: 0 } })
  })

  it.effect("let only the current run propose a marker, and only after its drain", () =>
    Effect.gen(function* () {
      const begin = yield* makeRuns
      const first = begin()
      first.tell({ _tag: "DrainTimedOut" })
      const second = begin()
      expect(second.isAppending()).toBe(false)
      second.tell({ _tag: "Drained" })
      expect([first.isAppending(), second.isAppending()]).toEqual([false, true])
      expect(begin).toThrow("only one cutover runs at a time")
    }).pipe(Effect.provide(makeHeld().layer))
  )

  it.effect("report a step once, although its caller leaves during that step", () =>
    Effect.gen(function* () {
      const run = (yield* makeRuns)()
      run.tell({ _tag: "Drained" })
      run.tell({ _tag: "CallerLeft" })
      expect((yield* Telemetry).recentEvents()).toEqual([
        expect.stringContaining("CutoverStarted"),
        expect.stringContaining("CutoverDrained")
      ])
    }).pipe(Effect.provide(makeHeld().layer))
  )
})

it.effect("the barrier reports how long it is closed, and how long it was last closed", () =>
  Effect.gen(function* () {
    const barrier = yield* QuiescenceBarrier
    const times = () => [barrier.closedForMillis(), barrier.closedMillis()]
    expect(times()).toEqual([undefined, undefined])
    barrier.close()
    yield* TestClock.adjust(30)
    expect(times()).toEqual([30, undefined])
    barrier.open()
    barrier.open()
    expect(times()).toEqual([undefined, 30])
  }).pipe(Effect.provide(QuiescenceBarrierLive.layer))
)
