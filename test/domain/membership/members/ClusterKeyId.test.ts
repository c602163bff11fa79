import { expect, it } from "@effect/vitest"
import type { KeyPurpose } from "../../../../src/domain/encryption/DataKey.ts"
import * as SidecarState from "../../../../src/domain/encryption/SidecarState.ts"
import type { ClusterId, KeyId, LogIndex, Pin } from "../../../../src/domain/Ids.ts"
import type { Grant } from "../../../../src/domain/membership/grants/Access.ts"
import {
  clusterKeyIdOf,
  lockedWithout
} from "../../../../src/domain/membership/members/ClusterKeyId.ts"

const clusterId = "ab".repeat(16) as ClusterId

const keyOf = (id: number, purpose: KeyPurpose, createdIndex: number) => ({
  ...{ id: id as KeyId, purpose, clusterId, wrapped: new Uint8Array() },
  createdIndex: createdIndex as LogIndex
})

it("the cluster key derives from the oldest storage DEK, until a renewal selects another DEK", () => {
  const none = SidecarState.initial(clusterId)
  // Ids are random: the oldest key is not the one with the lowest id.
  const keys = [keyOf(1, "storage", 9), keyOf(2, "raft", 2), keyOf(3, "storage", 2)]
  const sidecar = { ...none, keys }
  expect(clusterKeyIdOf({ clusterKeyId: 0 as KeyId }, none)).toBeUndefined()
  expect(clusterKeyIdOf({ clusterKeyId: 0 as KeyId }, sidecar)).toBe(3)
  expect(clusterKeyIdOf({ clusterKeyId: 1 as KeyId }, sidecar)).toBe(1)
})

it("lockedWithout lists the clients that removing a DEK would lock out, and separately the clients whose cluster key is not recorded", () => {
  const keys = [1, 2, 3, 4].map((id) => keyOf(id, "storage", id))
  const sidecar = { ...SidecarState.initial(clusterId), keys }
  const grantOf = (name: string, seen?: Grant["seen"]): readonly [string, Grant] => {
    const grant = { name, role: "read", prefix: new Uint8Array(), pin: name as Pin } as const
    return [name, seen === undefined ? grant : { ...grant, seen }]
  }
  const seenAs = (keyId: number) => [{ keyId: keyId as KeyId, day: 5 }]
  const access = new Map([grantOf("old", seenAs(1)), grantOf("new", seenAs(3)), grantOf("any")])
  const lockedBy = (keyId: number) =>
    lockedWithout({ access, clusterKeyId: 3 as KeyId }, sidecar, {
      keyId: keyId as KeyId,
      today: 100
    })
  expect(lockedBy(1)).toEqual({ recorded: ["old"], unrecorded: ["any"] })
  expect(lockedBy(2)).toEqual({ recorded: [], unrecorded: ["any"] })
  // The cluster's key is never derived from a newer key or from a raft key.
  expect(lockedBy(4)).toEqual({ recorded: [], unrecorded: [] })
  expect(lockedBy(9)).toEqual({ recorded: [], unrecorded: [] })
})
