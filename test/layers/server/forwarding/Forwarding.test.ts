/** SPEC §9: requests that reach a follower over real sockets, and the responses that come back. */
import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Scope from "effect/Scope"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import type { Endpoint } from "../../../../src/domain/Endpoint.ts"
import {
  CutoverInFlight,
  DrainTimedOut,
  RotationOutcomeUnknown
} from "../../../../src/domain/encryption/Errors.ts"
import type { KeyId, LogIndex } from "../../../../src/domain/Ids.ts"
import {
  LeaderLost,
  LeaderNotReady,
  NotLeader,
  ProposalSuperseded,
  ProposalTimedOut
} from "../../../../src/domain/replication/engine/Errors.ts"
import type {
  DekRotated,
  EncryptionAdmin,
  RotateFailure,
  RotateRequest
} from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { ForwardedRequest } from "../../../../src/services/server/ForwardedRequest.ts"
import type * as Stub from "../../../support/ProcessStubServices.ts"
import { following, type Options, proxy, serve } from "../../../support/StubNode.ts"

/** Connects a client to a follower whose leader runs this script. */
const clientOfFollower = Effect.fnUntraced(function* (
  leader: Stub.Script,
  options: { readonly leader?: Options; readonly follower?: Options } = {}
) {
  const at = yield* serve(leader, options.leader)
  const follower = yield* serve(
    following(() => at),
    options.follower
  )
  return yield* PlainClient.connect(follower)
})

const rotated = {
  keyId: 8 as KeyId,
  replacedKeyId: 7 as KeyId,
  index: 5 as LogIndex,
  wasAlreadyRotated: false
}

