/** SPEC §9: the connection to a pinned member passes the same contract as the others, for members only. */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import type { MemberId, NodeName } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import { PeerRefused } from "../../../../src/domain/replication/peer/Errors.ts"
import * as PeerRequests from "../../../../src/layers/base/socket/PeerRequests.ts"
import * as ForwardedOutcome from "../../../../src/layers/server/forwarding/ForwardedOutcome.ts"
import * as MemberConnectionSocket from "../../../../src/layers/server/forwarding/MemberConnectionSocket.ts"
import { Transport } from "../../../../src/services/replication/Transport.ts"
import { MemberConnection } from "../../../../src/services/server/MemberConnection.ts"
import { describeMemberConnection } from "../../../contracts/MemberConnection.ts"
import { allKnown, until } from "../../../contracts/Transport.ts"
import * as Link from "../../../nemesis/Link.ts"
import * as Proxy from "../../../nemesis/Proxy.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { peerOf } from "../../../support/PeerIdentities.ts"
import * as Stub from "../../../support/ProcessStubServices.ts"
import { openMember } from "../../../support/SocketMembers.ts"
import { serve } from "../../../support/StubNode.ts"

const proposalTimeoutMillis = 50

/** Connects member 1 to member 2, which accepts requests only from members with keys. */
const open = Effect.fnUntraced(function* (script: Stub.Script) {
  const scope = yield* Scope.make()
  const requests = yield* Layer.build(Layer.fresh(PeerRequests.layer))
  yield* serve(script, { proposalTimeoutMillis }).pipe(
    Scope.provide(scope),
    Effect.provideContext(requests)
  )
  yield* Effect.addFinalizer(() => Scope.close(scope, Exit.void))
  const ofOne = yield* Layer.build(Layer.fresh(PeerRequests.layer))
  const one = yield* Effect.provideContext(openMember(1, { keyOf: 1 }), ofOne)
  const two = yield* Effect.provideContext(openMember(2, { keyOf: 2 }), requests)
  const pinned = (id: number, port: number) => ({ ...peerOf(id, port), pin: identityOf(id).pin })
  one.post.transport.setPeers([pinned(2, two.address.port)], allKnown)
  two.post.transport.setPeers([pinned(1, one.address.port)], allKnown)
  const asking = Stub.layer({
    script: { memberId: 1, beforeWrite: Effect.void, peers: () => [] },
    proposalTimeoutMillis
  })
  const context = yield* Layer.build(
    MemberConnectionSocket.layer.pipe(
      Layer.provide(Layer.succeed(Transport, one.post.transport)),
      Layer.provide(asking)
    )
  ).pipe(Effect.provideContext(ofOne))
  const connection = Context.get(context, MemberConnection)
  const asked = Context.get(ofOne, PeerRequests.PeerRequests)
  return { one, two, connection, asked, stop: Scope.close(scope, Exit.void) }
})

describeMemberConnection("the connection to the leader over TLS with pinned keys", open)

const put = (connection: MemberConnection["Service"]) =>
  ForwardedOutcome.ask(connection, 2 as never, (rpc) =>
    rpc.KvPut({ key: new Uint8Array([1]), value: new Uint8Array([2]) })
  )

describe("requests that one member sends to another member's peer port", () => {
  it.live("are refused once their sender is no longer a member", () =>
    Effect.gen(function* () {
      const { connection, one, two } = yield* open({ beforeWrite: Effect.void })
      yield* put(connection)
      two.post.transport.setPeers([], allKnown)
      const failure = yield* Effect.flip(put(connection))
      assert.include(["LeaderLost", "NotLeader"], failure._tag)
      yield* until(() =>
        one.events.some((event) => event._tag === "PeerRefused" && event.reason === "notAMember")
      )
      assert.strictEqual((yield* Effect.flip(put(connection)))._tag, "NotLeader")
    })
  )

  it.live(
    "are still answered if the sender's node key is replaced while they are in progress",
    () =>
      Effect.gen(function* () {
        const started = yield* Deferred.make<void>()
        const goesOn = yield* Deferred.make<void>()
        const beforeWrite = Effect.andThen(
          Deferred.succeed(started, undefined),
          Deferred.await(goesOn)
        )
        const { connection, one, two } = yield* open({ beforeWrite })
        const writing = yield* Effect.forkScoped(put(connection))
        yield* Deferred.await(started)
        const { pin } = identityOf(3)
        two.post.transport.setPeers([{ ...peerOf(1, one.address.port), pin }], allKnown)
        // The write outlasts the time in which the old key may send requests.
        yield* Effect.sleep(3_500)
        yield* Deferred.succeed(goesOn, undefined)
        assert.hasAnyKeys(yield* Fiber.join(writing), ["revision"])
      })
  )

  it.live(
    "succeed even if the recipient's node key is replaced while the sender is connecting",
    () =>
      Effect.gen(function* () {
        const { asked, connection } = yield* open({ beforeWrite: Effect.void })
        const way = asked.wayTo(2 as MemberId)!
        let isReplaced = false
        const refused = Effect.suspend(() => {
          isReplaced = true
          const about = { peer: "n2" as NodeName, memberId: 2 as MemberId }
          return Effect.fail(new PeerRefused({ reason: "otherKey", ...about }))
        })
        const keys = { own: undefined, expected: identityOf(3).pin }
        asked.dialledBy(() => (isReplaced ? way : { ...way, connect: refused, keys }))
        assert.hasAnyKeys(yield* put(connection), ["revision"])
        assert.isTrue(isReplaced)
      })
  )

  it.live("are refused if the recipient has no pin for the sender's node key", () =>
    Effect.gen(function* () {
      const { connection, one, two } = yield* open({ beforeWrite: Effect.void })
      two.post.transport.setPeers([peerOf(1, one.address.port)], allKnown)
      assert.strictEqual((yield* Effect.flip(put(connection)))._tag, "NotLeader")
    })
  )
})

describe("over a slow link, a forwarded write", () => {
  /** Meters the way from member 1 to member 2. `write` counts the requests that it hands over. */
  const openSlow = Effect.gen(function* () {
    const { connection, one, two } = yield* open({ beforeWrite: Effect.void })
    const proxy = yield* Proxy.open({ target: two.address, random: () => 0 })
    const peer = { ...peerOf(2, proxy.address.port), pin: identityOf(2).pin }
    one.post.transport.setPeers([peer], allKnown)
    yield* Effect.eventually(put(connection))
    proxy.set(Link.joined({ toTarget: Link.slow(125_000) }))
    const sent = { count: 0 }
    const write = (bytes: number) =>
      connection.ask(2 as MemberId, (rpc) => {
        sent.count += 1
        return rpc.KvPut({ key: new Uint8Array([1]), value: new Uint8Array(bytes) })
      })
    return { proxy, sent, write }
  })

  it.live("is answered although its upload outlasts the time-out for silence", () =>
    Effect.gen(function* () {
      const { write } = yield* openSlow
      assert.hasAnyKeys(yield* write(600_000), ["revision"])
    })
  )

  it.live("is not queued behind the uploads of callers that have given up", () =>
    Effect.gen(function* () {
      const { proxy, sent, write } = yield* openSlow
      const attemptCount = 32
      for (let attempt = 0; attempt < attemptCount; attempt++) {
        yield* Effect.ignore(Effect.timeout(write(Limits.valueBytesMax), 30))
      }
      // The buffers of the kernel take the first few.
      assert.isBelow(sent.count, attemptCount / 2)
      proxy.set(Link.joined())
      assert.hasAnyKeys(yield* Effect.eventually(write(1)), ["revision"])
    })
  )
})
