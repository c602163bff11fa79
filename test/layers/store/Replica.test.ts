/** SPEC §7, §9: the service that an embedder calls, with a state machine of its own. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { Malformed } from "../../../src/domain/base/bytes/Errors.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import { SessionId } from "../../../src/domain/replication/log/Request.ts"
import { ValueCorrupted } from "../../../src/domain/store/kv/Errors.ts"
import * as MemberConnectionSocket from "../../../src/layers/server/forwarding/MemberConnectionSocket.ts"
import * as ReplicaFront from "../../../src/layers/server/forwarding/ReplicaFront.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import * as ReplicaLive from "../../../src/layers/store/ReplicaLive.ts"
import { QuiescenceBarrier } from "../../../src/services/encryption/QuiescenceBarrier.ts"
import { Applier } from "../../../src/services/replication/Applier.ts"
import { RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { Replica } from "../../../src/services/store/Replica.ts"
import { StateMachine } from "../../../src/services/store/StateMachine.ts"
import { LogLines } from "../../support/LogLines.ts"
import { type MemoryNodeOptions, replicaNode } from "../../support/MemoryNode.ts"
import { text } from "../../support/NodeCalls.ts"

/** Appends each request to one value, and answers the whole of it; `?` as a query reads it. */
const appending = Layer.succeed(StateMachine, {
  apply: (request, store) => {
    const value = Buffer.concat([store.get(text("all"))?.value ?? text(""), request])
    store.put(text("all"), value)
    return value
  },
  read: (query, store) => {
    if (query[0] === 33)
      throw new ValueCorrupted({ groupId: 0, revision: 1, reason: "tagMismatch" })
    if (query[0] === 63) return store.get(text("all"))?.value ?? text("")
    if (query.length === 0) {
      throw new Malformed({ format: "query", reason: "truncated", offset: 0 })
    }
    throw new TypeError("no such query")
  }
})

/** As a program with a node inside it has it. */
const frontedNode = (options: MemoryNodeOptions) =>
  ReplicaFront.layerOver.pipe(
    Layer.provide(MemberConnectionSocket.layer),
    Layer.provideMerge(replicaNode(options))
  )

const node = (disk = new MemoryDisk()) => frontedNode({ disk }).pipe(Layer.provideMerge(appending))

const propose = (request: string) =>
  Effect.flatMap(Replica, (replica) => replica.propose(text(request))).pipe(
    Effect.map((answer) => Buffer.from(answer).toString())
  )
const read = (query: string, options?: { readonly stale: boolean }) =>
  Effect.flatMap(Replica, (replica) => replica.read(text(query), options)).pipe(
    Effect.map((answer) => Buffer.from(answer).toString())
  )
/** What the machine holds, whether or not the node serves it. */
const applied = (query: string) =>
  Effect.map(Applier, (applier) => Buffer.from(applier.read(text(query))).toString())

