import { describe, expect, it } from "vitest"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import type { KeyLookup } from "../../../../src/domain/encryption/Envelope.ts"
import * as Sidecar from "../../../../src/domain/encryption/SidecarState.ts"
import type { KeyId, LogIndex, Revision } from "../../../../src/domain/Ids.ts"
import {
  reader,
  SealedValueStore
} from "../../../../src/domain/replication/apply/SealedValueStore.ts"
import type { StateReader } from "../../../../src/domain/storage/StateTransaction.ts"
import * as Value from "../../../../src/domain/store/kv/Value.ts"
import {
  allKeys,
  clusterId,
  groupId,
  holding,
  raftKey,
  stateOnDisk,
  storageKeyId,
  text
} from "./Replica.ts"

const plain = Sidecar.initial(clusterId)
/** The storage envelope was enabled at index 4, when the store was at revision 2. */
const sealing: Sidecar.SidecarState = {
  ...plain,
  active: { storage: storageKeyId, raft: 9 as KeyId },
  storageEnvelopeIndex: 4 as LogIndex,
  storageEnvelopeRevision: 2 as Revision
}

/** Runs requests in order, as the applier does. */
function machine(sidecar: Sidecar.SidecarState, startRevision = 0) {
  const { disk, store } = stateOnDisk()
  let revision = startRevision as Revision
  let keys: KeyLookup = allKeys
  const request = <A>(body: (values: SealedValueStore) => A, inPhase = sidecar): A =>
    store.transact((transaction) => {
      const values = new SealedValueStore(transaction, {
        counters: new Counters(),
        groupId,
        keys,
        sidecar: inPhase,
        revision
      })
      const result = body(values)
      revision = values.revision
      return result
    })
  const stored = (key: string) => Buffer.from(store.reader.get("kv", text(key))!)
  const overwrite = (key: string, bytes: Uint8Array) =>
    store.transact((transaction) => transaction.put("kv", text(key), bytes))
  const hold = (lookup: KeyLookup) => {
    keys = lookup
  }
  return { disk, hold, overwrite, request, revisionNow: () => revision, store, stored }
}

const get = (key: string) => (values: SealedValueStore) => {
  const stored = values.get(text(key))
  return stored && { ...stored, value: Buffer.from(stored.value).toString() }
}

const corrupted = (reason: string) => expect.objectContaining({ _tag: "ValueCorrupted", reason })

const thrownBy = (body: () => unknown): unknown => {
  try {
    body()
  } catch (error) {
    return error
  }
  return undefined
}

describe("requests to the value store (SPEC §7)", () => {
  it("advance the revision once each if they change keys, but not if they only read, or delete a missing key", () => {
    const { request, revisionNow } = machine(plain)
    request((values) => {
      expect(values.put(text("a"), text("1"))).toBe(1)
      expect(values.put(text("b"), text("2"))).toBe(1)
      expect(values.remove(text("b"))).toBe(true)
    })
    expect(revisionNow()).toBe(1)
    request((values) => expect(values.remove(text("b"))).toBe(false))
    request(get("a"))
    expect(revisionNow()).toBe(1)
    request((values) => values.put(text("a"), text("3")))
    expect(request(get("a"))).toEqual({ value: "3", revision: 2, createRevision: 1 })
  })

  it("see their own writes in a range read, which excludes its end key", () => {
    const { request } = machine(sealing, 2)
    request((values) => {
      for (const key of ["a", "b", "c"]) values.put(text(key), text(`of ${key}`))
      const query = { from: text("a"), until: undefined, limit: 10, bytesMax: 1000 }
      const result = values.range({ ...query, until: text("c") })
      const texts = result.entries.map(({ value }) => Buffer.from(value).toString())
      expect({ texts, isComplete: result.isComplete }).toEqual({
        texts: ["of a", "of b"],
        isComplete: true
      })
      expect(values.range({ ...query, limit: 1 })).toMatchObject({
        entries: [{ key: text("a") }],
        isComplete: false
      })
    })
  })
})

