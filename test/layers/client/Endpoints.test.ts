/** A client of several nodes, over real sockets: which node it chooses, and which requests it retries. */
import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Scope from "effect/Scope"
import * as TestClock from "effect/testing/TestClock"
import * as PlainClient from "../../../scripts/processes/PlainClient.ts"
import { CutoverInFlight } from "../../../src/domain/encryption/Errors.ts"
import { NotLeader, ProposalTimedOut } from "../../../src/domain/replication/engine/Errors.ts"
import { ConnectionLost, EndpointUnreachable } from "../../../src/domain/server/api/Errors.ts"
import * as Endpoints from "../../../src/layers/client/Endpoints.ts"
import type * as Stub from "../../support/ProcessStubServices.ts"
import { proxy, serve } from "../../support/StubNode.ts"

/** Counts the writes that reach it. */
const counting = (beforeWrite: Stub.Script["beforeWrite"] = Effect.void) => {
  const node = { writes: 0, script: { beforeWrite: Effect.void } as Stub.Script }
  node.script = {
    beforeWrite: Effect.suspend(() => {
      node.writes += 1
      return beforeWrite
    })
  }
  return node
}

/** The endpoint of a node that has stopped. */
const gone = Effect.gen(function* () {
  const scope = yield* Scope.make()
  const at = yield* Scope.provide(serve(counting().script), scope)
  yield* Scope.close(scope, Exit.void)
  return at
})

