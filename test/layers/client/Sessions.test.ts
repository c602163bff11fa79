/**
 * SPEC §7: a client's writes and sessions, against a scripted node that rejects writes, loses responses and
 * forgets sessions.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Logger from "effect/Logger"
import * as References from "effect/References"
import * as Scheduler from "effect/Scheduler"
import * as TestClock from "effect/testing/TestClock"
import type { Revision } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import {
  LeaderLost,
  LeaderNotReady,
  SpaceLow
} from "../../../src/domain/replication/engine/Errors.ts"
import type { SessionId } from "../../../src/domain/replication/log/Request.ts"
import { ConnectionLost } from "../../../src/domain/server/api/Errors.ts"
import type * as KvFrame from "../../../src/domain/server/api/KvFrame.ts"
import * as KvResult from "../../../src/domain/store/kv/Result.ts"
import {
  SequenceForgotten,
  SessionUnknown,
  TooManySessions
} from "../../../src/domain/store/session/Errors.ts"
import * as KeyWrites from "../../../src/layers/client/KeyWrites.ts"
import * as RetrySchedule from "../../../src/layers/client/RetrySchedule.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import { wayTo } from "../../support/WayToNode.ts"

const lost = new ConnectionLost({ endpoint: "n", cause: "it was cut" })
const leaderLost = new LeaderLost({ leader: 1, cause: "it was cut" })
const notReady = new LeaderNotReady({ awaits: "noop" })
const full = new SpaceLow({ freeBytes: 1, freeBytesMin: 2 })

/** The outcome of one attempt. An attempt can be lost before or after it is applied. */
type Fate = "answered" | "refused" | "lostBefore" | "lostAfter" | "full"

/**
 * A node that applies each write of a session once, keeps as many results as a real node, and handles each
 * attempt as scripted.
 */
class FakeNode {
  readonly fates: Array<Fate> = []
  readonly openFates: Array<Fate> = []
  /** Writes to this key are always rejected. */
  refusedKey: string | undefined
  readonly applied: Array<string> = []
  readonly sessions = new Map<SessionId, Map<number, Uint8Array>>()
  private readonly floors = new Map<SessionId, number>()
  /** The sessions that have recorded a result. */
  readonly writtenWith = new Set<SessionId>()
  /** How many results the node keeps per session. */
  remembers = Limits.sessionResultsMax
  sessionsMax = Number.POSITIVE_INFINITY
  /** Every session expires as soon as it is opened. */
  forgetsAll = false
  opens = 0
  closing: Effect.Effect<void, ConnectionLost> = Effect.void
  readonly closed: Array<SessionId> = []
  private inFlight = 0
  inFlightMost = 0
  private readonly holds: Effect.Effect<void>

  constructor(holds: Effect.Effect<void> = Effect.void) {
    this.holds = holds
  }

  private readonly node = {
    KvOpenSession: ({ sessionId }: { readonly sessionId: SessionId }) =>
      Effect.suspend((): Effect.Effect<void, unknown> => {
        const fate = this.openFates.shift()
        if (fate === "refused") return Effect.fail(notReady)
        if (this.sessions.size >= this.sessionsMax) {
          return Effect.fail(new TooManySessions({ sessionsMax: this.sessionsMax }))
        }
        this.opens += 1
        if (this.opens > 50) throw new Error("sessions are opened without end")
        if (!this.forgetsAll) this.sessions.set(sessionId, new Map())
        return fate === "lostAfter" ? Effect.fail(lost) : Effect.void
      }),
    KvCloseSession: ({ sessionId }: { readonly sessionId: SessionId }) =>
      Effect.andThen(
        this.closing,
        Effect.sync(() => void this.closed.push(sessionId))
      ),
    KvWriteAll: ({ writes }: { readonly writes: ReadonlyArray<KvFrame.Write> }) =>
      Effect.suspend(() => {
        this.inFlight += writes.length
        this.inFlightMost = Math.max(this.inFlightMost, this.inFlight)
        const answers = Effect.sync(() => ({ answers: writes.map((write) => this.meet(write)) }))
        return Effect.andThen(this.holds, answers)
      }).pipe(
        Effect.ensuring(
          Effect.sync(() => {
            this.inFlight -= writes.length
          })
        )
      )
  }
  readonly way = wayTo(this.node)

