/** SPEC §18: an audit may take minutes. It does not time out, but a stopping node abandons it. */
import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Scope from "effect/Scope"
import * as SocketDial from "../../../src/layers/socket/Dial.ts"
import * as IdleTimeout from "../../../src/layers/socket/IdleTimeout.ts"
import * as RpcConnection from "../../../src/layers/wire/Connection.ts"
import { serve } from "../../support/StubNode.ts"

describe("a request for a member's encryption audit", () => {
  it.live("is still answered if the audit takes longer than the connection's idle time-out", () =>
    Effect.gen(function* () {
      const pingMillis = 100
      const lastingMillis = 3 * IdleTimeout.beats * pingMillis
      const audit = Effect.delay(Effect.die("looked at everything"), lastingMillis)
      const at = yield* serve({ audit, beforeWrite: Effect.void })
      const connection = yield* RpcConnection.open("stub", SocketDial.withoutTls(at), {
        pingMillis
      })
      const asking = connection.ask((rpc) => rpc.MemberAudit())
      const answer = yield* Effect.flip(Effect.raceFirst(asking, connection.silence))
      assert.include(answer.message, "looked at everything")
    })
  )

  it.live("fails with NodeStopped when the node shuts down, and does not delay the shutdown", () =>
    Effect.gen(function* () {
      const started = yield* Deferred.make<void>()
      const ended = yield* Deferred.make<void>()
      const audit = Effect.andThen(Deferred.succeed(started, undefined), Effect.never).pipe(
        Effect.onInterrupt(() => Deferred.succeed(ended, undefined))
      )
      const node = yield* Scope.make()
      const script = { audit, beforeWrite: Effect.void }
      const at = yield* Scope.provide(serve(script, { proposalTimeoutMillis: 60_000 }), node)
      const connection = yield* RpcConnection.open("stub", SocketDial.withoutTls(at))
      const asking = yield* Effect.forkScoped(
        Effect.flip(connection.ask((rpc) => rpc.MemberAudit()))
      )
      yield* Deferred.await(started)
      const closing = yield* Effect.forkScoped(Scope.close(node, Exit.void))
      assert.strictEqual((yield* Fiber.join(asking))._tag, "NodeStopped")
      yield* Deferred.await(ended)
      yield* Fiber.join(closing)
    })
  )
})
