/**
 * SPEC §9, §21: one client cannot exhaust resources that all clients need, and it loses what it holds when
 * its access is removed.
 */
import { randomBytes } from "node:crypto"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Stream from "effect/Stream"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import type { LeaseId } from "../../src/domain/Ids.ts"
import * as AccessFile from "../../src/domain/membership/access/AccessFile.ts"
import * as ClientTls from "../../src/layers/base/wire/ClientTls.ts"
import * as RpcConnection from "../../src/layers/base/wire/Connection.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { fresh, json, sealog, temporaryDirectory } from "../support/ProcessSealog.ts"

const randomLeaseId = () => randomBytes(16).toString("hex") as LeaseId
const monthMillis = 30 * 24 * 3_600_000
const bytes = (text: string) => new TextEncoder().encode(text)

/** A node with keys and access control. */
const startNode = Effect.gen(function* () {
  const [place] = (yield* ProcessCluster.places(1)) as [ProcessCluster.Place]
  const { kekFile } = yield* fresh
  yield* ProcessCluster.serveAt(place, ["--kek-file", kekFile])
  const operator = ["--endpoint", join(place.directory, "SOCKET")]
  const done = (...line: ReadonlyArray<string>) =>
    Effect.map(sealog(...line, ...operator, "--json"), (result) => {
      assert.strictEqual(result.code, 0, result.stderr)
      return json(result) as Readonly<Record<string, unknown>>
    })
  const directory = yield* temporaryDirectory
  const connected = Effect.fnUntraced(function* (name: string, role: string, prefix: string) {
    const out = join(directory, name)
    yield* done("access", "add", name, "--role", role, "--prefix", prefix, "--out", out)
    const file = AccessFile.parse(readFileSync(out))!
    return yield* RpcConnection.open(name, ClientTls.dialled(file, Endpoint.parse(place.listen)!))
  })
  return { connected, done, place }
})

describe("a client with an access file", () => {
  it.live("loses its leases within a minute when its access is removed", () =>
    Effect.gen(function* () {
      const { connected, done } = yield* startNode
      const greedy = yield* connected("greedy", "write", "tiny/")
      const { leaseId } = yield* greedy.ask((rpc) =>
        rpc.LeaseGrant({ leaseId: randomLeaseId(), ttlMillis: monthMillis })
      )
      yield* greedy.ask((rpc) =>
        rpc.KvPut({ key: bytes("tiny/a"), value: bytes("1"), lease: leaseId })
      )

      const removed = yield* done("access", "remove", "greedy")
      assert.strictEqual(removed.leasedKeyCount, 1)
      assert.strictEqual(removed.leaseCount, 1)
      const { leases } = yield* done("lease", "list")
      const [lease] = leases as ReadonlyArray<{ readonly ttlMillis: number }>
      assert.isAtMost(lease!.ttlMillis, 60_000)
    })
  )

  it.live("sees the leases of others only if it is an administrator", () =>
    Effect.gen(function* () {
      const { connected } = yield* startNode
      const holder = yield* connected("holder", "write", "tiny/")
      const other = yield* connected("other", "write", "*")
      const administrator = yield* connected("administrator", "admin", "*")
      const { leaseId } = yield* holder.ask((rpc) =>
        rpc.LeaseGrant({ leaseId: randomLeaseId(), ttlMillis: monthMillis })
      )
      const seenBy = (client: typeof holder) =>
        Effect.map(
          client.ask((rpc) => rpc.LeaseList()),
          (leases) => leases.map((lease) => lease.leaseId)
        )
      assert.deepStrictEqual(yield* seenBy(holder), [leaseId])
      assert.deepStrictEqual(yield* seenBy(other), [])
      assert.deepStrictEqual(yield* seenBy(administrator), [leaseId])
    })
  )

  it.live(
    "cannot grow the Raft log with the read role, and its watch fails as soon as its access is removed",
    () =>
      Effect.gen(function* () {
        const { connected, done, place } = yield* startNode
        const reader = yield* connected("reader", "read", "tiny/")
        const lastIndex = Effect.map(done("status"), (status) => status.lastIndex as number)
        yield* reader.ask((rpc) => rpc.WatchKeep({ isRenewed: true }))
        const before = yield* lastIndex
        for (let count = 0; count < 200; count++) {
          yield* reader.ask((rpc) => rpc.WatchKeep({ isRenewed: true }))
        }
        assert.isBelow((yield* lastIndex) - before, 5)

        const span = { _tag: "Prefix", prefix: bytes("tiny/") } as const
        const watching = yield* Effect.forkChild(
          Effect.flip(reader.ask((rpc) => Stream.runDrain(rpc.Watch({ span })))),
          { startImmediately: true }
        )
        const removed = yield* done("access", "remove", "reader")
        assert.strictEqual((yield* Fiber.join(watching))._tag, "AccessDenied")

        // That was the last client: the port stays closed until the operator opens it.
        assert.strictEqual(removed.clientCount, 0)
        const local = ["kv", "get", "k", "--endpoint", place.listen]
        assert.match((yield* sealog(...local)).stderr, /AccessDenied/)
        assert.match(
          (yield* sealog("access", "open", "--endpoint", place.listen)).stderr,
          /AccessDenied/
        )
        assert.deepStrictEqual(yield* done("access", "open"), { wasAlready: false })
        assert.match((yield* sealog(...local)).stderr, /key "k" not found/)
      })
  )
})