  private meet(write: KvFrame.Write): KvFrame.Answer {
    const fate = keyOf(write) === this.refusedKey ? "refused" : this.fates.shift()
    if (fate === "refused") return notReady
    if (fate === "full") return full
    if (fate === "lostBefore") return leaderLost
    const answer = this.apply(write)
    return fate === "lostAfter" ? leaderLost : answer
  }

  private apply(write: KvFrame.Write): KvFrame.Answer {
    const { session } = write
    const results = session && this.sessions.get(session.sessionId)
    if (session === undefined || results === undefined) {
      return new SessionUnknown({ sessionId: session?.sessionId ?? "" })
    }
    const floor = this.floors.get(session.sessionId) ?? 0
    if (session.sequence <= floor) return new SequenceForgotten({ ...session, floor })
    const recorded = results.get(session.sequence)
    if (recorded !== undefined) return recorded
    this.applied.push(keyOf(write))
    this.writtenWith.add(session.sessionId)
    const revision = this.applied.length as Revision
    const result = KvResult.encode({ _tag: "Written", revision })
    results.set(session.sequence, result)
    this.forgetOldest(session.sessionId, results)
    return result
  }

  private forgetOldest(sessionId: SessionId, results: Map<number, Uint8Array>) {
    if (results.size <= this.remembers) return
    const oldest = Math.min(...results.keys())
    results.delete(oldest)
    this.floors.set(sessionId, oldest)
  }
}

const keyOf = ({ command }: KvFrame.Write) => (command._tag === "Put" ? String(command.key) : "")

/** Creates a writer for the node, which works until the scope closes. */
const writerOf = ({ way }: FakeNode, { deadlineMillis = 30_000 } = {}) =>
  Effect.map(KeyWrites.make(way, { deadlineMillis, isPatient: true }), (writes) => ({
    put: (key: string) => writes.put(Buffer.from(key), Buffer.of(1))
  }))

type Writer = Effect.Success<ReturnType<typeof writerOf>>

const numbered = (count: number) => Array.from({ length: count }, (_, at) => at)
const nameOf = (at: number) => `k${at}`
const keys = numbered(200).map(nameOf)
const allThatCan = Effect.repeat(Effect.yieldNow, { times: 1_000 })

/**
 * Fills the window of the only allowed session. One write is rejected and retries only when time passes, so
 * 200 later writes stall behind it.
 */
const windowFull = Effect.fnUntraced(function* (node: FakeNode, { put }: Writer) {
  node.sessionsMax = 1
  node.fates.push("refused")
  const refused = yield* Effect.forkChild(put("a"))
  yield* Effect.repeat(Effect.yieldNow, { while: () => node.fates.length > 0 })
  const others = yield* Effect.forEach(keys, (key) => Effect.forkChild(put(key)))
  yield* Effect.repeat(Effect.yieldNow, { while: () => node.applied.length < 63 })
  yield* allThatCan
  expect(node.applied, "no sequence is 64 above an open one").toHaveLength(63)
  return { others, refused }
})

/** Runs the effect while advancing the test clock. */
const withTimePassing = <A, E>(effect: Effect.Effect<A, E>) =>
  Effect.gen(function* () {
    const fiber = yield* Effect.forkChild(effect)
    while (fiber.pollUnsafe() === undefined) yield* TestClock.adjust("10 millis")
    return yield* Fiber.join(fiber)
  })

