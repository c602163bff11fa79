import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Scope from "effect/Scope"
import type { Endpoint } from "../../../../src/domain/Endpoint.ts"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import type { SuccessOf } from "../../../../src/domain/server/api/Operations.ts"
import * as Dial from "../../../../src/layers/base/socket/Dial.ts"
import * as Connection from "../../../../src/layers/base/wire/Connection.ts"
import { DirectClient } from "../../../../src/layers/base/wire/DirectClient.ts"
import * as DirectFrames from "../../../support/DirectFrames.ts"
import * as Fibers from "../../../support/Fibers.ts"
import * as Stub from "../../../support/ProcessStubServices.ts"
import * as Sockets from "../../../support/Sockets.ts"
import * as StubNode from "../../../support/StubNode.ts"

/** Opens a connection. Its `probe` first lets two seconds of silence pass on the client's clock. */
const connect = Effect.fnUntraced(function* (to: Endpoint, isDirect: boolean) {
  const real = yield* Clock.Clock
  let aheadNanos = 0n
  const clock = Object.assign(Object.create(real), {
    monotonicTimeNanosUnsafe: () => real.monotonicTimeNanosUnsafe() + aheadNanos
  })
  const opening = Connection.open("node", Dial.withoutTls(to))
  const connection = yield* Effect.provideService(opening, Clock.Clock, clock)
  if (isDirect) yield* DirectFrames.on(connection)
  const probe = Effect.suspend(() => {
    aheadNanos += 2_000_000_000n
    expect(connection.isAnswering()).toBe(false)
    return connection.answers
  })
  return { connection, probe }
})

/** Serves a node that counts how often its whole status is read. */
const counting = Effect.fnUntraced(function* (script: Partial<Stub.Script>) {
  const counts = { status: 0 }
  const nodeStatus = () => {
    counts.status += 1
    return {}
  }
  const endpoint = yield* StubNode.serve({ beforeWrite: Effect.void, ...script, nodeStatus })
  // The server reads the status once, when its handlers start.
  yield* (yield* connect(endpoint, false)).probe
  counts.status = 0
  return { counts, endpoint }
})

describe.each([true, false])("the probe of a quiet connection (direct path: %s)", (isDirect) => {
  it.live("succeeds without the node's status", () =>
    Effect.gen(function* () {
      const { counts, endpoint } = yield* counting({ together: Stub.framesAccepted })
      const { probe } = yield* connect(endpoint, isDirect)
      for (let count = 0; count < 3; count++) yield* probe
      expect(counts.status).toBe(0)
    })
  )

  it.live("waits while the node is frozen, and fails when the connection ends", () =>
    Effect.gen(function* () {
      const { endpoint } = yield* counting({ together: Stub.framesAccepted })
      const proxy = yield* StubNode.proxy(endpoint)
      const { probe } = yield* connect(proxy.endpoint, isDirect)
      yield* probe
      yield* proxy.freeze
      const probing = yield* Fibers.start(Effect.flip(probe))
      yield* (yield* connect(endpoint, isDirect)).probe
      expect(probing.pollUnsafe()).toBeUndefined()
      yield* proxy.cut
      expect(yield* Fiber.join(probing)).toMatchObject({ _tag: "EndpointUnreachable" })
    })
  )

  it.live("takes the refusal of a node that is shutting down for an answer", () =>
    Effect.gen(function* () {
      const gate = Latch.makeUnsafe(false)
      let isWriting = false
      const writeAll: (typeof Stub.framesAccepted)["writeAll"] = (writes) => {
        isWriting = true
        return Effect.andThen(gate.await, Stub.framesAccepted.writeAll(writes))
      }
      const script = { beforeWrite: Effect.void, together: { ...Stub.framesAccepted, writeAll } }
      const scope = yield* Scope.fork(yield* Effect.scope)
      const serving = StubNode.serve(script, { proposalTimeoutMillis: 60_000 })
      const endpoint = yield* Scope.provide(serving, scope)
      const { probe } = yield* connect(endpoint, isDirect)
      const other = yield* DirectFrames.on((yield* connect(endpoint, false)).connection)
      yield* Fibers.start(other.write(DirectFrames.putOf("a")))
      yield* Sockets.until(() => isWriting)
      const stopping = yield* Fibers.start(Scope.close(scope, Exit.void))
      expect(yield* Effect.flip(other.get("a"))).toMatchObject({ _tag: "NodeStopped" })
      yield* probe
      yield* gate.open
      yield* Fiber.join(stopping)
    })
  )
})

it.live("a client needs only the protocol number to use the direct path", () =>
  Effect.gen(function* () {
    const { direct, rpc, sent } = scripted(() => Effect.succeed({ answers: [], protocol: 1 }))
    yield* direct.probe(rpc)
    yield* Fibers.start(direct.over(rpc).KvWriteAll({ writes: [DirectFrames.putOf("a")] }))
    expect(sent).toEqual(["direct"])
  })
)

it.live("a probe never takes the direct path, which a connection between members lacks", () =>
  Effect.gen(function* () {
    const { direct, rpc, sent } = scripted(() => Effect.succeed({ answers: [], protocol: 1 }))
    for (let count = 0; count < 2; count++) yield* Fibers.start(direct.probe(rpc))
    expect([direct.release, sent]).toEqual(["supported", []])
  })
)

it.live("no frame of writes is sent while a refused probe hides the node's release", () =>
  Effect.gen(function* () {
    let answer: Served = Effect.fail(new NotLeader({ leader: undefined, detail: "it is behind" }))
    const { direct, rpc, sent } = scripted(() => answer)
    const write = Effect.suspend(() =>
      direct.over(rpc).KvWriteAll({ writes: [DirectFrames.putOf("a")] })
    )
    yield* direct.probe(rpc)
    const failure = yield* Effect.flip(write)
    expect(failure).toMatchObject({ _tag: "NotLeader", message: expect.stringContaining("behind") })
    expect(sent).toEqual([])
    answer = Effect.succeed({ answers: [], protocol: 1 })
    yield* direct.probe(rpc)
    yield* Fibers.start(write)
    expect(sent).toEqual(["direct"])
  })
)

type Served = Effect.Effect<SuccessOf<"KvGetAll">, NotLeader>

/** A client with scripted answers to probes. `sent` lists its direct messages and its writes by RPC. */
function scripted(answer: () => Served) {
  const sent: Array<string> = []
  const direct = new DirectClient(() => void sent.push("direct"))
  const KvWriteAll = () => Effect.sync(() => void sent.push("rpc"))
  return { direct, sent, rpc: { KvGetAll: answer, KvWriteAll } as unknown as Connection.Rpc }
}
