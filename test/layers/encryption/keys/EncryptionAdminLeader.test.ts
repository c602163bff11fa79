/** SPEC §14: which node may enable the storage envelope, and in which term the command is proposed. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as CutoverMachine from "../../../../src/domain/encryption/cutover/CutoverMachine.ts"
import type { WrappedKey } from "../../../../src/domain/encryption/SidecarState.ts"
import * as SidecarState from "../../../../src/domain/encryption/SidecarState.ts"
import * as WriterRegistry from "../../../../src/domain/encryption/WriterRegistry.ts"
import type { ClusterId, KeyId, Term } from "../../../../src/domain/Ids.ts"
import * as Members from "../../../../src/domain/membership/members/Members.ts"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import * as QuiescenceBarrierLive from "../../../../src/layers/encryption/cutover/QuiescenceBarrierLive.ts"
import * as WrapFlagLive from "../../../../src/layers/encryption/cutover/WrapFlagLive.ts"
import * as EncryptionAdminLive from "../../../../src/layers/encryption/keys/EncryptionAdminLive.ts"
import * as KeystoreLive from "../../../../src/layers/encryption/keys/KeystoreLive.ts"
import * as AdminLockLive from "../../../../src/layers/membership/AdminLockLive.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import { CapabilityGate } from "../../../../src/services/encryption/CapabilityGate.ts"
import { ClusterKey } from "../../../../src/services/encryption/ClusterKey.ts"
import { Cutover } from "../../../../src/services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { Rewriter } from "../../../../src/services/encryption/Rewriter.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { AppliedState } from "../../../../src/services/replication/AppliedState.ts"
import { type Intake, RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { Sidecar } from "../../../../src/services/replication/Sidecar.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { Coordinator } from "../../../../src/services/store/Coordinator.ts"
import { csprng, kek } from "../../../support/MemoryNode.ts"

/** A node whose leadership the test controls, before and after the gate. */
class FakeNode {
  intake: Intake = { _tag: "Open", term: 4 as Term }
  intakeAfterGate: Intake | undefined
  gateCount = 0
  /** If true, the DEKs exist, and only the command that enables the envelope remains to be proposed. */
  isBootstrapped = false
  /** The term in which each command was to be proposed. */
  readonly terms: Array<Term> = []

  get layer() {
    const initial = SidecarState.initial("c".repeat(32) as ClusterId)
    const active = { storage: 5 as KeyId, raft: 7 as KeyId }
    const bootstrapped = { ...initial, active, keys: [{} as WrappedKey] }
    const sidecar = this.isBootstrapped ? bootstrapped : initial
    return EncryptionAdminLive.layer.pipe(
      Layer.provide([
        Layer.succeed(AppliedState, {
          members: Members.empty,
          position: { index: 0 }
        } as AppliedState["Service"]),
        Layer.succeed(Sidecar, {
          follow: () => {},
          state: () => sidecar,
          registry: () => WriterRegistry.empty
        }),
        Layer.succeed(RaftEngine, {
          intake: () => this.intake,
          appliedBeyond: () => Effect.never
        } as Partial<RaftEngine["Service"]> as RaftEngine["Service"]),
        Layer.succeed(StateStore, {} as StateStore["Service"]),
        Layer.mock(CapabilityGate, {
          checkSources: Effect.succeed([]),
          check: Effect.sync(() => {
            this.gateCount += 1
            this.intake = this.intakeAfterGate ?? this.intake
          })
        }),
        Layer.mock(Cutover, { state: () => CutoverMachine.idle, timings: () => undefined }),
        Layer.mock(Coordinator, {
          administer: (_, { term }) =>
            Effect.suspend(() => {
              this.terms.push(term)
              return Effect.fail(new NotLeader({ leader: undefined }))
            })
        }),
        Layer.succeed(ClusterKey, {
          current: () => undefined,
          all: () => [],
          keyIdOf: () => undefined
        }),
        Layer.mock(Rewriter, {
          begin: Effect.die("not asked"),
          status: () => undefined,
          watchOthers: () => {}
        }),
        Layer.succeed(Boot, {} as Boot["Service"]),
        QuiescenceBarrierLive.layer,
        WrapFlagLive.layer,
        Layer.provide(AdminLockLive.layer, NodeConfigLive.layer())
      ]),
      Layer.provide(Layer.provide(KeystoreLive.layer, [csprng(1), kek()]))
    )
  }
}

const enable = (node: FakeNode) =>
  Effect.flatMap(EncryptionAdmin, (admin) => Effect.flip(admin.enableStorageEnvelope)).pipe(
    Effect.provide(node.layer)
  )

describe("enabling the storage envelope", () => {
  it.effect("fails with NotLeader at a follower, before it checks any member", () =>
    Effect.gen(function* () {
      const node = new FakeNode()
      node.intake = { _tag: "Shut", reason: new NotLeader({ leader: 2 }) }
      expect(yield* enable(node)).toMatchObject({ _tag: "NotLeader", leader: 2 })
      expect([node.gateCount, node.terms]).toEqual([0, []])
    })
  )

  it.effect(
    "ties its proposal to the term in which the request began, even if the node is re-elected meanwhile",
    () =>
      Effect.gen(function* () {
        for (const isBootstrapped of [false, true]) {
          const node = new FakeNode()
          node.isBootstrapped = isBootstrapped
          node.intakeAfterGate = { _tag: "Open", term: 6 as Term }
          yield* enable(node)
          expect([node.gateCount, node.terms]).toEqual([1, [4]])
        }
      })
  )
})