describe("a client that writes through sessions", () => {
  it.effect(
    "gets each write applied exactly once, although it retries after refusals and lost answers",
    () =>
      Effect.gen(function* () {
        const node = new FakeNode()
        node.openFates.push("lostAfter", "refused")
        node.fates.push("refused", "lostBefore", "lostAfter", "lostAfter", "refused")
        const { put } = yield* writerOf(node)
        expect(yield* withTimePassing(put("a"))).toEqual({ revision: 1 })
        expect(yield* withTimePassing(put("b"))).toEqual({ revision: 2 })
        expect(node.applied).toEqual(["a", "b"])
        expect(node.writtenWith.size).toBe(1)
      })
  )

  it.effect("opens a new session if its session expired between two writes", () =>
    Effect.gen(function* () {
      const node = new FakeNode()
      const { put } = yield* writerOf(node)
      yield* withTimePassing(put("a"))
      node.sessions.clear()
      yield* withTimePassing(put("b"))
      expect([node.applied, node.sessions.size]).toEqual([["a", "b"], 1])
    })
  )

  it.effect(
    "opens no session before its first write, and closes its session when it shuts down",
    () =>
      Effect.gen(function* () {
        const node = new FakeNode()
        yield* Effect.scoped(writerOf(node))
        expect([node.opens, node.closed]).toEqual([0, []])
        const written = Effect.flatMap(writerOf(node), ({ put }) => put("a"))
        expect(yield* withTimePassing(Effect.scoped(written))).toEqual({ revision: 1 })
        expect(node.closed).toEqual([...node.sessions.keys()])
        expect(node.closed).toHaveLength(1)
      })
  )

  it.effect("shuts down successfully even if the request to close its session hangs or fails", () =>
    Effect.gen(function* () {
      for (const closing of [Effect.never, Effect.fail(lost), Effect.die("an unknown request")]) {
        const node = new FakeNode()
        node.closing = closing
        const written = Effect.flatMap(writerOf(node), ({ put }) => put("a"))
        const ended = yield* Effect.exit(withTimePassing(Effect.scoped(written)))
        expect(ended).toMatchObject({ _tag: "Success", value: { revision: 1 } })
      }
    })
  )

  it.effect("fails a write with SessionUnknown if the node forgets each new session", () =>
    Effect.gen(function* () {
      const node = new FakeNode()
      node.forgetsAll = true
      const { put } = yield* writerOf(node)
      expect(yield* withTimePassing(Effect.flip(put("a")))).toMatchObject({
        _tag: "SessionUnknown"
      })
      expect([node.opens, node.applied]).toEqual([3, []])
    })
  )

  it.effect(
    "fails a write with WriteOutcomeUnknown if the write's answer was lost and its session then expired",
    () =>
      Effect.gen(function* () {
        const node = new FakeNode()
        const { put } = yield* writerOf(node)
        yield* withTimePassing(put("a"))
        node.fates.push("lostAfter")
        const fiber = yield* Effect.forkChild(Effect.flip(put("b")))
        yield* Effect.repeat(Effect.yieldNow, { while: () => node.applied.length < 2 })
        node.sessions.clear()
        yield* TestClock.adjust("1 minute")
        expect(yield* Fiber.join(fiber)).toMatchObject({ _tag: "WriteOutcomeUnknown" })
        expect(node.applied).toEqual(["a", "b"])
      })
  )
})

