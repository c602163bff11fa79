/** SPEC §18: an audit may take minutes. It does not time out, but a stopping node abandons it. */
import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Scope from "effect/Scope"
import * as Endpoint from "../../../../src/domain/Endpoint.ts"
import type { MemberAudit } from "../../../../src/domain/encryption/audit/MemberAudit.ts"
import * as SocketDial from "../../../../src/layers/base/socket/Dial.ts"
import * as IdleTimeout from "../../../../src/layers/base/socket/IdleTimeout.ts"
import * as RpcConnection from "../../../../src/layers/base/wire/Connection.ts"
import { clusterId } from "../../../support/ProcessStubServices.ts"
import { serve } from "../../../support/StubNode.ts"

const countOf = (clearCount: number) => ({
  clearCount,
  unreadableCount: clearCount + 1,
  sealed: [{ keyId: clearCount + 2, count: clearCount + 3 }]
})

/** Has every field and every finding. No two numbers are equal, so that a swap shows. */
const findings = {
  clusterId,
  memberId: 2,
  nodeName: "n2",
  incarnation: "0".repeat(32),
  softwareVersion: "1.0.0",
  atMillis: 3,
  storageEnvelopeIndex: 4,
  cutoverIndex: 5,
  firstIndex: 6,
  appliedIndex: 7,
  lastIndex: 8,
  entries: countOf(10),
  values: countOf(20),
  results: countOf(30),
  names: countOf(40),
  sealsNames: true,
  nodeKey: { isSealed: false, isSealable: true, isUnreadable: true },
  logMayKeep: "notWrittenAnew",
  stateMayKeep: "holdsClear",
  database: { snapshot: "outdated", leftoverPieceCount: 9 },
  begunMove: "unfinished",
  oldest: { logIndex: 50, stateIndex: 51, historyRevision: 52 },
  remains: [{ path: "state/1", kind: "otherState" }]
} as unknown as MemberAudit

describe("a request for a member's encryption audit", () => {
  it.live("carries every finding through another member to the client", () =>
    Effect.gen(function* () {
      const { incarnation, memberId: id, nodeName } = findings
      const member = { id, nodeName, role: "voter" } as const
      const audited = yield* serve({ audit: Effect.succeed(findings), beforeWrite: Effect.void })
      const asked = yield* serve({
        memberId: 1,
        beforeWrite: Effect.void,
        confirmed: Effect.succeed(false),
        members: () => [{ ...member, incarnation } as never],
        peers: () => [{ peer: id, endpoint: Endpoint.format(audited) }]
      })
      const connection = yield* RpcConnection.open("stub", SocketDial.withoutTls(asked))
      assert.deepStrictEqual(yield* connection.ask((rpc) => rpc.ClusterAudit()), {
        clusterId,
        isConfirmed: false,
        members: [{ ...member, audit: findings }]
      })
    })
  )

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
