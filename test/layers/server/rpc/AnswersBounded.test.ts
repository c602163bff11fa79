/**
 * Responses are bounded, like requests (SPEC §8, §9). A transaction of a few bytes may read 4 MiB, and a
 * batch has room for a thousand such transactions.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Limits from "../../../../src/domain/Limits.ts"
import { costBytes } from "../../../../src/domain/replication/engine/SpaceBudget.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { KvStore, type WriteOptions } from "../../../../src/services/store/KvStore.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { entriesOf, ready, text } from "../../../support/NodeCalls.ts"

const large = ["a", "b", "c"].map(text)

/** Reads 3 MiB, and writes a byte. */
const readThree = (options: WriteOptions = {}) =>
  Effect.flatMap(KvStore, (store) =>
    store.txn({
      compares: [],
      onSuccess: [
        { _tag: "Put", key: text("k"), value: text("v") },
        ...large.map((key) => ({ _tag: "Get" as const, key }))
      ],
      onFailure: [],
      ...options
    })
  )

const filled = Effect.gen(function* () {
  yield* ready
  const store = yield* KvStore
  for (const key of large) yield* store.put(key, Buffer.alloc(Limits.valueBytesMax))
})

describe("for transactions that read large values, the leader", () => {
  it.effect(
    "starts a new batch before the results of one batch would exceed `batchAnswerBytesMax`",
    () =>
      Effect.gen(function* () {
        yield* filled
        const before = (yield* entriesOf).length
        const count = 24
        const done = yield* Effect.all(
          Array.from({ length: count }, () => readThree()),
          {
            concurrency: "unbounded"
          }
        )
        expect(done.every(({ results }) => results[1]?._tag === "Found")).toBe(true)
        const perBatch = Math.floor(Limits.batchAnswerBytesMax / (3 * Limits.valueBytesMax))
        const sizes = (yield* entriesOf).slice(before).map(({ data }) => {
          const payload = Result.getOrThrow(Payload.decode(ProposalEnvelope.bodyOf(data)!))
          return payload._tag === "Requests" ? payload.requests.length : 0
        })
        expect(sizes.reduce((sum, size) => sum + size)).toBe(count)
        expect(Math.max(...sizes)).toBeLessThanOrEqual(perBatch)
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect(
    "reserves disk space for a result only if the transaction has a session, which stores that result",
    () => {
      const disk = new MemoryDisk()
      const { freeBytesMin } = NodeConfigLive.defaults
      const sessionId = SessionId.make("0".repeat(32))
      return Effect.gen(function* () {
        yield* filled
        const store = yield* KvStore
        yield* store.openSession(sessionId)
        disk.freeBytes = freeBytesMin + costBytes(Limits.kibibyte, 7 * Limits.mebibyte)
        const requests = [1, 2, 3, 4].map((sequence) =>
          readThree({ session: { sessionId, sequence } })
        )
        const ends = yield* Effect.all(requests.map(Effect.exit), { concurrency: "unbounded" })
        expect(ends.map(({ _tag }) => _tag)).toEqual(["Success", "Success", "Failure", "Failure"])
        const unrecorded = Array.from({ length: 8 }, () => readThree())
        yield* Effect.all(unrecorded, { concurrency: "unbounded" })
        yield* readThree({ session: { sessionId, sequence: 5 } })
      }).pipe(Effect.provide(memoryNode({ disk })))
    }
  )
})