describe("a node that does not lead", () => {
  it.live("sends writes to the leader, marked as forwarded, and returns its answers", () =>
    Effect.gen(function* () {
      const marks: Array<boolean> = []
      const beforeWrite = Effect.map(ForwardedRequest, (isForwarded) => {
        marks.push(isForwarded)
      })
      const at = yield* serve({ beforeWrite })
      const leader = yield* PlainClient.connect(at)
      const follower = yield* PlainClient.connect(yield* serve(following(() => at)))
      assert.deepStrictEqual(yield* follower.put("k", "1"), { revision: 1 })
      assert.deepStrictEqual(yield* leader.put("k", "2"), { revision: 2 })
      assert.deepStrictEqual(yield* follower.delete("k"), { revision: 3, deleted: true })
      assert.deepStrictEqual(marks, [true, false, true])
      assert.isUndefined(yield* follower.get("k"), "reads are its own")
    })
  )

  it.live("returns the leader's refusals unchanged", () =>
    Effect.gen(function* () {
      let attempts = 0
      const client = yield* clientOfFollower({
        beforeWrite: Effect.suspend(() => {
          attempts += 1
          return Effect.fail(new ProposalTimedOut({ timeoutMillis: 77 }))
        }),
        cutover: Effect.fail(new DrainTimedOut({ timeoutMillis: 5 }))
      })
      const failure = yield* Effect.flip(client.put("k", "v"))
      assert.instanceOf(failure, ProposalTimedOut)
      assert.strictEqual(failure.timeoutMillis, 77)
      assert.strictEqual(attempts, 1, "its outcome is open")
      assert.instanceOf(yield* Effect.flip(client.call("EnableRaftEnvelope")), DrainTimedOut)
    })
  )

  it.live("retries a forwarded write that the leader refuses temporarily", () =>
    Effect.gen(function* () {
      const refusals = [
        new LeaderNotReady({ awaits: "noop" }),
        new CutoverInFlight({}),
        new NotLeader({ leader: undefined }),
        new NotLeader({ leader: 3 })
      ]
      const client = yield* clientOfFollower({
        beforeWrite: Effect.suspend(() => {
          const refusal = refusals.shift()
          return refusal === undefined ? Effect.void : Effect.fail(refusal)
        })
      })
      assert.deepStrictEqual(yield* client.put("k", "v"), { revision: 1 })
    })
  )

  it.live(
    "keeps a write waiting while the leader is unreachable, and forwards it once the leader can be reached",
    () =>
      Effect.gen(function* () {
        let endpoint: Endpoint | undefined
        let attempts = 0
        const script = following(() => endpoint)
        const follower = yield* serve({
          ...script,
          beforeWrite: Effect.tapError(script.beforeWrite, () =>
            Effect.sync(() => {
              attempts += 1
            })
          )
        })
        const client = yield* PlainClient.connect(follower)
        const writing = yield* Effect.forkChild(client.put("k", "v"), { startImmediately: true })
        yield* Effect.promise(async () => {
          while (attempts < 2) await new Promise((resolve) => setImmediate(resolve))
        })
        const scope = yield* Scope.make()
        const gone = yield* Scope.provide(serve({ beforeWrite: Effect.void }), scope)
        yield* Scope.close(scope, Exit.void)
        endpoint = gone
        const attemptsSoFar = attempts
        yield* Effect.promise(async () => {
          while (attempts < attemptsSoFar + 2) await new Promise((resolve) => setImmediate(resolve))
        })
        yield* serve({ beforeWrite: Effect.void }, { port: gone.port })
        assert.deepStrictEqual(yield* Fiber.join(writing), { revision: 1 })
      })
  )

  it.live(
    "retries a forwarded DEK rotation, always naming the same DEK to replace, until the outcome is known",
    () =>
      Effect.gen(function* () {
        const requests: Array<RotateRequest> = []
        const started = yield* Deferred.make<void>()
        const at = yield* serve({
          beforeWrite: Effect.void,
          rotateDek: ({ purpose, replaces }) =>
            Effect.suspend((): Effect.Effect<DekRotated, RotateFailure> => {
              requests.push({ purpose, ...(replaces === undefined ? {} : { replaces }) })
              if (requests.length === 1) {
                return Effect.andThen(Deferred.succeed(started, undefined), Effect.never)
              }
              if (requests.length === 2) return Effect.fail(new ProposalSuperseded({ index: 4 }))
              if (requests.length === 3) return Effect.fail(new LeaderNotReady({ awaits: "noop" }))
              return Effect.succeed(rotated)
            })
        })
        const way = yield* proxy(at)
        let endpoint = way.endpoint
        const client = yield* PlainClient.connect(yield* serve(following(() => endpoint)))
        const rotating = yield* Effect.forkChild(client.call("RotateDek", { purpose: "raft" }), {
          startImmediately: true
        })
        yield* Deferred.await(started)
        endpoint = at
        yield* way.cut
        assert.deepStrictEqual(yield* Fiber.join(rotating), rotated)
        const same = { purpose: "raft", replaces: 7 as KeyId } as const
        assert.deepStrictEqual(requests, [same, same, same, same], "the active one, fixed before")
      })
  )

  it.live("retries enabling the storage envelope until it succeeds", () =>
    Effect.gen(function* () {
      let attempts = 0
      const started = yield* Deferred.make<void>()
      const enabled = { index: 3 as LogIndex, wasAlreadyActive: true }
      const at = yield* serve({
        beforeWrite: Effect.void,
        enableStorage: Effect.suspend((): EncryptionAdmin["Service"]["enableStorageEnvelope"] => {
          attempts += 1
          if (attempts === 1) {
            return Effect.andThen(Deferred.succeed(started, undefined), Effect.never)
          }
          if (attempts === 2) return Effect.fail(new ProposalSuperseded({ index: 4 }))
          if (attempts === 3) return Effect.fail(new LeaderNotReady({ awaits: "noop" }))
          return Effect.succeed(enabled)
        })
      })
      const way = yield* proxy(at)
      let endpoint = way.endpoint
      const client = yield* PlainClient.connect(yield* serve(following(() => endpoint)))
      const enabling = yield* Effect.forkChild(client.call("EnableStorageEnvelope"), {
        startImmediately: true
      })
      yield* Deferred.await(started)
      endpoint = at
      yield* way.cut
      assert.deepStrictEqual(yield* Fiber.join(enabling), enabled)
      assert.strictEqual(attempts, 4)
    })
  )

  it.live(
    "fails with RotationOutcomeUnknown, naming the DEK, if a forwarded DEK rotation times out",
    () =>
      Effect.gen(function* () {
        const leader = yield* serve({ beforeWrite: Effect.void, rotateDek: () => Effect.never })
        const follower = yield* serve(
          following(() => leader),
          { proposalTimeoutMillis: 1_000 }
        )
        const client = yield* PlainClient.connect(follower)
        const request = { purpose: "raft", replaces: 9 as KeyId } as const
        const failure = yield* Effect.flip(client.call("RotateDek", request))
        assert.instanceOf(failure, RotationOutcomeUnknown)
        assert.strictEqual(failure.replaces, 9)
        assert.include(failure.message, "--replaces 9")
      })
  )

  it.live(
    "fails with LeaderLost, without a retry, if the leader disconnects before it answers",
    () =>
      Effect.gen(function* () {
        let attempts = 0
        const started = yield* Deferred.make<void>()
        const leader = yield* serve(
          {
            beforeWrite: Effect.suspend(() => {
              attempts += 1
              if (attempts > 1) return Effect.void
              return Effect.andThen(Deferred.succeed(started, undefined), Effect.never)
            })
          },
          { proposalTimeoutMillis: 100 }
        )
        const way = yield* proxy(leader)
        const follower = yield* serve(following(() => way.endpoint))
        const client = yield* PlainClient.connect(follower)
        const writing = yield* Effect.forkChild(Effect.flip(client.put("k", "v")), {
          startImmediately: true
        })
        yield* Deferred.await(started)
        yield* way.cut
        assert.instanceOf(yield* Fiber.join(writing), LeaderLost)
        assert.strictEqual(attempts, 1)
        assert.deepStrictEqual(
          yield* client.put("k", "v"),
          { revision: 1 },
          "over a new connection"
        )
      })
  )

  it.live(
    "keeps a new write waiting while the leader shuts down, and then forwards it to the next leader",
    () =>
      Effect.gen(function* () {
        const started = yield* Deferred.make<void>()
        const gate = yield* Deferred.make<void>()
        const scope = yield* Scope.make()
        const stopping = yield* Scope.provide(
          serve({
            beforeWrite: Effect.andThen(Deferred.succeed(started, undefined), Deferred.await(gate))
          }),
          scope
        )
        const next = yield* serve({ beforeWrite: Effect.void })
        let leader = stopping
        let attempts = 0
        const script = following(() => leader)
        const follower = yield* serve({
          ...script,
          beforeWrite: Effect.tapError(script.beforeWrite, () =>
            Effect.sync(() => {
              attempts += 1
            })
          )
        })
        const client = yield* PlainClient.connect(follower)
        const first = yield* Effect.forkChild(client.put("k", "1"), { startImmediately: true })
        yield* Deferred.await(started)
        const closing = yield* Effect.forkChild(Scope.close(scope, Exit.void), {
          startImmediately: true
        })
        const second = yield* Effect.forkChild(client.put("k", "2"), { startImmediately: true })
        yield* Effect.promise(async () => {
          while (attempts < 4) await new Promise((resolve) => setImmediate(resolve))
        })
        leader = next
        assert.deepStrictEqual(
          yield* Fiber.join(second),
          { revision: 1 as never },
          "at the next one"
        )
        yield* Deferred.succeed(gate, undefined)
        assert.deepStrictEqual(yield* Fiber.join(first), { revision: 1 as never }, "it was begun")
        yield* Fiber.join(closing)
      })
  )

  it.live(
    "fails a forwarded write if the leader shuts down before it answers, or never answers",
    () =>
      Effect.gen(function* () {
        const stops = { beforeWrite: Effect.never }
        const scope = yield* Scope.make()
        const at = yield* Scope.provide(serve(stops, { proposalTimeoutMillis: 50 }), scope)
        const follower = yield* serve(following(() => at))
        const client = yield* PlainClient.connect(follower)
        const writing = yield* Effect.forkChild(Effect.flip(client.put("k", "v")), {
          startImmediately: true
        })
        yield* Scope.close(scope, Exit.void)
        assert.include(["LeaderLost", "NotLeader"], (yield* Fiber.join(writing))._tag)

        const never = yield* clientOfFollower(stops, {
          leader: { proposalTimeoutMillis: 50 }
        })
        const failure = yield* Effect.flip(never.put("k", "v"))
        assert.instanceOf(failure, LeaderLost)
        assert.include(failure.message, "no answer within")
      })
  )

  it.live("cancels the request at the leader when its caller is interrupted", () =>
    Effect.gen(function* () {
      const started = yield* Deferred.make<void>()
      const interrupted = yield* Deferred.make<void>()
      const client = yield* clientOfFollower({
        beforeWrite: Effect.onInterrupt(
          Effect.andThen(Deferred.succeed(started, undefined), Effect.never),
          () => Deferred.succeed(interrupted, undefined)
        )
      })
      const writing = yield* Effect.forkChild(client.put("k", "v"), { startImmediately: true })
      yield* Deferred.await(started)
      yield* Fiber.interrupt(writing)
      yield* Deferred.await(interrupted)
    })
  )

  it.live(
    "never forwards an already forwarded request, even if two nodes each believe that the other is the leader",
    () =>
      Effect.gen(function* () {
        const counts = { own: 0, forwarded: 0 }
        let other: Endpoint | undefined
        const follower = (
          endpoint: () => Endpoint | undefined,
          who: { readonly memberId: number; readonly leader: number }
        ) => {
          const count = Effect.flatMap(ForwardedRequest, (isForwarded) => {
            counts[isForwarded ? "forwarded" : "own"] += 1
            // After three attempts the first node knows no leader, so none is under way at the time-out.
            const leader = !isForwarded && counts.own > 3 ? undefined : who.leader
            return Effect.fail(new NotLeader({ leader }))
          })
          const script = { ...following(endpoint, who), beforeWrite: count }
          return serve(script)
        }
        const first = yield* follower(() => other, { memberId: 1, leader: 2 })
        const second = yield* follower(() => first, { memberId: 2, leader: 1 })
        other = second
        const client = yield* PlainClient.connect(first)
        const failure = yield* Effect.flip(client.put("k", "v"))
        assert.instanceOf(failure, NotLeader)
        assert.isUndefined(failure.leader)
        assert.strictEqual(counts.forwarded, 3, "once for each attempt of the first")
      })
  )

  it.live(
    "forwards all requests over one connection to the leader, and opens a new connection if that one is cut",
    () =>
      Effect.gen(function* () {
        const leader = yield* serve({ beforeWrite: Effect.void })
        const way = yield* proxy(leader)
        const follower = yield* serve(following(() => way.endpoint))
        const client = yield* PlainClient.connect(follower)
        const puts = (count: number) =>
          Effect.all(
            Array.from({ length: count }, (_, at) => client.put(`k${at}`, "v")),
            { concurrency: "unbounded" }
          )
        yield* puts(50)
        assert.strictEqual(way.connectionCount(), 1)
        yield* way.cut
        const result = yield* Effect.exit(puts(1))
        // The follower may not have noticed the cut yet. Then it reports that the outcome is unknown.
        if (Exit.isFailure(result)) assert.instanceOf(yield* Effect.flip(result), LeaderLost)
        yield* puts(50)
        assert.strictEqual(way.connectionCount(), 1)
      })
  )
})
