/**
 * SPEC §9, §18: which requests a node retries at its leaders until the outcome is known, and what it
 * answers if the outcome is not known in time. Uses real sockets.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { Endpoint } from "../../../../src/domain/Endpoint.ts"
import { RotationOutcomeUnknown } from "../../../../src/domain/encryption/Errors.ts"
import { LeaderLost, NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import * as RpcClientSocket from "../../../../src/layers/client/RpcClientSocket.ts"
import type {
  DekRotated,
  RotateFailure
} from "../../../../src/services/encryption/EncryptionAdmin.ts"
import type * as Stub from "../../../support/ProcessStubServices.ts"
import { following, proxy, serve } from "../../../support/StubNode.ts"

/** The follower gives up soon after it has lost its leader. */
const patience = { proposalTimeoutMillis: 300 }

/** Connects a client to a follower whose leader can be stopped for good, leaving no leader. */
const leaderThatGoes = Effect.fnUntraced(function* (leader: Stub.Script) {
  const way = yield* proxy(yield* serve(leader))
  let endpoint: Endpoint | undefined = way.endpoint
  const follower = yield* serve(
    following(() => endpoint),
    patience
  )
  const forgotten = Effect.sync(() => {
    endpoint = undefined
  })
  return {
    client: yield* RpcClientSocket.connect(follower),
    goes: Effect.andThen(forgotten, way.cut)
  }
})

describe("a follower whose forwarded request has an unknown outcome", () => {
  it.live(
    "fails with RotationOutcomeUnknown, naming the data key, if the leader is lost during a rotation and no new leader appears",
    () =>
      Effect.gen(function* () {
        const started = yield* Deferred.make<void>()
        const { client, goes } = yield* leaderThatGoes({
          beforeWrite: Effect.void,
          rotateDek: () => Effect.andThen(Deferred.succeed(started, undefined), Effect.never)
        })
        const rotating = yield* Effect.forkChild(
          Effect.flip(client.call("RotateDek", { purpose: "raft" })),
          {
            startImmediately: true
          }
        )
        yield* Deferred.await(started)
        yield* goes
        const failure = yield* Fiber.join(rotating)
        assert.instanceOf(failure, RotationOutcomeUnknown)
        assert.strictEqual(failure.replaces, 7, "the active one, fixed before")
      })
  )

  it.live(
    "fails with RotationOutcomeUnknown, naming the data key, if the leader that proposed the rotation is deposed",
    () =>
      Effect.gen(function* () {
        const cause = "a snapshot covers it"
        let attempts = 0
        const { client } = yield* leaderThatGoes({
          beforeWrite: Effect.void,
          rotateDek: ({ purpose }) =>
            Effect.suspend((): Effect.Effect<DekRotated, RotateFailure> => {
              attempts += 1
              return Effect.fail(
                attempts === 1
                  ? new RotationOutcomeUnknown({ purpose, replaces: 7, cause })
                  : new NotLeader({ leader: 3 })
              )
            })
        })
        const failure = yield* Effect.flip(client.call("RotateDek", { purpose: "raft" }))
        assert.instanceOf(failure, RotationOutcomeUnknown)
        assert.strictEqual(failure.replaces, 7)
        assert.strictEqual(failure.cause, cause)
      })
  )

  it.live("fails with LeaderLost if the leader is lost while it enables encryption", () =>
    Effect.gen(function* () {
      const started = yield* Deferred.make<void>()
      const { client, goes } = yield* leaderThatGoes({
        beforeWrite: Effect.void,
        enableStorage: Effect.andThen(Deferred.succeed(started, undefined), Effect.never)
      })
      const enabling = yield* Effect.forkChild(Effect.flip(client.call("EnableStorageEnvelope")), {
        startImmediately: true
      })
      yield* Deferred.await(started)
      yield* goes
      assert.instanceOf(yield* Fiber.join(enabling), LeaderLost)
    })
  )
})
