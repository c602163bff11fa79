/**
 * A rotation of the raft DEK races the marker (SPEC §11, §12, §20). The marker names a key that is no
 * longer active, so the cutover does not happen, and the next attempt uses the new key.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Command from "../../../../src/domain/encryption/Command.ts"
import * as EncryptionAdminFront from "../../../../src/layers/server/forwarding/EncryptionAdminFront.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { QuiescenceBarrier } from "../../../../src/services/encryption/QuiescenceBarrier.ts"
import { Applier } from "../../../../src/services/replication/Applier.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { MemberConnection } from "../../../../src/services/server/MemberConnection.ts"
import * as Stages from "../../../support/CutoverStages.ts"
import { administer, cutOver, get, put, status } from "../../../support/NodeCalls.ts"

/** Activates a new raft DEK without checking whether a cutover is in progress. */
const rotate = Effect.gen(function* () {
  const { active, clusterId, keys } = (yield* Applier).sidecar
  const usedIds = new Set(keys.map(({ id }) => id))
  const drawn = yield* (yield* Keystore).draw({ purpose: "raft", clusterId, taken: usedIds })
  const command = Command.encode({
    _tag: "Rotate",
    purpose: "raft",
    replaces: active.raft,
    ...drawn
  })
  expect(yield* administer(command)).toEqual({ _tag: "Applied" })
})

const assertRefused = (caller: Fiber.Fiber<unknown, unknown>, markers: number) =>
  Effect.gen(function* () {
    expect(yield* Effect.flip(Fiber.join(caller))).toMatchObject({ _tag: "RaftDekChanged" })
    expect(yield* status).toMatchObject({ phase: 1, isWrapFlagSet: false, isBarrierClosed: false })
    expect(yield* Stages.markerIndexes).toHaveLength(markers)
    yield* put("plain", "1")
  })

/** Asserts that the node registers for the new key by itself, and seals with it. */
const assertSecondAttempt = Effect.gen(function* () {
  const done = yield* cutOver
  expect(done.wasAlreadyActive).toBe(false)
  expect((yield* Stages.markerIndexes).at(-1)).toBe(done.cutoverIndex)
  yield* put("sealed", "1")
  expect([yield* get("plain"), yield* get("sealed")]).toEqual(["1", "1"])
  const { keys, phase } = yield* status
  expect(phase).toBe(2)
  expect(keys.filter(({ purpose }) => purpose === "raft")).toHaveLength(2)
})

/** Starts a cutover that drains a write, which stays in flight until the test settles it. */
const drainingCaller = Effect.gen(function* () {
  const barrier = yield* QuiescenceBarrier
  const { term } = (yield* RaftEngine).status()
  barrier.letIn({ source: "user", term })
  const caller = yield* Effect.forkChild(cutOver)
  while (!barrier.state().isClosed) yield* Effect.yieldNow
  return { caller, settle: Effect.sync(() => barrier.settle({ count: 1, term })) }
})

describe("if the raft DEK is rotated during a cutover", () => {
  it.effect(
    "before the barrier closes, the cutover fails with RaftDekChanged and proposes no marker",
    () =>
      Effect.gen(function* () {
        const node = yield* Stages.open(yield* Stages.phase1, Stages.gate)
        yield* Effect.gen(function* () {
          const caller = yield* Effect.forkChild(cutOver)
          yield* Stages.reached(Stages.gate, node)
          yield* rotate
          node.holds.release()
          yield* assertRefused(caller, 0)
          yield* assertSecondAttempt
        }).pipe(Effect.provideContext(node.context))
      })
  )

  it.effect(
    "by a direct proposal during the drain, the rotation is applied, and the cutover fails with RaftDekChanged",
    () =>
      Effect.gen(function* () {
        const node = yield* Stages.open(yield* Stages.phase1, Stages.draining)
        node.holds.release()
        yield* Effect.gen(function* () {
          const { caller, settle } = yield* drainingCaller
          yield* rotate
          expect(yield* Stages.isShut).toBe(true)
          yield* settle
          yield* assertRefused(caller, 1)
          yield* assertSecondAttempt
        }).pipe(Effect.provideContext(node.context))
      })
  )

  it.effect(
    "by an operator's request during the drain, the rotation waits until the cutover has finished",
    () =>
      Effect.gen(function* () {
        const node = yield* Stages.open(yield* Stages.phase1, Stages.draining)
        node.holds.release()
        yield* Effect.gen(function* () {
          const { caller, settle } = yield* drainingCaller
          const admin = yield* EncryptionAdmin
          const request = { purpose: "raft" } as const
          expect(yield* Effect.flip(admin.rotateDek(request))).toMatchObject({
            _tag: "CutoverInFlight"
          })
          const patient = yield* Layer.build(
            Layer.provide(EncryptionAdminFront.layer, Layer.mock(MemberConnection, {}))
          )
          const operator = yield* Effect.forkChild(
            Context.get(patient, EncryptionAdmin).rotateDek(request),
            { startImmediately: true }
          )
          expect(yield* Stages.isShut).toBe(true)
          yield* settle
          const { cutoverIndex } = yield* Fiber.join(caller)
          const { index, keyId } = yield* Fiber.join(operator)
          expect(index).toBeGreaterThan(cutoverIndex)
          expect((yield* Applier).sidecar.active.raft).toBe(keyId)
          yield* Effect.flatMap(RaftEngine, (engine) => engine.sealingReady)
          yield* put("sealed", "1")
          expect([yield* get("old"), yield* get("sealed")]).toEqual(["0", "1"])
        }).pipe(Effect.provideContext(node.context), Effect.scoped)
      })
  )

  it.effect(
    "by an entry that is still unapplied when the marker is proposed, the cutover fails with RaftDekChanged",
    () =>
      Effect.gen(function* () {
        const node = yield* Stages.open(yield* Stages.phase1, Stages.draining)
        yield* Effect.gen(function* () {
          const { caller, settle } = yield* drainingCaller
          const rotating = yield* Effect.forkChild(rotate)
          while (node.holds.beforeWrite.waitingCount === 0) yield* Effect.yieldNow
          yield* settle
          while (node.state() !== "Appending") yield* Effect.yieldNow
          node.holds.release()
          yield* Fiber.join(rotating)
          yield* assertRefused(caller, 1)
          yield* assertSecondAttempt
        }).pipe(Effect.provideContext(node.context))
      })
  )
})
