/** SPEC §7: each write of a session is applied once. The model of the table is a map. */
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import * as Sidecar from "../../../../src/domain/encryption/SidecarState.ts"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import { OverlayTransaction } from "../../../../src/domain/storage/OverlayTransaction.ts"
import type { StateTransaction } from "../../../../src/domain/storage/StateTransaction.ts"
import * as SessionRecord from "../../../../src/domain/store/session/SessionRecord.ts"
import * as SessionTable from "../../../../src/domain/store/session/SessionTable.ts"
import { SessionWrites } from "../../../../src/domain/store/session/SessionWrites.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import {
  allKeys,
  clusterId,
  groupId,
  raftKeyId,
  stateOnDisk,
  storageKeyId,
  text
} from "../../replication/apply/Replica.ts"

const idOf = (value: number) => SessionId.make(value.toString(16).padStart(32, "0"))
const [a, b] = [idOf(0xa), idOf(0xb)]
const indexOf = (value: number) => value as LogIndex

const plain = Sidecar.initial(clusterId)
/** The storage envelope was enabled by the entry at index 10. */
const sealing: Sidecar.SidecarState = {
  ...plain,
  active: { storage: storageKeyId, raft: raftKeyId },
  storageEnvelopeIndex: indexOf(10)
}

/**
 * Uses the table as the applier does, with one commit per call. `gathers` selects the level that gathers
 * results.
 */
function tableOn(sidecar = plain, gathers = false) {
  const { contents, disk, store } = stateOnDisk()
  const context = { groupId, keys: allKeys, sidecar, gathers }
  const writes = new SessionWrites()
  return {
    disk,
    context,
    forget: () => writes.forget(),
    rows: () => contents().sessions,
    open: (sessionId: SessionId, index = 1) =>
      store.transact((tx) => SessionTable.open(tx, groupId, { sessionId, index: indexOf(index) })),
    /** Expires these sessions, based on their current records. */
    expire: (...sessionIds: ReadonlyArray<SessionId>) =>
      store.transact((tx) => {
        writes.forget()
        const all = SessionTable.list(tx, groupId, { after: undefined, limit: 5_000 })
        const ended = sessionIds.map((id) => all.find(({ sessionId }) => sessionId === id))
        return SessionTable.expire(
          tx,
          groupId,
          ended.filter((session) => session !== undefined)
        )
      }),
    expireSeenAt: (sessionId: SessionId, index: number) =>
      store.transact((tx) => {
        writes.forget()
        return SessionTable.expire(tx, groupId, [{ sessionId, lastIndex: indexOf(index) }])
      }),
    list: (after?: SessionId, limit = 100) =>
      SessionTable.list(store.reader, groupId, { after, limit }),
    find: (sessionId: SessionId, sequence: number) =>
      writes.find(store.reader, context, { sessionId, sequence }),
    /** Reads the stored record of a session. */
    session: (sessionId: SessionId) => {
      const key = SessionRecord.sessionKey(sessionId)
      const value = store.reader.get("sessions", key)!
      return Result.getOrThrow(SessionRecord.decodeSession(groupId, { key, value }))
    },
    resultBytes: (sessionId: SessionId, sequence: number) =>
      store.reader.get("sessions", SessionRecord.resultKey({ sessionId, sequence }))?.length,
    /** Applies a write as the applier would, and returns the outcome. */
    write: (sessionId: SessionId, sequence: number, result: Uint8Array, index = 20) =>
      store.transact((tx) => {
        const lookup = writes.find(tx, context, { sessionId, sequence })
        if (lookup._tag !== "New") return lookup
        const place = { index: indexOf(index), position: sequence % 7 }
        writes.record(tx, context, { sessionId, sequence, place, result })
        writes.save(tx, context)
        return { _tag: "Applied" } as const
      })
  }
}

const repeated = (result: string) => ({ _tag: "Repeated", result: text(result) })
const refused = (tag: string) => ({ _tag: "Refused", refusal: { _tag: tag } })

