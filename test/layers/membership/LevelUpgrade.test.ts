/**
 * SPEC §15: the leader raises the level once every member supports it, and only for exactly those members.
 */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import { CapabilityCheckFailed } from "../../../src/domain/encryption/capability/Errors.ts"
import type { NodeName, Pin, Term } from "../../../src/domain/Ids.ts"
import { MemberId } from "../../../src/domain/Ids.ts"
import type { LevelOutcome } from "../../../src/domain/membership/level/Level.ts"
import * as Members from "../../../src/domain/membership/members/Members.ts"
import { LeaderNotReady } from "../../../src/domain/replication/engine/Errors.ts"
import * as AdminLockLive from "../../../src/layers/membership/AdminLockLive.ts"
import * as LevelUpgrade from "../../../src/layers/membership/LevelUpgrade.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import { CapabilityGate } from "../../../src/services/encryption/CapabilityGate.ts"
import { AppliedState } from "../../../src/services/replication/AppliedState.ts"
import { type Intake, RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"

const term = 3 as Term
const pins = new Map([[MemberId.make(1), "ab".repeat(32) as Pin]])
const refusal = new CapabilityCheckFailed({
  nodes: [
    {
      nodeName: "n2" as NodeName,
      reason: { _tag: "FormatTooOld", format: "cluster's data format", needed: 2, understood: 0 }
    }
  ]
})

class Leader {
  members = Members.empty
  intake: Intake = { _tag: "Open", term }
  isAble = true
  schedule = Schedule.recurs(0)
  /** Runs while the leader queries its members. */
  meanwhile = () => {}
  readonly outcomes: Array<LevelOutcome["_tag"]> = []
  readonly proposed: Array<unknown> = []

  get raised() {
    const applied = {} as AppliedState["Service"]
    Object.defineProperty(applied, "members", { get: () => this.members })
    const services = Layer.mergeAll(
      Layer.succeed(AppliedState, applied),
      Layer.succeed(RaftEngine, { intake: () => this.intake } as RaftEngine["Service"]),
      Layer.mock(CapabilityGate, {
        pins: () =>
          Effect.suspend(() => {
            this.meanwhile()
            return this.isAble ? Effect.succeed(pins) : Effect.fail(refusal)
          })
      }),
      Layer.mock(Coordinator, {
        raiseLevel: (command, administering) =>
          Effect.sync(() => {
            this.proposed.push({ ...command, term: administering.term })
            const _tag = this.outcomes.shift() ?? "Applied"
            if (_tag === "Applied") this.members = { ...this.members, level: command.level }
            return { _tag }
          })
      }),
      Layer.provide(AdminLockLive.layer, NodeConfigLive.layer())
    )
    return Effect.flatMap(LevelUpgrade.make, (raise) => raise(3, this.schedule)).pipe(
      Effect.provide(services)
    )
  }
}

it.effect(
  "an upgrade raises the format level one step at a time, and retries a step if the membership changes meanwhile",
  () =>
    Effect.gen(function* () {
      const leader = new Leader()
      leader.outcomes.push("Stale", "Applied")
      expect(yield* leader.raised).toEqual({ level: 3, wasAlreadyActive: false })
      expect(leader.proposed).toEqual([2, 2, 3].map((level) => ({ level, pins, term })))
      expect(yield* leader.raised).toEqual({ level: 3, wasAlreadyActive: true })
      expect(leader.proposed).toHaveLength(3)
    })
)

it.effect(
  "an upgrade of the format level fails with MembershipChangeInProgress if the membership changes during every attempt",
  () =>
    Effect.gen(function* () {
      const leader = new Leader()
      leader.meanwhile = () => void leader.outcomes.push("Stale")
      expect((yield* Effect.flip(leader.raised))._tag).toBe("MembershipChangeInProgress")
      expect(leader.proposed).toHaveLength(8)
    })
)

it.effect(
  "an upgrade that fails halfway says in its error which format level the cluster has reached",
  () =>
    Effect.gen(function* () {
      const refused = new Leader()
      refused.meanwhile = () => {
        refused.isAble = refused.members.level === 1
      }
      expect((yield* Effect.flip(refused.raised)).message).toMatch(/^the cluster stays at level 2,/)
      const deposed = new Leader()
      deposed.meanwhile = () => {
        deposed.intake = { _tag: "Shut", reason: new LeaderNotReady({ awaits: "noop" }) }
      }
      expect(yield* Effect.flip(deposed.raised)).toMatchObject({
        _tag: "LeaderLost",
        cause: expect.stringContaining("rose to 2")
      })
    })
)

it.effect("an upgrade that waits for a member halfway never reports that nothing was done", () =>
  Effect.gen(function* () {
    const leader = new Leader()
    leader.schedule = Schedule.recurs(1)
    leader.meanwhile = () => {
      leader.isAble = leader.members.level === 1
      if (!leader.isAble)
        leader.intake = { _tag: "Shut", reason: new LeaderNotReady({ awaits: "noop" }) }
    }
    expect(yield* Effect.flip(leader.raised)).toMatchObject({
      _tag: "LeaderLost",
      cause: expect.stringContaining("rose to 2")
    })
  })
)

it.effect(
  "an upgrade proposes no format level above its target, even if the cluster reaches the target in the meantime",
  () =>
    Effect.gen(function* () {
      const leader = new Leader()
      leader.members = { ...leader.members, level: 2 }
      leader.meanwhile = () => {
        leader.members = { ...leader.members, level: 3 }
      }
      leader.outcomes.push("AlreadyActive")
      expect(yield* leader.raised).toMatchObject({ level: 3 })
      expect(leader.proposed).toEqual([{ level: 3, pins, term }])
    })
)

it.effect(
  "an upgrade proposes nothing if a member does not support the new format level, or the leader is not ready",
  () =>
    Effect.gen(function* () {
      const leader = new Leader()
      leader.isAble = false
      const failure = yield* Effect.flip(leader.raised)
      expect(failure.message).toMatch(
        /n2: it supports version 0 of the cluster's data format.*upgrade it/
      )
      leader.intake = { _tag: "Shut", reason: new LeaderNotReady({ awaits: "noop" }) }
      expect((yield* Effect.flip(leader.raised))._tag).toBe("LeaderNotReady")
      expect(leader.proposed).toEqual([])
    })
)