describe("a client that shares a node's limited sessions with other clients", () => {
  const burst = ({ put }: Writer) =>
    withTimePassing(Effect.forEach(numbered(1_500).map(nameOf), put, { concurrency: "unbounded" }))

  it.effect("closes all its sessions but one when a burst of writes slows to a trickle", () =>
    Effect.gen(function* () {
      const node = new FakeNode(Effect.sleep(200))
      const writer = yield* writerOf(node)
      yield* burst(writer)
      yield* withTimePassing(Effect.repeat(Effect.delay(writer.put("a"), 500), { times: 10 }))
      expect(node.opens).toBeGreaterThan(3)
      expect(node.closed).toEqual([...node.sessions.keys()].slice(1))
    })
  )

  it.effect(
    "does not close an extra session while a write in that session is still being retried",
    () =>
      Effect.gen(function* () {
        const node = new FakeNode(Effect.sleep(200))
        node.refusedKey = nameOf(64)
        const { put } = yield* writerOf(node)
        yield* Effect.forkChild(
          Effect.forEach(keys.slice(0, 65), put, { concurrency: "unbounded" })
        )
        yield* withTimePassing(Effect.sleep(6_000))
        expect([node.opens, node.closed]).toEqual([2, []])
      })
  )

  it.effect(
    "still writes successfully after the node has dropped all of the client's sessions",
    () =>
      Effect.gen(function* () {
        const node = new FakeNode(Effect.sleep(200))
        const writer = yield* writerOf(node)
        yield* burst(writer)
        expect(node.sessions.size).toBeGreaterThan(3)
        node.sessions.clear()
        expect(yield* withTimePassing(writer.put("a"))).toEqual({ revision: 1_501 })
      })
  )

  it.effect(
    "lets each write wait until its own deadline while the node has no session available",
    () =>
      Effect.gen(function* () {
        const node = new FakeNode()
        node.sessionsMax = 0
        const { put } = yield* writerOf(node, { deadlineMillis: 5_000 })
        const later = yield* Effect.forkChild(Effect.delay(put("later"), 3_000))
        expect((yield* withTimePassing(Effect.flip(put("first"))))._tag).toBe("TooManySessions")
        yield* withTimePassing(Effect.sleep(2_000))
        expect(later.pollUnsafe()).toBeUndefined()
        node.sessionsMax = 1
        yield* withTimePassing(Fiber.join(later))
        expect(node.applied).toEqual(["later"])
      })
  )

  it.effect(
    "does not apply an unanswered write twice if its session expires while another, refused write is being retried",
    () =>
      Effect.gen(function* () {
        const node = new FakeNode()
        node.fates.push("refused", "lostAfter")
        const { put } = yield* writerOf(node)
        const fibers = yield* Effect.forEach(["a", "b"], (key) => Effect.forkChild(put(key)))
        yield* Effect.repeat(Effect.yieldNow, { while: () => node.fates.length > 0 })
        node.sessions.clear()
        yield* withTimePassing(Fiber.awaitAll(fibers))
        expect(node.applied.filter((key) => key === "b")).toHaveLength(1)
      })
  )
})