describe("a client with a list of node endpoints", () => {
  it.live("names only its close, if it closes while it looks for a node", () =>
    Effect.gen(function* () {
      const scope = yield* Scope.make()
      const endpoints = [yield* gone, yield* gone]
      // The first attempt closes the client, so the attempts fail for different reasons.
      const open = (endpoint: string) =>
        Effect.andThen(
          Effect.forkDetach(Scope.close(scope, Exit.void), { startImmediately: true }),
          Effect.fail(new EndpointUnreachable({ endpoint, cause: "cut" }))
        )
      const failure = yield* Effect.flip(Scope.provide(Endpoints.make(endpoints, { open }), scope))
      assert.strictEqual(failure.message, Endpoints.clientClosed.message)
    })
  )

  it.live(
    "connects to the first node that answers, and fails with EndpointUnreachable if no node answers",
    () =>
      Effect.gen(function* () {
        const dead = yield* gone
        const client = yield* PlainClient.connect([dead, yield* serve(counting().script)])
        assert.deepStrictEqual(yield* client.put("k", "v"), { revision: 1 })
        const failure = yield* Effect.flip(PlainClient.connect([dead, yield* gone]))
        assert.instanceOf(failure, EndpointUnreachable)
        assert.match(failure.message, /127\.0\.0\.1:\d+, 127\.0\.0\.1:\d+ \(.*ECONNREFUSED/)
      })
  )

  it.live(
    "continues to read and write at another node after the node that it was using goes down",
    () =>
      Effect.gen(function* () {
        const first = yield* proxy(yield* serve(counting().script))
        const second = yield* serve(counting().script)
        const client = yield* PlainClient.connect([first.endpoint, second])
        yield* client.put("only", "at the first")
        yield* first.close
        assert.isUndefined(yield* client.get("only"), "answered by the second")
        assert.deepStrictEqual(yield* client.put("k", "v"), { revision: 1 })
      })
  )

  it.live(
    "reports an unknown outcome for a write whose connection is cut, and does not resend it",
    () =>
      Effect.gen(function* () {
        const started = yield* Deferred.make<void>()
        const node = counting(Effect.andThen(Deferred.succeed(started, undefined), Effect.never))
        const first = yield* proxy(yield* serve(node.script, { proposalTimeoutMillis: 100 }))
        const other = counting()
        const client = yield* PlainClient.connect([first.endpoint, yield* serve(other.script)])
        const writing = yield* Effect.forkChild(Effect.flip(client.put("k", "v")), {
          startImmediately: true
        })
        yield* Deferred.await(started)
        yield* first.cut
        assert.instanceOf(yield* Fiber.join(writing), ConnectionLost)
        assert.deepStrictEqual([node.writes, other.writes], [1, 0])
        assert.deepStrictEqual(
          yield* client.put("k", "v"),
          { revision: 1 },
          "the next one moves on"
        )
        assert.deepStrictEqual([node.writes, other.writes], [1, 1])
      })
  )

  it.live("sends a write to another node if the first knows no leader", () =>
    Effect.gen(function* () {
      const lost = counting(Effect.fail(new NotLeader({ leader: undefined })))
      const other = counting()
      const client = yield* PlainClient.connect([
        yield* serve(lost.script, { proposalTimeoutMillis: 50 }),
        yield* serve(other.script)
      ])
      assert.deepStrictEqual(yield* client.put("k", "v"), { revision: 1 })
      assert.strictEqual(other.writes, 1)
    })
  )

  it.live("retries at the same node while a long cutover refuses writes", () =>
    Effect.gen(function* () {
      let refusals = 3
      const held = counting(
        Effect.suspend(() => {
          refusals -= 1
          return refusals < 0 ? Effect.void : Effect.fail(new CutoverInFlight({}))
        })
      )
      const other = counting()
      const client = yield* PlainClient.connect([
        yield* serve(held.script, { proposalTimeoutMillis: 0 }),
        yield* serve(other.script)
      ])
      assert.deepStrictEqual(yield* client.put("k", "v"), { revision: 1 })
      assert.deepStrictEqual([held.writes, other.writes], [4, 0])
    })
  )

  it.live("does not retry a write that has timed out, because it may be applied", () =>
    Effect.gen(function* () {
      const slow = counting(Effect.fail(new ProposalTimedOut({ timeoutMillis: 5 })))
      const other = counting()
      const endpoints = [yield* serve(slow.script), yield* serve(other.script)]
      const client = yield* PlainClient.connect(endpoints)
      assert.instanceOf(yield* Effect.flip(client.put("k", "v")), ProposalTimedOut)
      assert.deepStrictEqual([slow.writes, other.writes], [1, 0])
    })
  )

  it.live(
    "sends new requests to another node once its node is shutting down, and still gets the answer to a write in progress",
    () =>
      Effect.gen(function* () {
        const started = yield* Deferred.make<void>()
        const gate = yield* Deferred.make<void>()
        const stops = counting(
          Effect.andThen(Deferred.succeed(started, undefined), Deferred.await(gate))
        )
        const scope = yield* Scope.make()
        const first = yield* Scope.provide(serve(stops.script), scope)
        const client = yield* PlainClient.connect([first, yield* serve(counting().script)])
        const writing = yield* Effect.forkChild(client.put("k", "v"), { startImmediately: true })
        yield* Deferred.await(started)
        const stopping = yield* Effect.forkChild(Scope.close(scope, Exit.void), {
          startImmediately: true
        })
        assert.isUndefined(yield* client.get("k"))
        yield* Deferred.succeed(gate, undefined)
        assert.deepStrictEqual(yield* Fiber.join(writing), { revision: 1 }, "begun, so answered")
        yield* Fiber.join(stopping)
      })
  )

  it.live("fails a read with EndpointUnreachable at its deadline if all nodes are down", () =>
    Effect.gen(function* () {
      const first = yield* proxy(yield* serve(counting().script))
      const second = yield* gone
      const client = yield* PlainClient.connect([first.endpoint, second], {
        deadlineMillis: 100
      })
      yield* first.close
      const failure = yield* Effect.flip(Effect.andThen(client.get("k"), client.get("k")))
      assert.instanceOf(failure, EndpointUnreachable)
    })
  )

  it.live(
    "does not retry a write that fails with NotLeader if the list has only one endpoint",
    () =>
      Effect.gen(function* () {
        const lost = counting(Effect.fail(new NotLeader({ leader: undefined })))
        const at = yield* serve(lost.script, { proposalTimeoutMillis: 0 })
        const client = yield* PlainClient.connect(at)
        assert.instanceOf(yield* Effect.flip(client.put("k", "v")), NotLeader)
        assert.strictEqual(lost.writes, 1)
      })
  )
})

/** Lets socket events run without advancing the test clock. */
const whileTimeStands = (isOver: () => boolean) =>
  Effect.promise(async () => {
    while (!isOver()) await new Promise((resolve) => setImmediate(resolve))
  })

/**
 * Advances the test clock by `millis` and returns the request's result, however much real time that takes.
 */
const within = Effect.fnUntraced(function* <A, E, R>(
  millis: number,
  request: Effect.Effect<A, E, R>,
  hasBegun: () => boolean = () => true
) {
  const asking = yield* Effect.forkChild(request, { startImmediately: true })
  yield* whileTimeStands(hasBegun)
  yield* TestClock.adjust(millis)
  yield* whileTimeStands(() => asking.pollUnsafe() !== undefined)
  return yield* Fiber.join(asking)
})

describe("a client whose first node is frozen (accepts connections, but never answers)", () => {
  /** Starts two nodes on the real clock. The first is behind a proxy that can be frozen. */
  const two = Effect.gen(function* () {
    const [node, other] = [counting(), counting()]
    const first = yield* proxy(yield* TestClock.withLive(serve(node.script)))
    const endpoints = [first.endpoint, yield* TestClock.withLive(serve(other.script))]
    return { first, endpoints, writes: () => [node.writes, other.writes] }
  })

  it.effect("reads and writes at the second node within a second", () =>
    Effect.gen(function* () {
      const { endpoints, first, writes } = yield* two
      yield* first.freeze
      const request = Effect.gen(function* () {
        const client = yield* PlainClient.connect(endpoints)
        return [yield* client.get("k"), yield* client.put("k", "v")]
      })
      const answers = yield* within(1_000, request, () => first.acceptedCount() > 0)
      assert.deepStrictEqual(answers, [undefined, { revision: 1 }])
      assert.deepStrictEqual(writes(), [0, 1])
    })
  )

  it.effect(
    "sends a write only to the second node if the first node froze while the client was idle",
    () =>
      Effect.gen(function* () {
        const { endpoints, first, writes } = yield* two
        const client = yield* PlainClient.connect(endpoints)
        yield* client.put("k", "at the first")
        yield* first.freeze
        yield* TestClock.adjust(1_000)
        const written = yield* within(1_000, client.put("k", "v"))
        assert.deepStrictEqual(written, { revision: 1 as never })
        assert.deepStrictEqual(writes(), [1, 1])
      })
  )

  it.effect(
    "retries a pending read at the second node, and fails a pending write with ConnectionLost",
    () =>
      Effect.gen(function* () {
        const { endpoints, first, writes } = yield* two
        const client = yield* PlainClient.connect(endpoints)
        yield* client.put("only", "at the first")
        yield* first.freeze
        const writing = yield* Effect.forkChild(Effect.flip(client.put("k", "v")), {
          startImmediately: true
        })
        assert.isUndefined(yield* within(5_000, client.get("only")), "answered by the second")
        assert.isUndefined(writing.pollUnsafe(), "it may still be answered")
        assert.instanceOf(yield* within(10_000, Fiber.join(writing)), ConnectionLost)
        assert.deepStrictEqual(writes(), [1, 0])
      })
  )

  it.effect("fails to connect with EndpointUnreachable if its other endpoint is frozen too", () =>
    Effect.gen(function* () {
      const { first } = yield* two
      yield* first.freeze
      const connecting = Effect.flip(PlainClient.connect([first.endpoint, first.endpoint]))
      const failure = yield* within(15_000, connecting, () => first.acceptedCount() > 0)
      assert.instanceOf(failure, EndpointUnreachable)
      assert.match(failure.message, /\(no answer: the connection went silent\)/)
    })
  )
})
