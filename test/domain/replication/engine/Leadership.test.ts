import { describe, expect, it } from "vitest"
import type { KeyId, MemberId, Term } from "../../../../src/domain/Ids.ts"
import { Leadership } from "../../../../src/domain/replication/engine/Leadership.ts"

const standing = (term: number, isLeader: boolean) => ({
  term: term as Term,
  isLeader,
  leader: isLeader ? (1 as MemberId) : undefined
})
const key = 5 as KeyId

describe("the engine's tracker of its node's leadership (SPEC §6, §13)", () => {
  it("reports a leader as ready only once the noop of the leader's own term is applied", () => {
    const leadership = new Leadership()
    leadership.observe(standing(2, true))
    expect(leadership.isReady).toBe(false)
    leadership.noopApplied(1 as Term)
    expect(leadership.isReady).toBe(false)
    leadership.noopApplied(2 as Term)
    expect(leadership.isReady).toBe(true)
    leadership.observe(standing(3, true))
    expect(leadership.isReady).toBe(false)
  })

  it("returns the term that ended when the node steps down or leads a later term", () => {
    const leadership = new Leadership()
    expect(leadership.observe(standing(2, true))).toBeUndefined()
    expect(leadership.observe(standing(2, true))).toBeUndefined()
    expect(leadership.observe(standing(2, false))).toBe(2)
    expect(leadership.observe(standing(4, true))).toBeUndefined()
    expect(leadership.observe(standing(6, true))).toBe(4)
  })

  it("lets the leader start its writer registration only once per DEK and term, unless the registration is refused", () => {
    const leadership = new Leadership()
    leadership.observe(standing(2, true))
    expect(leadership.startsRegistration(key)).toBe(false)
    leadership.noopApplied(2 as Term)
    expect(leadership.startsRegistration(key)).toBe(true)
    expect(leadership.startsRegistration(key)).toBe(false)
    leadership.registrationRefused()
    expect(leadership.startsRegistration(key)).toBe(true)
    leadership.observe(standing(3, true))
    leadership.noopApplied(3 as Term)
    expect(leadership.startsRegistration(key)).toBe(true)
  })

  it("lets the leader start a key rotation only once per DEK and term, unless the rotation is refused", () => {
    const leadership = new Leadership()
    leadership.observe(standing(2, true))
    expect(leadership.startsRotation(key)).toBe(false)
    leadership.noopApplied(2 as Term)
    expect(leadership.startsRotation(key)).toBe(true)
    expect(leadership.startsRotation(key)).toBe(false)
    leadership.rotationRefused()
    expect(leadership.startsRotation(key)).toBe(true)
    leadership.observe(standing(2, false))
    expect(leadership.startsRotation(key)).toBe(false)
    leadership.observe(standing(3, true))
    leadership.noopApplied(3 as Term)
    expect(leadership.startsRotation(key)).toBe(true)
    expect(leadership.startsRotation(6 as KeyId)).toBe(true)
  })

  it("counts the ticks since it last knew a leader", () => {
    const leadership = new Leadership()
    leadership.tick()
    leadership.tick()
    expect(leadership.leaderlessTicks).toBe(2)
    leadership.observe(standing(2, true))
    expect(leadership.leaderlessTicks).toBe(0)
    leadership.tick()
    leadership.observe(standing(3, false))
    expect(leadership.leaderlessTicks).toBe(0)
    leadership.tick()
    expect(leadership.leaderlessTicks).toBe(1)
  })
})