describe("Replica (SPEC §7, §9)", () => {
  it.effect(
    "waits until the leader is ready, and then serves requests and queries with a custom state machine",
    () =>
      Effect.gen(function* () {
        expect((yield* RaftEngine).intake()._tag, "not ready when it is built").toBe("Shut")
        expect(yield* propose("a")).toBe("a")
        expect(yield* propose("b")).toBe("ab")
        expect(yield* read("?")).toBe("ab")
        expect(yield* read("?", { stale: true })).toBe("ab")
      }).pipe(Effect.provide(node()))
  )

  it.effect(
    "answers a stale read from local state right after a crash, and includes the last write once the node has caught up",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        yield* propose("kept").pipe(Effect.provide(node(disk)))
        disk.crash({ keptCommits: 0 })
        yield* Effect.gen(function* () {
          expect(yield* read("?", { stale: true })).toBe("")
          yield* Effect.flatMap(Replica, (replica) => replica.caughtUp)
          expect(yield* read("?", { stale: true })).toBe("kept")
        }).pipe(Effect.provide(node(disk)))
      })
    }
  )

  it.effect(
    "delays a linearizable read after a crash until the log is replayed, so the read sees the last acknowledged write",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        yield* propose("kept").pipe(Effect.provide(node(disk)))
        disk.crash({ keptCommits: 0 })
        yield* Effect.gen(function* () {
          const early = yield* Effect.forkChild(read("?"), { startImmediately: true })
          expect(yield* read("?", { stale: true }), "nothing is replayed yet").toBe("")
          expect(yield* Fiber.join(early)).toBe("kept")
        }).pipe(Effect.provide(node(disk)))
      })
    }
  )

  it.effect("applies a session's write once, even if it is retried after a crash", () => {
    const disk = new MemoryDisk()
    const sessionId = SessionId.make("0".repeat(31).concat("7"))
    const write = (request: string, sequence: number) =>
      Effect.flatMap(Replica, (replica) =>
        replica.proposeOnce(text(request), { sessionId, sequence })
      ).pipe(Effect.map((answer) => Buffer.from(answer).toString()))
    return Effect.gen(function* () {
      yield* Effect.gen(function* () {
        expect(yield* Effect.flip(write("a", 1))).toMatchObject({ _tag: "SessionUnknown" })
        yield* Effect.flatMap(Replica, (replica) => replica.openSession(sessionId))
        expect(yield* write("a", 1)).toBe("a")
        expect(yield* write("b", 2)).toBe("ab")
        expect(yield* write("b", 2)).toBe("ab")
      }).pipe(Effect.provide(node(disk)))
      disk.crash({ keptCommits: 0 })
      yield* Effect.gen(function* () {
        expect(yield* write("b", 2)).toBe("ab")
        expect(yield* write("c", 3)).toBe("abc")
        expect(yield* Effect.flip(write("x".repeat(Limits.requestBytesMax + 1), 4))).toMatchObject({
          _tag: "RequestTooLarge"
        })
        expect(yield* read("?")).toBe("abc")
        const closed = Effect.flatMap(Replica, (replica) => replica.closeSession(sessionId))
        yield* closed
        expect(yield* Effect.flip(write("d", 4))).toMatchObject({ _tag: "SessionUnknown" })
        yield* closed
      }).pipe(Effect.provide(node(disk)))
    })
  })

  it.effect(
    "holds a write while the quiescence barrier is closed, and applies it when the barrier opens",
    () =>
      Effect.gen(function* () {
        yield* propose("a")
        const barrier = yield* QuiescenceBarrier
        barrier.close()
        const waiting = yield* Effect.forkChild(propose("b"), { startImmediately: true })
        yield* TestClock.adjust("1 second")
        expect(yield* read("?"), "reads are not held off").toBe("a")
        expect(waiting.pollUnsafe()).toBeUndefined()
        barrier.open()
        expect(yield* Fiber.join(waiting)).toBe("ab")
      }).pipe(Effect.provide(node()))
  )

  it.effect(
    "fails a write with CutoverInFlight while the quiescence barrier is closed, if it is built without the layer that retries",
    () =>
      Effect.gen(function* () {
        yield* propose("a")
        const impatient = yield* ReplicaLive.make
        const barrier = yield* QuiescenceBarrier
        barrier.close()
        expect(yield* Effect.flip(impatient.propose(text("b")))).toMatchObject({
          _tag: "CutoverInFlight"
        })
      }).pipe(Effect.provide(node()))
  )

  it.effect(
    "refuses a request above `requestBytesMax`, and accepts a request of exactly that size",
    () =>
      Effect.gen(function* () {
        yield* propose("a")
        const replica = yield* Replica
        const before = (yield* RaftEngine).status().lastIndex
        expect(
          yield* Effect.flip(replica.propose(Buffer.alloc(Limits.requestBytesMax + 1)))
        ).toMatchObject({ _tag: "RequestTooLarge", bytes: Limits.requestBytesMax + 1 })
        expect((yield* RaftEngine).status().lastIndex).toBe(before)
        const answer = yield* replica.propose(Buffer.alloc(Limits.requestBytesMax))
        expect(answer.length).toBe(Limits.requestBytesMax + 1)
      }).pipe(Effect.provide(node()))
  )

  it.effect(
    "fails a read with a typed error if the state machine throws ValueCorrupted or Malformed, and with a defect for other exceptions",
    () =>
      Effect.gen(function* () {
        yield* propose("a")
        expect(yield* Effect.flip(read("!"))).toBeInstanceOf(ValueCorrupted)
        expect(yield* Effect.flip(read(""))).toBeInstanceOf(Malformed)
        const exit = yield* Effect.exit(read("x", { stale: true }))
        expect(exit._tag === "Failure" && exit.cause.reasons[0]?._tag).toBe("Die")
        expect(yield* read("?"), "the node goes on").toBe("a")
      }).pipe(Effect.provide(node()))
  )

  it.effect(
    "reports the cause in `stopped` when a failed log write halts the node, and fails calls with NodeStopped",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        yield* propose("a")
        const replica = yield* Replica
        disk.nextLogFault = new Error("EIO")
        expect(yield* Effect.flip(propose("b"))).toMatchObject({ _tag: "NodeStopped" })
        expect(yield* Effect.flip(replica.stopped)).toMatchObject({ _tag: "LogWriteFailure" })
        expect(yield* Effect.flip(read("?"))).toMatchObject({ _tag: "NodeStopped" })
      }).pipe(Effect.provide(node(disk)))
    }
  )

  it.effect(
    "halts the node at the log entry for which the state machine throws, and again after a restart until the machine is fixed",
    () => {
      const disk = new MemoryDisk()
      const halting = (thrown: Error) =>
        Layer.succeed(StateMachine, {
          apply: (request, store) => {
            store.put(text("all"), request)
            if (request.length > 1) throw thrown
            return request
          },
          read: (_query, store) => store.get(text("all"))?.value ?? text("")
        })
      const lines = new LogLines()
      const start = (thrown: Error) =>
        frontedNode({ disk, loggers: [lines.logger] }).pipe(Layer.provideMerge(halting(thrown)))
      const bug = new TypeError("not a function")
      const malformed = new Malformed({ format: "request", reason: "unknownTag", offset: 0 })
      return Effect.gen(function* () {
        yield* Effect.gen(function* () {
          yield* propose("a")
          expect(yield* Effect.flip(propose("bb"))).toMatchObject({ _tag: "NodeStopped" })
          const halted = yield* Effect.flip(Effect.flatMap(Replica, (replica) => replica.stopped))
          expect(halted).toMatchObject({ _tag: "ApplyFailed", reason: "machineThrew", cause: bug })
          const { index } = (yield* RaftEngine).halted() ?? {}
          expect(index, "the entry it stands in front of").toBe((yield* Applier).position.index + 1)
          expect(halted.message).toContain(`entry ${index} of term`)
          expect(halted.message).toContain("TypeError: not a function")
          expect(lines.of("Halted")).toMatchObject([
            { error: "ApplyFailed", index, stack: bug.stack }
          ])
          expect(yield* applied("?"), "nothing of that entry is stored").toBe("a")
          const refusal = yield* Effect.flip(read("?", { stale: true }))
          expect(refusal, "it serves no more").toMatchObject({ _tag: "NodeStopped" })
        }).pipe(Effect.provide(start(bug)))
        yield* Effect.gen(function* () {
          const halted = yield* Effect.flip(Effect.flatMap(Replica, (replica) => replica.stopped))
          expect(halted).toMatchObject({ _tag: "ApplyFailed", reason: "malformed" })
          expect(yield* applied("?")).toBe("a")
        }).pipe(Effect.provide(start(malformed)))
        const mended = read("?").pipe(Effect.provide(node(disk)))
        expect(yield* mended, "a release that can apply it goes on").toBe("abb")
      })
    }
  )
})