describe("a write of a client", () => {
  it.effect(
    "that keeps failing ends at its deadline, with WriteOutcomeUnknown if it was unanswered, or else with the node's refusal",
    () =>
      Effect.gen(function* () {
        const ending = (fate: Fate) =>
          Effect.gen(function* () {
            const node = new FakeNode()
            node.fates.push(...Array<Fate>(10_000).fill(fate))
            const { put } = yield* writerOf(node, { deadlineMillis: 5_000 })
            return (yield* withTimePassing(Effect.flip(put("a"))))._tag
          })
        expect(yield* ending("refused")).toBe("LeaderNotReady")
        expect(yield* ending("lostBefore")).toBe("WriteOutcomeUnknown")
        expect(yield* ending("full"), "hopeless: not repeated").toBe("SpaceLow")
      })
  )

  it.effect("shares a single session with at most 63 other writes in flight", () =>
    Effect.gen(function* () {
      const node = new FakeNode(Effect.sleep(10))
      node.sessionsMax = 1
      const { put } = yield* writerOf(node)
      const writes = numbered(300).map((at) => put(nameOf(at)))
      yield* withTimePassing(Effect.all(writes, { concurrency: "unbounded" }))
      expect(node.inFlightMost).toBe(64)
      expect(new Set(node.applied).size).toBe(300)
    })
  )

  it.effect(
    "that was refused temporarily is still applied exactly once, even if 200 later writes compete for its session",
    () =>
      Effect.gen(function* () {
        const node = new FakeNode()
        const { others, refused } = yield* windowFull(node, yield* writerOf(node))
        yield* TestClock.adjust("1 second")
        yield* Fiber.join(refused)
        yield* Fiber.awaitAll(others)
        expect(node.applied.filter((key) => key === "a")).toHaveLength(1)
        expect(new Set(node.applied).size).toBe(201)
      })
  )

  it.effect(
    "that is being retried stops blocking the later writes of its session once it is interrupted",
    () =>
      Effect.gen(function* () {
        const node = new FakeNode()
        const { others, refused } = yield* windowFull(node, yield* writerOf(node))
        yield* Fiber.interruptAll(others.slice(63, 65))
        yield* allThatCan
        expect(node.applied, "a write that waited has left no gap").toHaveLength(63)
        yield* Fiber.interrupt(refused)
        // This ends its retry delay.
        yield* TestClock.adjust("10 millis")
        yield* Fiber.awaitAll(others)
        expect(node.applied).toEqual(keys.toSpliced(63, 2))
      })
  )

  it.effect(
    "that is being retried stops blocking the later writes of its session once its deadline passes",
    () =>
      Effect.gen(function* () {
        const node = new FakeNode()
        const { others, refused } = yield* windowFull(
          node,
          yield* writerOf(node, { deadlineMillis: 5_000 })
        )
        node.refusedKey = "a"
        yield* TestClock.adjust("5 seconds")
        expect(yield* Effect.flip(Fiber.join(refused))).toMatchObject({ _tag: "LeaderNotReady" })
        yield* Fiber.awaitAll(others)
        expect(node.applied).toEqual(keys)
      })
  )

  it.effect(
    "that is being retried when its session expires is applied in a new session, as are the writes queued behind it",
    () =>
      Effect.gen(function* () {
        const node = new FakeNode()
        const { others, refused } = yield* windowFull(node, yield* writerOf(node))
        node.sessions.clear()
        yield* TestClock.adjust("1 second")
        yield* Fiber.join(refused)
        yield* Fiber.awaitAll(others)
        expect([node.opens, node.applied.toSorted()]).toEqual([2, ["a", ...keys].toSorted()])
      })
  )

  it.effect.each([4, 5, 6, 7, 8, 9, 11, 13, 2048])(
    "is applied exactly once while other writes are interrupted at random (fibers yield every %i operations)",
    (count) =>
      Effect.gen(function* () {
        const { below } = seededNumbers(count)
        const fates = ["refused", "lostAfter", "answered"] as const
        const pause = Effect.suspend(() => Effect.repeat(Effect.yieldNow, { times: below(4) }))
        const node = new FakeNode(Effect.asVoid(pause))
        node.sessionsMax = 1
        // Keep only as many results as there can be sequence numbers in the window.
        node.remembers = 64
        node.fates.push(...numbered(300).map(() => fates[below(fates.length)]!))
        const writer = yield* writerOf(node, { deadlineMillis: 3_600_000 })
        const isInterrupted = (at: number) => at % 3 === 0
        const put = Effect.fnUntraced(function* (at: number) {
          const fiber = yield* Effect.forkChild(writer.put(nameOf(at)))
          if (!isInterrupted(at)) return yield* Fiber.join(fiber)
          yield* Effect.repeat(Effect.yieldNow, { times: below(200) })
          return yield* Fiber.interrupt(fiber)
        })
        yield* withTimePassing(Effect.forEach(numbered(200), put, { concurrency: "unbounded" }))
        const answered = numbered(200).filter((at) => !isInterrupted(at))
        expect(node.applied).toEqual(expect.arrayContaining(answered.map(nameOf)))
        expect(new Set(node.applied).size).toBe(node.applied.length)
      }).pipe(Effect.provideService(Scheduler.MaxOpsBeforeYield, count))
  )
})

it.effect("a client logs the failures that it retries, at the level Debug", () => {
  const logged: Array<unknown> = []
  const logger = Logger.make(({ logLevel, message }) => void logged.push([logLevel, message]))
  return Effect.gen(function* () {
    const node = new FakeNode()
    node.openFates.push("refused")
    node.fates.push("lostAfter", "answered", "answered", "answered", "full")
    const { put } = yield* writerOf(node)
    yield* withTimePassing(put("a"))
    node.sessions.clear()
    yield* withTimePassing(put("b"))
    yield* withTimePassing(Effect.flip(put("c")))
    const repeated = (failure: unknown) => ["Debug", [RetrySchedule.repetitionMessage, failure]]
    const gone = expect.objectContaining({ _tag: "SessionUnknown" })
    expect(logged).toEqual([repeated(notReady), repeated(leaderLost), repeated(gone)])
  }).pipe(
    Effect.provide(Logger.layer([logger])),
    Effect.provideService(References.MinimumLogLevel, "Debug")
  )
})
