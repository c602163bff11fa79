/** SPEC §21: a node calls a client unknown only after the leader has confirmed its state. */
import { get } from "node:https"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Redacted from "effect/Redacted"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { KvSpan, KvStore, SealogClient, Watch } from "../../../../src/client.ts"
import type { Pin, Revision } from "../../../../src/domain/Ids.ts"
import { mebibyte } from "../../../../src/domain/Limits.ts"
import type * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import * as NodeTls from "../../../../src/layers/base/socket/NodeTls.ts"
import * as Connection from "../../../../src/layers/base/wire/Connection.ts"
import * as Metrics from "../../../../src/layers/command/serve/Metrics.ts"
import * as Handlers from "../../../../src/layers/server/rpc/Handlers.ts"
import { AccessAdmin } from "../../../../src/services/membership/AccessAdmin.ts"
import { RequestCaller } from "../../../../src/services/server/RequestCaller.ts"
import { behindNode } from "../../../support/BehindNode.ts"
import { elected, inTime, until } from "../../../support/FrontedCluster.ts"
import { enableStorage, text } from "../../../support/NodeCalls.ts"
import { serving } from "../../../support/ServedNode.ts"

const reason = "it has not caught up with a leader, so it cannot check this access file"

describe("a follower that was cut off before a client got its rights", () => {
  const pin = "a".repeat(64) as Pin
  const cutOff = Effect.fnUntraced(function* (isWidened: boolean) {
    const { at, cluster, followers, leader, serve } = yield* elected({ level: isWidened ? 13 : 12 })
    yield* inTime(at(leader, enableStorage))
    const [behind, current] = followers
    const adminAt = (name: string) => Context.get(cluster.services(name), AccessAdmin)
    const id = cluster.engine(behind).status().id
    if (isWidened) {
      yield* inTime(adminAt(leader).add({ name: "app", role: "read", prefix: text("a/"), pin }))
      yield* inTime(adminAt(behind).confirmed)
    }
    cluster.network.fate = ({ from, to }) => (from === id || to === id ? [] : [0])
    yield* isWidened
      ? inTime(adminAt(leader).change("app", { role: "write", prefix: text("k") }))
      : inTime(adminAt(leader).add({ name: "app", role: "admin", prefix: text(""), pin }))
    const ask = (name: string, call) =>
      Effect.flatMap(Handlers.clientInProcess("client"), (rpc) =>
        Connection.answered(name, call(rpc))
      ).pipe(Effect.provideService(RequestCaller, { _tag: "Client", pin }), (request) =>
        inTime(cluster.on(name, at(name, request)))
      )
    return { adminAt, ask, behind, cluster, current, leader, serve }
  })
  const setUp = cutOff(false)
  const getAll = (rpc) => rpc.KvGetAll({ keys: [text("k")], stale: true })

  it.effect("denies nothing that a change of rights has allowed", () =>
    Effect.gen(function* () {
      const { adminAt, ask, behind, cluster } = yield* cutOff(true)
      const get = (key: string) => (rpc) => rpc.KvGet({ key: text(key), stale: true })
      const command = { _tag: "Delete", key: text("k") } as const
      const writes = [{ command, content: KvFrame.contentOf(command) }]
      expect((yield* Effect.flip(ask(behind, get("k"))))._tag).toBe("NotLeader")
      for (const call of [getAll, (rpc) => rpc.KvWriteAll({ writes })])
        expect(yield* ask(behind, call)).toMatchObject({ answers: [{ _tag: "NotLeader" }] })
      cluster.network.fate = () => [0]
      yield* until(() => adminAt(behind).current().get("app")?.role === "write")
      expect(yield* ask(behind, get("k"))).toEqual({})
      const denial = { _tag: "AccessDenied", reason: "prefix" }
      expect(yield* Effect.flip(ask(behind, get("a/k")))).toMatchObject(denial)
      const frame = ask(behind, (rpc) => rpc.KvGetAll({ keys: [text("a/k")], stale: true }))
      expect(yield* frame).toMatchObject({ answers: [denial] })
    })
  )

  it.effect("serves nothing and denies nothing until it has caught up", () =>
    Effect.gen(function* () {
      const { adminAt, ask, behind, cluster } = yield* setUp
      for (const [tag, call] of [
        ["NotLeader", getAll],
        ["NotLeader", (rpc) => rpc.KvGet({ key: text("k"), stale: true })],
        ["EndpointUnreachable", (rpc) => rpc.AdminStatus()]
      ] as const) {
        const failure = yield* Effect.flip(ask(behind, call))
        expect([failure._tag, failure.message]).toEqual([tag, expect.stringContaining(reason)])
      }
      cluster.network.fate = () => [0]
      yield* until(() => adminAt(behind).current().size > 0)
      expect(yield* ask(behind, (rpc) => rpc.AdminStatus())).toMatchObject({ nodeName: behind })
    })
  )

  it.effect("fails no survey", () =>
    Effect.gen(function* () {
      const { ask, behind, current, leader } = yield* setUp
      for (const name of [leader, current]) {
        expect(yield* ask(name, (rpc) => rpc.StatusSurvey())).toHaveLength(1)
        const nodes = yield* ask(name, (rpc) => rpc.EncryptionSurvey())
        const { members } = yield* ask(name, (rpc) => rpc.ClusterAudit())
        for (const surveyed of [nodes, members]) {
          expect(surveyed.filter(({ unanswered }) => unanswered)).toMatchObject([
            { nodeName: behind, unanswered: { message: expect.stringContaining(reason) } }
          ])
        }
      }
    })
  )

  it.effect("does not keep the other members from denying the client after its removal", () =>
    Effect.gen(function* () {
      const { adminAt, ask, behind, current, leader } = yield* setUp
      yield* inTime(adminAt(leader).remove("app"))
      yield* inTime(adminAt(current).confirmed)
      const denial = { _tag: "AccessDenied", reason: "unknown" }
      for (const name of [leader, current]) {
        expect(yield* Effect.flip(ask(name, (rpc) => rpc.StatusSurvey()))).toMatchObject(denial)
        expect(yield* ask(name, getAll)).toMatchObject({ answers: [denial] })
      }
      expect((yield* Effect.flip(ask(behind, getAll)))._tag).toBe("NotLeader")
    })
  )
})

