/** SPEC §17: sealed state is detected on a node where encryption was never enabled. */
import { describe, expect, it } from "vitest"
import * as SidecarState from "../../../../src/domain/encryption/SidecarState.ts"
import * as WriterRegistry from "../../../../src/domain/encryption/WriterRegistry.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as SealedStateCheck from "../../../../src/domain/replication/apply/SealedStateCheck.ts"
import * as Value from "../../../../src/domain/store/kv/Value.ts"
import * as Samples from "../../encryption/Samples.ts"
import { clusterId, groupId, raftKeyId, stateOnDisk, storageKeyId } from "./Replica.ts"

const { index, revision } = Samples

const initial = () => ReplicatedState.initial({ groupId, clusterId })

const keyOf = (number: number) => Buffer.from(number.toString().padStart(6, "0"))

/** Returns a state of `count` values. The values at the positions in `sealed` are flagged as sealed. */
function readerOf({ count, sealed = [] }: { count: number; sealed?: ReadonlyArray<number> }) {
  const { store } = stateOnDisk()
  store.transact((transaction) => {
    for (let number = 0; number < count; number++) {
      const value = Value.encode({
        isSealed: sealed.includes(number),
        revision: revision(number + 1),
        createRevision: revision(number + 1),
        bytes: Buffer.alloc(3)
      })
      transaction.put("kv", keyOf(number), value)
    }
  })
  return store.reader
}

const bootstrapped = () => {
  const state = initial()
  state.sidecar = SidecarState.bootstrap(
    state.sidecar,
    {
      storage: { keyId: storageKeyId, wrapped: Uint8Array.of(1) },
      raft: { keyId: raftKeyId, wrapped: Uint8Array.of(2) }
    },
    { index: index(3) }
  ).state
  state.registry = WriterRegistry.allocate(state.registry, Samples.writer).registry
  return state
}

const enabled = () => {
  const state = bootstrapped()
  const at = { index: index(4), revision: revision(0) }
  state.sidecar = SidecarState.enableStorageEnvelope(state.sidecar, { storageKeyId }, at).state
  return state
}

describe("the check that an unencrypted cluster has no sealed state (SPEC §17)", () => {
  it.each([0, 1, 15, 16, 17, 100])("passes for a store of %i plaintext values", (count) => {
    expect(SealedStateCheck.problemOf(initial(), readerOf({ count }))).toBeUndefined()
    expect(SealedStateCheck.problemOf(bootstrapped(), readerOf({ count }))).toBeUndefined()
  })

  it.each([0, 15, 16, 40, 99])("fails if the value at position %i of 100 is sealed", (at) => {
    const reader = readerOf({ count: 100, sealed: [at] })
    const expected = { _tag: "SealedStateNotEnabled", found: "value", appliedIndex: 0 }
    expect(SealedStateCheck.problemOf(initial(), reader)).toMatchObject(expected)
    expect(SealedStateCheck.problemOf(bootstrapped(), reader)).toMatchObject(expected)
    expect(SealedStateCheck.problemOf(enabled(), reader)).toBeUndefined()
  })

  it("examines only the first valuesMax values, and ignores a sealed value after them", () => {
    const last = SealedStateCheck.valuesMax - 1
    const findingAt = (at: number) =>
      SealedStateCheck.problemOf(initial(), readerOf({ count: last + 100, sealed: [at] }))?.found
    expect([findingAt(last), findingAt(last + 1)]).toEqual(["value", undefined])
  })

  it("fails if a writer is registered although the cluster has no data keys", () => {
    const state = initial()
    state.registry = bootstrapped().registry
    expect(SealedStateCheck.problemOf(state, readerOf({ count: 1 }))).toMatchObject({
      found: "writer"
    })
  })
})