describe("client sessions (SPEC §7)", () => {
  it("answer a retried write with its first result, even after other writes", () => {
    const table = tableOn()
    expect(table.open(a)).toEqual({ _tag: "Opened" })
    expect(table.open(b)).toEqual({ _tag: "Opened" })
    expect(table.write(a, 2, text("two"))._tag).toBe("Applied")
    expect(table.write(a, 1, text("one"))._tag).toBe("Applied")
    expect(table.write(b, 1, text("other"))._tag).toBe("Applied")
    expect(table.write(a, 1, text("again"))).toEqual(repeated("one"))
    expect(table.write(a, 2, text("again"))).toEqual(repeated("two"))
    expect(table.find(b, 1)).toEqual(repeated("other"))
    expect(table.find(b, 2)._tag).toBe("New")
  })

  it("keep the results of earlier writes, but not the result of a write whose storage transaction is abandoned", () => {
    const { disk, store } = stateOnDisk()
    const context = { groupId, keys: allKeys, sidecar: sealing, gathers: true }
    const writes = new SessionWrites()
    store.transact((tx) => SessionTable.open(tx, groupId, { sessionId: a, index: indexOf(1) }))
    const write = (tx: StateTransaction, sequence: number) => {
      expect(writes.find(tx, context, { sessionId: a, sequence })._tag).toBe("New")
      const place = { index: indexOf(20 + sequence), position: 0 }
      writes.record(tx, context, { sessionId: a, sequence, place, result: text(`${sequence}`) })
      writes.save(tx, context)
    }
    const transaction = new OverlayTransaction(store.reader, [])
    write(transaction, 1)
    write(transaction, 2)
    // An abandoned attempt changes the cache, but not the saved state.
    write(new OverlayTransaction(store.reader, [transaction.changes]), 3)
    writes.forget()
    disk.commit(transaction.changes)
    const find = (sequence: number) =>
      writes.find(store.reader, context, { sessionId: a, sequence })
    expect([find(1), find(2), find(3)._tag]).toEqual([repeated("1"), repeated("2"), "New"])
  })

  it("cannot be opened under the id of an open session, and refuse writes before they are opened and after they expire", () => {
    const table = tableOn()
    expect(table.write(a, 1, text("one"))).toMatchObject(refused("SessionUnknown"))
    table.open(a)
    table.write(a, 1, text("one"))
    expect(table.open(a)).toEqual({ _tag: "AlreadyOpen" })
    expect(table.find(a, 1)).toEqual(repeated("one"))
    expect(table.expire(b, a, a)).toBe(1)
    expect(table.find(a, 1)).toMatchObject(refused("SessionUnknown"))
    expect(table.rows()).toHaveLength(1)
    table.open(a)
    expect(table.find(a, 1)._tag).toBe("New")
  })

  it("do not expire if they wrote again between being found idle and the expiry command", () => {
    const table = tableOn()
    table.open(a, 4)
    table.write(a, 1, text("one"), 9)
    expect(table.expireSeenAt(a, 4)).toBe(0)
    expect(table.expireSeenAt(b, 4)).toBe(0)
    expect(table.find(a, 1)).toEqual(repeated("one"))
    expect(table.expireSeenAt(a, 9)).toBe(1)
    expect(table.find(a, 1)).toMatchObject(refused("SessionUnknown"))
  })

  it("drop their oldest stored write results above the count limit, and refuse retries of those writes", () => {
    const table = tableOn()
    table.open(a)
    const { sessionResultsMax } = Limits
    for (let sequence = 1; sequence <= sessionResultsMax + 3; sequence++) {
      table.write(a, sequence, text(`${sequence}`))
    }
    expect(table.find(a, 3)).toMatchObject({
      refusal: { _tag: "SequenceForgotten", sequence: 3, floor: 3 }
    })
    expect(table.find(a, 4)).toEqual(repeated("4"))
    expect(table.find(a, sessionResultsMax + 3)).toEqual(repeated(`${sessionResultsMax + 3}`))
    expect(table.rows()).toHaveLength(2 + sessionResultsMax)
  })

  it("drop their oldest stored write results above the byte limit, but never the newest result", () => {
    const table = tableOn()
    table.open(a)
    const large = Buffer.alloc(Limits.sessionResultBytesMax)
    table.write(a, 1, text("one"))
    table.write(a, 2, large)
    expect(table.find(a, 1)).toMatchObject(refused("SequenceForgotten"))
    expect(table.find(a, 2)).toEqual({ _tag: "Repeated", result: large })
    table.write(a, 3, text("three"))
    expect(table.find(a, 2)).toMatchObject(refused("SequenceForgotten"))
    expect(table.find(a, 3)).toEqual(repeated("three"))
  })

  it("drop the results with the lowest sequence numbers at the count and byte limits, over random out-of-order writes", () => {
    const numbers = seededNumbers(9)
    const { sessionResultBytesMax, sessionResultsMax } = Limits
    for (const resultBytesMax of [20, 20_000]) {
      const table = tableOn()
      table.open(a)
      /** Maps each sequence to the size of its record in bytes. */
      const model = new Map<number, number>()
      let floor = 0
      for (let step = 1; step <= 400; step++) {
        const sequence = Math.max(1, step + numbers.below(60) - 30)
        const outcome = table.write(a, sequence, Buffer.alloc(numbers.below(resultBytesMax)), step)
        if (sequence <= floor) expect(outcome).toMatchObject({ refusal: { sequence, floor } })
        else expect(outcome._tag).toBe(model.has(sequence) ? "Repeated" : "Applied")
        if (outcome._tag !== "Applied") continue
        model.set(sequence, table.resultBytes(a, sequence) ?? 0)
        const bytes = () => [...model.values()].reduce((sum, size) => sum + size, 0)
        while (model.size > sessionResultsMax || bytes() > sessionResultBytesMax) {
          floor = Math.min(...model.keys())
          model.delete(floor)
        }
        expect(table.session(a)).toEqual({
          lastIndex: step,
          floor,
          resultCount: model.size,
          resultBytes: bytes()
        })
      }
      expect(floor).toBeGreaterThan(0)
      expect(table.rows()).toHaveLength(2 + model.size)
    }
  })

  it("drop many old write results in one storage transaction without scanning the rows already dropped", () => {
    const { store } = stateOnDisk()
    const context = { groupId, keys: allKeys, sidecar: plain, gathers: false }
    const writes = new SessionWrites()
    const removed: Array<Buffer> = []
    let passed = 0
    store.transact((tx) => {
      const counting: StateTransaction = {
        get: (table, key) => tx.get(table, key),
        put: (table, key, value) => tx.put(table, key, value),
        putLate: (...late) => tx.putLate(...late),
        remove: (table, key) => {
          removed.push(Buffer.from(key))
          tx.remove(table, key)
        },
        range: (table, range) => {
          const isWithin = (key: Buffer) =>
            key.compare(range.from!) >= 0 && key.compare(range.until!) < 0
          passed += removed.filter(isWithin).length
          return tx.range(table, range)
        }
      }
      SessionTable.open(counting, groupId, { sessionId: a, index: indexOf(1) })
      for (let sequence = 1; sequence <= 2_000; sequence++) {
        expect(writes.find(counting, context, { sessionId: a, sequence })._tag).toBe("New")
        const place = { index: indexOf(1 + sequence), position: 0 }
        writes.record(counting, context, { sessionId: a, sequence, place, result: text("r") })
        writes.save(counting, context)
        if (sequence % 200 === 0) writes.forget()
      }
    })
    expect([removed.length, passed]).toEqual([2_000 - Limits.sessionResultsMax, 0])
  })

  it("cannot be opened beyond sessionsMax until another session expires", () => {
    const table = tableOn()
    for (let at = 0; at < Limits.sessionsMax; at++) table.open(idOf(at))
    expect(table.open(idOf(-1 >>> 0))).toMatchObject(refused("TooManySessions"))
    expect(table.open(idOf(5))).toEqual({ _tag: "AlreadyOpen" })
    table.expire(idOf(7))
    expect(table.open(idOf(-1 >>> 0))).toEqual({ _tag: "Opened" })
  })

  it("are listed with pagination, each with the log index of its last use", () => {
    const table = tableOn()
    for (const [at, id] of [idOf(3), a, b].entries()) table.open(id, at + 1)
    table.write(a, 1, text("one"), 30)
    const firstPage = table.list(undefined, 2)
    expect(firstPage.map(({ lastIndex, sessionId }) => [sessionId, lastIndex])).toEqual([
      [idOf(3), 1],
      [a, 30]
    ])
    expect(table.list(firstPage[1]!.sessionId).map(({ sessionId }) => sessionId)).toEqual([b])
  })

  it("store write results in plaintext before the storage envelope is enabled, and encrypted afterwards", () => {
    const table = tableOn(sealing)
    table.open(a)
    table.write(a, 1, text("of before"), 10)
    table.write(a, 2, text("a secret value"), 11)
    const all = Buffer.concat(table.rows().map(({ value }) => Buffer.from(value))).toString(
      "latin1"
    )
    expect(all).toContain("of before")
    expect(all).not.toContain("secret")
    expect(table.find(a, 1)).toEqual(repeated("of before"))
    expect(table.find(a, 2)).toEqual(repeated("a secret value"))
  })

  it("report corruption for an encrypted result that was copied to another row, or a plaintext result that should be encrypted", () => {
    const table = tableOn(sealing)
    table.open(a)
    for (const sequence of [1, 2, 3]) table.write(a, sequence, text("one"), 11)
    const put = (sequence: number, result: Omit<SessionRecord.StoredResult, "position">) => {
      const key = SessionRecord.resultKey({ sessionId: a, sequence })
      const value = SessionRecord.encodeResult(groupId, key, { position: 0, ...result })
      table.disk.tables.sessions.set(key.toString("latin1"), value)
    }
    put(2, { index: indexOf(11), isSealed: false, bytes: text("two") })
    table.forget()
    expect(() => table.find(a, 2)).toThrow("notSealed")
    const sealed = SessionRecord.decodeResult(groupId, table.rows().at(-3)!)
    put(3, sealed._tag === "Success" ? sealed.success : expect.unreachable())
    table.forget()
    expect(() => table.find(a, 3)).toThrow(expect.objectContaining({ reason: "tagMismatch" }))
  })

  it.each([false, true])(
    "apply each write once, as a reference model does, over random writes, retries and expiries (results packed in one row: %s)",
    (gathers) => {
      const numbers = seededNumbers(3)
      for (let round = 0; round < 20; round++) {
        const table = tableOn(numbers.below(2) === 0 ? plain : sealing, gathers)
        const model = new Map<string, Map<number, string>>()
        for (let step = 1; step <= 120; step++) {
          const id = idOf(1 + numbers.below(3))
          const sequence = 1 + numbers.below(30)
          const choice = numbers.below(12)
          const known = model.get(id)
          if (choice === 0) {
            expect(table.open(id)._tag).toBe(known === undefined ? "Opened" : "AlreadyOpen")
            if (known === undefined) model.set(id, new Map())
          } else if (choice === 1) {
            expect(table.expire(id)).toBe(known === undefined ? 0 : 1)
            model.delete(id)
          } else {
            const outcome = table.write(id, sequence, text(`${step}`), 5 + step)
            const first = known?.get(sequence)
            if (known === undefined) expect(outcome).toMatchObject(refused("SessionUnknown"))
            else if (first !== undefined) expect(outcome).toEqual(repeated(first))
            else {
              expect(outcome._tag).toBe("Applied")
              known.set(sequence, `${step}`)
            }
          }
        }
        const written = [...model.values()].map(({ size }) => (gathers ? Math.min(size, 1) : size))
        const results = written.reduce((sum, size) => sum + size, 0)
        expect(table.rows().length).toBe((table.rows().length > 0 ? 1 : 0) + model.size + results)
      }
    }
  )

  it("store identical rows for the same writes, whether or not their in-memory cache is cleared in between", () => {
    const numbers = seededNumbers(11)
    for (let round = 0; round < 12; round++) {
      const [one, other] = [tableOn(sealing), tableOn(sealing)]
      for (const table of [one, other]) for (const id of [a, b]) table.open(id)
      const raisedAt = numbers.below(300)
      for (let step = 1; step <= 300; step++) {
        const sequence = Math.max(1, step + numbers.below(20) - 10)
        const isLarge = numbers.below(8) === 0
        const result = Buffer.alloc(numbers.below(isLarge ? 40_000 : 80), step)
        const id = numbers.below(3) === 0 ? b : a
        const outcomes = [one, other].map((table) => {
          table.context.gathers = step > raisedAt
          return table.write(id, sequence, result, 5 + step)
        })
        expect(outcomes[0]).toEqual(outcomes[1])
        if (numbers.below(4) === 0) other.forget()
      }
      expect(one.rows()).toEqual(other.rows())
    }
  })

  it("answer retries from a row that packs several write results, and report corruption if that row is malformed or wrongly in plaintext", () => {
    const table = tableOn(sealing, true)
    table.open(a)
    table.write(a, 1, text("in clear"), 10)
    table.write(a, 2, Buffer.alloc(500, 7), 10)
    expect(table.rows()).toHaveLength(4)
    const stored = () => Buffer.concat(table.rows().map(({ value }) => Buffer.from(value)))
    expect(stored().includes("in clear")).toBe(true)
    table.write(a, 3, text("a secret"), 11)
    expect(stored().includes("in clear")).toBe(false)
    expect(stored().includes("secret")).toBe(false)
    table.forget()
    expect(table.find(a, 1)).toEqual(repeated("in clear"))
    expect(table.find(a, 2)).toEqual({ _tag: "Repeated", result: Buffer.alloc(500, 7) })
    expect(table.find(a, 3)).toEqual(repeated("a secret"))

    const key = SessionRecord.gatheredKey(a)
    const put = (result: SessionRecord.StoredResult) => {
      const value = SessionRecord.encodeResult(groupId, key, result)
      table.disk.tables.sessions.set(key.toString("latin1"), value)
      table.forget()
    }
    const bytes = SessionRecord.encodeGathered([{ sequence: 1, latin1: "another" }])
    put({ index: indexOf(12), position: 0, isSealed: false, bytes })
    expect(() => table.find(a, 1)).toThrow("notSealed")
    put({ index: indexOf(10), position: 0, isSealed: false, bytes: bytes.subarray(1) })
    expect(() => table.find(a, 1)).toThrow("badHeader")
  })
})