describe("a client whose first node may be behind", () => {
  it.live("starts, writes, reads and watches at the next node", () =>
    Effect.gen(function* () {
      const { behind, current, fileOf } = yield* behindNode
      const access = Redacted.make(fileOf(behind, current))
      yield* Effect.gen(function* () {
        const [store, watch] = yield* Effect.all([KvStore, Watch])
        yield* watch.keep({})
        yield* store.put(text("k"), new Uint8Array(mebibyte))
        expect((yield* store.get(text("k")))?.value.length).toBe(mebibyte)
        const changes = watch.changes({ span: KvSpan.key(text("k")), from: 1 as Revision })
        expect(yield* Stream.runCollect(Stream.take(changes, 1))).toHaveLength(1)
      }).pipe(Effect.provide(SealogClient.layer({ access })))
    })
  )

  it.live("has its large write applied once by the next node, after a failover", () =>
    Effect.gen(function* () {
      const { behind, current, fileOf, node } = yield* behindNode
      const firstScope = yield* Scope.fork(yield* Effect.scope)
      const first = yield* Scope.provide(serving(node), firstScope)
      const access = Redacted.make(fileOf(first.address, behind, current))
      yield* Effect.gen(function* () {
        const store = yield* KvStore
        const { revision } = yield* store.put(text("k"), text("small"))
        yield* Scope.close(firstScope, Exit.void)
        const large = yield* store.put(text("k"), new Uint8Array(mebibyte))
        expect(large.revision).toBe(revision + 1)
      }).pipe(Effect.provide(SealogClient.layer({ access })))
    })
  )

  it.live("learns of its removal from a large write too, without waiting for the deadline", () =>
    Effect.gen(function* () {
      const { admin, current, fileOf } = yield* behindNode
      const access = Redacted.make(fileOf(current))
      yield* Effect.gen(function* () {
        const store = yield* KvStore
        yield* store.put(text("k"), text("small"))
        yield* admin.remove("app")
        const denial = yield* Effect.flip(store.put(text("k"), text("small")))
        expect(denial._tag).toBe("AccessDenied")
        const failure = yield* Effect.flip(store.put(text("k"), new Uint8Array(mebibyte)))
        expect(failure.message).toContain(denial.message)
      }).pipe(Effect.provide(SealogClient.layer({ access, deadline: "10 seconds" })))
    })
  )

  /** Starts a metrics port, and returns an effect that gets the status of one request. */
  const scraperOf = Effect.fnUntraced(function* (services, key: NodeKey.NodeKey) {
    const metricsListen = { host: "127.0.0.1", port: 0 }
    const { metrics, opened } = yield* Metrics.make({ metricsListen, metricsNeedAccess: true })
    yield* Effect.provideContext(opened, services)
    const { address } = (yield* metrics)!
    const options = {
      ...address,
      ...NodeTls.keysOf(key, ["http/1.1"]),
      path: "/metrics",
      agent: false as const,
      rejectUnauthorized: false
    }
    return Effect.callback<number | undefined>((resume) => {
      get(options, (answer) => resume(Effect.succeed(answer.resume().statusCode))).on(
        "error",
        (error) => resume(Effect.die(error))
      )
    })
  })

  it.live("gets status 503 for the metrics", () =>
    Effect.gen(function* () {
      const { admin, behindServices, credentials, node } = yield* behindNode
      const statusAt = (services) => Effect.flatten(scraperOf(services, credentials.key))
      expect(yield* statusAt(node)).toBe(200)
      yield* admin.remove("app")
      expect(yield* statusAt(behindServices)).toBe(503)
      expect(yield* statusAt(node)).toBe(403)
    })
  )

  it.live("gets status 503 at once if many requests for the metrics wait for the leader", () =>
    Effect.gen(function* () {
      const { admin, credentials, node } = yield* behindNode
      let [access, waitCount] = [new Map(), 0]
      const confirmed = Effect.callback<void>(() => void waitCount++)
      const waiting = { ...admin, confirmed, current: () => access }
      const status = yield* scraperOf(Context.add(node, AccessAdmin, waiting), credentials.key)
      const first = Effect.raceAll(Array.from({ length: 12 }, () => status))
      expect(yield* Effect.timeout(first, 10_000)).toBe(503)
      expect(waitCount).toBe(8)
      access = admin.current()
      expect(yield* status).toBe(200)
    })
  )
})
