/** Tests how the leader answers a request to rotate a DEK, before it proposes anything (SPEC §18). */
import { describe, expect, it } from "@effect/vitest"
import * as Rotation from "../../../src/domain/encryption/Rotation.ts"
import * as SidecarState from "../../../src/domain/encryption/SidecarState.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import { hex } from "../base/bytes/Decoding.ts"
import * as Samples from "./Samples.ts"

const { index, key } = Samples
const deliver = (id: number) => ({ keyId: key(id), wrapped: hex("aabb") })

/** Storage key 7 and raft key 3 were both created at index 1. */
const bootstrapped = SidecarState.bootstrap(
  SidecarState.initial(Samples.clusterId),
  { storage: deliver(7), raft: deliver(3) },
  { index: index(1) }
).state

/** Raft key 3 was replaced by 5 at index 4. */
const rotated = SidecarState.rotate(
  bootstrapped,
  { purpose: "raft", replaces: key(3), ...deliver(5) },
  { index: index(4) }
).state

const raft3 = { purpose: "raft", replaces: key(3) } as const
const storage7 = { purpose: "storage", replaces: key(7) } as const

const decide = (
  sidecar: SidecarState.SidecarState,
  request: Rotation.RotationRequest,
  isBarrierClosed = false
) => Rotation.decide({ sidecar, isBarrierClosed }, request)

const refusalOf = (decision: Rotation.Decision) =>
  decision._tag === "Refused" ? decision.refusal : undefined

describe("a request to rotate a DEK", () => {
  it("is allowed if it names the active DEK", () => {
    expect(decide(bootstrapped, raft3)).toEqual({ _tag: "Rotate" })
    expect(decide(rotated, storage7)).toEqual({ _tag: "Rotate" })
    expect(decide(rotated, { purpose: "raft", replaces: key(5) })).toEqual({ _tag: "Rotate" })
  })

  it("returns AlreadyRotated, with the active DEK and the index that created it, if the named DEK was already replaced", () => {
    expect(decide(rotated, raft3)).toEqual({ _tag: "AlreadyRotated", keyId: 5, index: 4 })
    expect(decide(rotated, raft3, true)._tag).toBe("AlreadyRotated")
  })

  it("is refused before the cluster has data keys", () => {
    const none = SidecarState.initial(Samples.clusterId)
    for (const replaces of [key(0), key(3)]) {
      const refusal = refusalOf(decide(none, { purpose: "raft", replaces }))
      expect(refusal).toMatchObject({ _tag: "EncryptionNotBootstrapped" })
    }
  })

  it("is refused with DekUnknown if the named DEK is unknown, or is a storage DEK named as a raft DEK", () => {
    for (const replaces of [key(7), key(8)]) {
      const refusal = refusalOf(decide(rotated, { purpose: "raft", replaces }))
      expect(refusal).toMatchObject({ _tag: "DekUnknown", purpose: "raft", keyId: replaces })
      expect(refusal?.message).toContain(`${replaces}`)
    }
  })

  it("is refused during a cutover for the raft DEK, but not for the storage DEK", () => {
    expect(refusalOf(decide(bootstrapped, raft3, true))).toMatchObject({ _tag: "CutoverInFlight" })
    expect(decide(bootstrapped, storage7, true)).toEqual({ _tag: "Rotate" })
  })

  it("is refused if the sidecar already holds the maximum number of DEKs", () => {
    const [first] = rotated.keys
    const keys = Array.from({ length: Limits.dataKeysMax - 3 }, (_, at) => ({
      ...first!,
      id: key(100 + at)
    }))
    const full = { ...rotated, keys: [...rotated.keys, ...keys] }
    expect(refusalOf(decide(full, storage7))).toMatchObject({ _tag: "TooManyDeks", countMax: 1024 })
    expect(decide(full, raft3)._tag, "nothing is added").toBe("AlreadyRotated")
    const room = { ...full, keys: full.keys.slice(0, -1) }
    expect(decide(room, storage7)).toEqual({ _tag: "Rotate" })
  })
})