describe("in a store of encrypted values (SPEC §7)", () => {
  /** Stores 200 values of 1,000 bytes, and counts the work of reading them. */
  function watched() {
    const { request, store } = machine(sealing, 2)
    request((values) => {
      for (let at = 100; at < 300; at++) values.put(text(`k${at}`), Buffer.alloc(1_000))
    })
    const counters = new Counters()
    let rows = 0
    const state: StateReader = {
      get: store.reader.get,
      range: (table, range) => {
        const baseRows = store.reader.range(table, range)
        rows += baseRows.length
        return baseRows
      }
    }
    const reading = { counters, groupId, keys: allKeys, sidecar: sealing, revision: 3 as Revision }
    const checked = reader(state, { ...reading, hasChecksums: true })
    return { values: reader(state, reading), checked, counters, rows: () => rows }
  }
  const query = { from: text("k"), until: undefined, limit: 100, bytesMax: 1_000_000 }

  it("a state machine's range read ignores the option `reverse`, so that it returns the same as on an earlier release", () => {
    const { values } = watched()
    const reversed = { ...query, reverse: true }
    expect(values.range(reversed)).toEqual(values.range(query))
  })

  it("a range read decrypts only the values that it returns, and fetches at most one more row", () => {
    for (const [limit, bytesMax, expected, rowsMax] of [
      [100, 3 * 1_004, 3, 4],
      [100, 3 * 1_004 + 1_003, 3, 4],
      [1, 1, 1, 2],
      [60, 1_000_000, 60, 61],
      [150, 1_000_000, 150, 151]
    ] as const) {
      const { counters, rows, values } = watched()
      const { entries, isComplete } = values.range({ ...query, limit, bytesMax })
      expect(entries).toHaveLength(expected)
      expect(isComplete).toBe(false)
      expect(counters.opens.storage).toBe(expected)
      expect(rows()).toBeLessThanOrEqual(rowsMax)
    }
    const { values } = watched()
    expect(values.range({ ...query, limit: 200 })).toMatchObject({ isComplete: true })
  })

  it("revisionsOf returns a key's revisions without decrypting its value, if the rows have checksums", () => {
    const { checked: values, counters } = watched()
    expect(values.revisionsOf(text("k100"))).toEqual({ revision: 3, createRevision: 3 })
    expect(values.revisionsOf(text("nowhere"))).toBeUndefined()
    expect(counters.opens.storage).toBe(0)
  })
})

describe("the value store (SPEC §5, §6)", () => {
  it("writes plaintext before storage encryption is enabled and ciphertext afterwards, and flags which in the value's header", () => {
    const { request, stored } = machine(plain)
    request((values) => values.put(text("a"), text("canary")))
    expect(stored("a").includes("canary")).toBe(true)
    expect(stored("a")[0]).toBe(0)
    request((values) => values.put(text("filler"), text("")))
    request((values) => values.put(text("b"), text("canary")), sealing)
    expect(stored("b").includes("canary")).toBe(false)
    expect(stored("b")[0]).toBe(1)
    expect(request(get("a"), sealing)?.value).toBe("canary")
    expect(request(get("b"), sealing)?.value).toBe("canary")
  })

  it("writes the same ciphertext on every replica, and uses a different nonce for each put", () => {
    const write = (values: SealedValueStore) => {
      for (const key of ["a", "b", "c"]) values.put(text(key), text("equal"))
    }
    const one = machine(sealing, 2)
    const other = machine(sealing, 2)
    one.request(write)
    other.request(write)
    const nonces = ["a", "b", "c"].map((key) => {
      expect(one.stored(key)).toEqual(other.stored(key))
      return one
        .stored(key)
        .subarray(Value.headerBytes + 6, Value.headerBytes + 18)
        .toString("hex")
    })
    expect(new Set(nonces).size).toBe(3)
  })

  it("fails to decrypt a value that was copied to another key name, or an old value under the header of a later revision", () => {
    const { overwrite, request, stored } = machine(sealing, 2)
    request((values) => values.put(text("a"), text("old")))
    const old = stored("a")
    request((values) => values.put(text("a"), text("new")))
    const fresh = stored("a")
    overwrite("b", fresh)
    expect(thrownBy(() => request(get("b")))).toEqual(corrupted("tagMismatch"))
    const header = fresh.subarray(0, Value.headerBytes)
    overwrite("a", Buffer.concat([header, old.subarray(Value.headerBytes)]))
    expect(thrownBy(() => request(get("a")))).toEqual(corrupted("tagMismatch"))
  })

  it("fails to read a value that is plaintext but should be encrypted, has an unknown header flag, or names an unknown DEK", () => {
    const { hold, overwrite, request, stored } = machine(sealing, 2)
    const value = { isSealed: false, createRevision: 3 as Revision, bytes: text("plain") }
    overwrite("a", Value.encode({ ...value, revision: 3 as Revision }))
    expect(thrownBy(() => request(get("a")))).toEqual(corrupted("notSealed"))
    request((values) => values.put(text("b"), text("sealed")))
    const flagged = stored("b")
    flagged[0] = 2
    overwrite("c", flagged)
    expect(thrownBy(() => request(get("c")))).toEqual(corrupted("badHeader"))
    hold(holding(raftKey))
    expect(thrownBy(() => request(get("b")))).toEqual(corrupted("unknownKeyId"))
  })
})
