/** SPEC §9: after a KEK change, the leader asks the members for their pins at once, not a minute later. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import * as SidecarState from "../../../src/domain/encryption/SidecarState.ts"
import type { ClusterId, MemberId, Pin } from "../../../src/domain/Ids.ts"
import * as Level from "../../../src/domain/level/Level.ts"
import * as NodeKeyChange from "../../../src/layers/admission/NodeKeyChange.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import { Opening } from "../../../src/services/admission/Opening.ts"
import { CapabilityGate } from "../../../src/services/encryption/CapabilityGate.ts"
import { AppliedState } from "../../../src/services/engine/AppliedState.ts"
import { RaftEngine } from "../../../src/services/engine/RaftEngine.ts"
import { Sidecar } from "../../../src/services/engine/Sidecar.ts"

const member = { id: 2 as MemberId, nodeName: "n2" }

it.effect(
  "a leader asks for pins each second for 30 s after a change of KEKs or of the leader",
  () =>
    Effect.gen(function* () {
      let askedCount = 0
      let newPinCount = 0
      let [rewrappedIndex, term] = [5, 1]
      const sidecar = SidecarState.initial("ab".repeat(16) as ClusterId)
      const services = Layer.mergeAll(
        NodeConfigLive.layer(),
        Layer.succeed(AppliedState, {
          members: {
            byId: new Map([[member.id, member]]),
            level: Level.sealedKeys
          }
        } as never),
        Layer.succeed(Opening, { memberId: 1 } as never),
        Layer.succeed(RaftEngine, { status: () => ({ role: "Leader", term }) } as never),
        Layer.succeed(Sidecar, {
          state: () => ({ ...sidecar, storageEnvelopeIndex: 3, rewrappedIndex })
        } as never),
        Layer.mock(CapabilityGate, {
          newPinCount: () => newPinCount,
          pinOf: () =>
            Effect.sync(() => {
              askedCount++
              return "ab".repeat(32) as Pin
            })
        })
      )
      const countIn = Effect.fnUntraced(function* (seconds: number) {
        const before = askedCount
        yield* TestClock.adjust(`${seconds} seconds`)
        return askedCount - before
      })
      yield* Effect.gen(function* () {
        yield* NodeKeyChange.make
        assert.isAtLeast(yield* countIn(30), 29)
        assert.isAtMost(yield* countIn(60), 2)
        assert.strictEqual(yield* countIn(10), 0)
        rewrappedIndex = 9
        assert.isAtLeast(yield* countIn(30), 29)
        assert.isAtMost(yield* countIn(65), 2)
        newPinCount = 1
        assert.isAtLeast(yield* countIn(30), 29)
        assert.isAtMost(yield* countIn(65), 2)
        term = 3
        assert.isAtLeast(yield* countIn(30), 29)
      }).pipe(Effect.provide(services))
    })
)
