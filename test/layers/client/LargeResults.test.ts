/** SPEC §7, §9: transactions with gets run concurrently, keep their order, and evict no needed result. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Semaphore from "effect/Semaphore"
import * as TestClock from "effect/testing/TestClock"
import { ConnectionLost } from "../../../src/domain/api/Errors.ts"
import type * as KvFrame from "../../../src/domain/api/KvFrame.ts"
import type { SessionId, SessionSequence } from "../../../src/domain/log/Request.ts"
import * as Writes from "../../../src/layers/client/Writes.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import { wayTo } from "../../support/WayToNode.ts"

const putOf = (key: number, at: number) =>
  ({ _tag: "Put", key: Buffer.of(key), value: Buffer.of(at) }) as const
type Put = ReturnType<typeof putOf>
type Txn = { readonly onSuccess: readonly [Put]; readonly session: SessionSequence }

const txnOf = (put: Put): KvFrame.Write["command"] => ({
  _tag: "Txn",
  compares: [],
  onSuccess: [put, { _tag: "Get", key: Buffer.from("large") }],
  onFailure: []
})
const txns = Array.from({ length: 64 }, (_, at) => txnOf(putOf(at, at)))

/** Sends the commands in one turn, to a node that has memory for one transaction at a time. */
const run = Effect.fnUntraced(function* (
  commands: ReadonlyArray<KvFrame.Write["command"]>,
  { isLost = () => false, sessionId }: { isLost?: () => boolean; sessionId?: SessionId } = {}
) {
  const memory = yield* Semaphore.make(1)
  const seen = { applied: [] as Array<Put>, inFlightMax: 0, newerResultsMax: 0 }
  const highest = new Map<SessionId, number>()
  const waiting: Array<Put> = []
  const way = wayTo({
    KvOpenSession: () => Effect.void,
    KvCloseSession: () => Effect.void,
    KvWriteAll: ({ writes }: { readonly writes: ReadonlyArray<{ command: Put }> }) => {
      seen.applied.push(...writes.map(({ command }) => command))
      return Effect.succeed({ answers: writes.map(() => new Uint8Array()) })
    },
    KvTxn: Effect.fnUntraced(function* ({ onSuccess: [put], session }: Txn) {
      const sequence = Math.max(highest.get(session.sessionId) ?? 0, session.sequence)
      highest.set(session.sessionId, sequence)
      seen.newerResultsMax = Math.max(seen.newerResultsMax, sequence - session.sequence)
      seen.inFlightMax = Math.max(seen.inFlightMax, waiting.push(put))
      yield* memory.withPermit(Effect.sleep(5))
      seen.applied.push(waiting.shift()!)
      if (isLost()) return yield* new ConnectionLost({ endpoint: "n", cause: "it was cut" })
      return { succeeded: true, revision: 1, results: [] }
    })
  })
  const write = yield* Writes.make(way, { deadlineMillis: 60_000, isPatient: true })
  const writing = yield* Effect.forkChild(
    Effect.forEach(
      commands,
      (command, at) => write(command, sessionId && { sessionId, sequence: at + 1 }),
      { concurrency: "unbounded" }
    )
  )
  while (writing.pollUnsafe() === undefined) yield* TestClock.adjust(1)
  yield* Fiber.join(writing)
  return seen
}, Effect.scoped)

describe("transactions with gets", () => {
  it.effect("are 16 in flight, or four in the caller's own session", () =>
    Effect.gen(function* () {
      expect((yield* run(txns)).inFlightMax).toBe(16)
      expect((yield* run(txns, { sessionId: "ab".repeat(16) as SessionId })).inFlightMax).toBe(4)
    })
  )

  it.effect("meet at most three newer results in their session when they are retried", () =>
    Effect.gen(function* () {
      const numbers = seededNumbers(1)
      const seen = yield* run(txns, { isLost: () => numbers.below(4) === 0 })
      expect(seen.newerResultsMax).toBe(3)
    })
  )

  it.effect.each([1, 2, 3])("are not overtaken by a put of their key (seed %i)", (seed) =>
    Effect.gen(function* () {
      const numbers = seededNumbers(seed)
      const puts = Array.from({ length: 100 }, (_, at) => putOf(numbers.below(5), at))
      const { applied } = yield* run(puts.map((put) => (numbers.below(2) === 0 ? put : txnOf(put))))
      const byKey = (one: Put, other: Put) => one.key[0]! - other.key[0]!
      expect(applied.toSorted(byKey)).toEqual(puts.toSorted(byKey))
    })
  )
})
