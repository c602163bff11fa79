/**
 * SPEC §9: a forwarded request is addressed to one member of one cluster, even if another node has taken
 * over that member's endpoint.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as RpcClient from "effect/rpc/RpcClient"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import * as Endpoint from "../../../../src/domain/Endpoint.ts"
import type { KeyId, LogIndex } from "../../../../src/domain/Ids.ts"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import * as SocketDial from "../../../../src/layers/base/socket/Dial.ts"
import * as RpcConnection from "../../../../src/layers/base/wire/Connection.ts"
import type * as Stub from "../../../support/ProcessStubServices.ts"
import { following, serve } from "../../../support/StubNode.ts"

/** A leader that accepts and counts every request. */
const acceptingLeader = (overrides: Partial<Stub.Script> = {}) => {
  const done = { count: 0 }
  const counted = <A>(answer: A) =>
    Effect.sync(() => {
      done.count += 1
      return answer
    })
  const index = 5 as LogIndex
  const rotated = { keyId: 8 as KeyId, replacedKeyId: 7 as KeyId, index, wasAlreadyRotated: false }
  const script: Stub.Script = {
    ...overrides,
    beforeWrite: counted(undefined),
    enableStorage: counted({ index, wasAlreadyActive: false }),
    rotateDek: () => counted(rotated)
  }
  return { done, script }
}

const nobody = new NotLeader({ leader: undefined })
const pair = { key: new Uint8Array([1]), value: new Uint8Array([2]) }

/** Sends a write as a forwarding node does, with this header value. */
const markedPut = (connection: RpcConnection.RpcConnection, mark: string) =>
  connection.ask((rpc) => RpcClient.withHeaders(rpc.KvPut(pair), { "sealog-forwarded": mark }))

const strangers = [
  ["a node of another cluster", { clusterId: "2".repeat(32) }],
  ["another member", { memberId: 3 }]
] as const

const opened = (at: Endpoint.Endpoint) =>
  RpcConnection.open(Endpoint.format(at), SocketDial.withoutTls(at))

describe("a forwarded request", () => {
  for (const [overrides, stranger] of strangers) {
    it.live(`is refused by ${overrides} that now listens on the leader's former endpoint`, () =>
      Effect.gen(function* () {
        const { done, script } = acceptingLeader(stranger)
        const taken = yield* serve(script)
        let attempts = 0
        // After three attempts the follower knows no leader, so no write is under way at the time-out.
        const beforeWrite = Effect.suspend(() =>
          Effect.fail(++attempts > 3 ? nobody : new NotLeader({ leader: 2 }))
        )
        const connectToFollower = (proposalTimeoutMillis: number) =>
          Effect.flatMap(
            serve({ ...following(() => taken), beforeWrite }, { proposalTimeoutMillis }),
            PlainClient.connect
          )
        const writer = yield* connectToFollower(2_500)
        assert.deepStrictEqual(yield* Effect.flip(writer.put("k", "v")), nobody)
        const client = yield* connectToFollower(250)
        assert.deepStrictEqual(yield* Effect.flip(client.call("EnableStorageEnvelope")), nobody)
        const rotating = client.call("RotateDek", { purpose: "raft" })
        assert.deepStrictEqual(yield* Effect.flip(rotating), nobody)
        assert.strictEqual(done.count, 0)
      })
    )
  }

  it.live(
    "that reaches a node of another cluster is retried by the follower until it reaches the real leader",
    () =>
      Effect.gen(function* () {
        const stranger = acceptingLeader({ clusterId: "2".repeat(32) })
        const own = acceptingLeader()
        let leader = yield* serve(stranger.script)
        let attempts = 0
        const script = following(() => leader)
        const beforeWrite = Effect.tapError(script.beforeWrite, () =>
          Effect.sync(() => {
            attempts += 1
          })
        )
        const client = yield* PlainClient.connect(yield* serve({ ...script, beforeWrite }))
        const writing = yield* Effect.forkChild(client.put("k", "v"), { startImmediately: true })
        const isWaiting = () => writing.pollUnsafe() === undefined
        yield* Effect.promise(async () => {
          while (attempts < 3 && isWaiting()) await new Promise((resolve) => setImmediate(resolve))
        })
        leader = yield* serve(own.script)
        assert.deepStrictEqual(yield* Fiber.join(writing), { revision: 1 as never })
        assert.deepStrictEqual([stranger.done.count, own.done.count], [0, 1])
      })
  )

  it.live(
    "is served if its header names the cluster id and the member id of the receiving node",
    () =>
      Effect.gen(function* () {
        const { done, script } = acceptingLeader({
          clusterId: "0123456789abcdef".repeat(2),
          memberId: 12
        })
        const connection = yield* opened(yield* serve(script))
        yield* markedPut(connection, "0123456789abcdef0123456789abcdef/12")
        assert.strictEqual(done.count, 1)
      })
  )

  it.live(
    "is refused, and not forwarded again, if its header does not name exactly the receiving cluster and member",
    () =>
      Effect.gen(function* () {
        const leader = acceptingLeader()
        const at = yield* serve(leader.script)
        const follower = yield* serve(following(() => at))
        const cluster = "1".repeat(32)
        for (const endpoint of [at, follower]) {
          const connection = yield* opened(endpoint)
          const wrong = ["", "1", "2", cluster, `${cluster}/`, `${cluster}/0`, `${cluster}/3`]
          const untidy = [`${cluster}/02`, ` ${cluster}/2`, `${cluster}/2 `, `${cluster}/2/`]
          for (const mark of [...wrong, ...untidy, `${cluster}/0x2`, `${cluster}:2`]) {
            assert.deepStrictEqual(yield* Effect.flip(markedPut(connection, mark)), nobody, mark)
          }
        }
        assert.strictEqual(leader.done.count, 0)
      })
  )
})
