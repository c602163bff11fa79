/** SPEC §22: a watch fails if the store has gone back behind it, unless it asks to wait for that revision. */
import { createConnection, createServer, type Socket } from "node:net"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../src/domain/Ids.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import { connect } from "../../../src/layers/client/PromiseClient.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import * as LockQueue from "../../../src/layers/library/locks/LockQueue.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import * as SealogWatch from "../../../src/layers/library/values/SealogWatch.ts"
import * as NodeFront from "../../../src/layers/server/forwarding/NodeFront.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Watch, type WatchOptions } from "../../../src/services/store/Watch.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { elected, inTime, until } from "../../support/FrontedCluster.ts"
import { LogLines } from "../../support/LogLines.ts"
import { servedGateway, token } from "../../support/ServedGateway.ts"
import { servedNode } from "../../support/ServedNode.ts"

const key = Buffer.from("k")
const span = Span.only(key)
const revision = (value: number) => value as Revision
const goneBack = { _tag: "Compacted", message: expect.stringContaining("only at revision 1,") }

/** A node whose store is at this revision. */
const nodeAt = Effect.fnUntraced(function* (putCount: number) {
  const served = yield* servedNode
  const put = Context.get(served.node, KvStore).put(key, key)
  yield* Context.get(served.node, Watch).keep({})
  yield* Effect.replicateEffect(put, putCount)
  return { ...served, put }
})

/** A client of one address, behind which `moveTo` puts another node. */
const clientOf = Effect.fnUntraced(function* (first: { endpoint: { port: number } }) {
  let target = first
  const sockets: Array<Socket> = []
  const moveTo = (next: typeof first) => {
    target = next
    for (const socket of sockets.splice(0)) socket.destroy()
  }
  const relay = createServer((near) => {
    const far = createConnection(target.endpoint.port, "127.0.0.1")
    sockets.push(near, far)
    near.on("error", () => {}).pipe(far.on("error", () => {}))
    far.pipe(near)
  })
  yield* Effect.callback<void>((resume) => {
    relay.listen(0, "127.0.0.1", () => resume(Effect.void))
  })
  yield* Effect.addFinalizer(() => Effect.sync(() => relay.close() && moveTo(first)))
  const { port } = relay.address() as { port: number }
  const endpoints = [`127.0.0.1:${port}`]
  const services = yield* Layer.build(SealogClient.layer({ endpoints }))
  return { endpoints, moveTo, services, watch: Context.get(services, Watch) }
})

/** Waits for the first mark. Returns an effect that takes the next change sets. */
const started = (watch: Watch["Service"], options: Omit<WatchOptions, "span">) =>
  Effect.tap(Stream.toPull(watch.changes({ ...options, span, marks: true })), (pull) => pull)

describe("a client that reconnects to a store that has gone back", () => {
  it.live.each([{}, { from: revision(4) }, { from: revision(4), isKeyWait: true }])(
    "fails its watch %j with Compacted",
    (options) =>
      Effect.gen(function* () {
        const { moveTo, watch } = yield* clientOf(yield* nodeAt(3))
        const next = yield* started(watch, options)
        const restored = yield* nodeAt(1)
        moveTo(restored)
        expect(yield* Effect.flip(next)).toMatchObject({ ...goneBack, from: 4, oldest: 2 })
      })
  )

  it.live(
    "fails a promise client's resumed watch, and its subscription before the first item",
    () =>
      Effect.gen(function* () {
        const { endpoints, moveTo } = yield* clientOf(yield* nodeAt(3))
        const restored = yield* nodeAt(1)
        yield* Effect.promise(async () => {
          await using client = await connect({ endpoints })
          const resumed = { key, revision: revision(4) }
          const subscriptions = [
            await client.subscribe({ key }),
            await client.subscribe({ key, isResumed: false }),
            await client.subscribe(resumed)
          ]
          moveTo(restored)
          for (const sets of [
            ...subscriptions.map(({ changes }) => changes),
            client.watch(resumed)
          ])
            await expect(sets[Symbol.asyncIterator]().next()).rejects.toMatchObject(goneBack)
        })
      })
  )

  it.live("fails a list of past changes with Compacted", () =>
    Effect.gen(function* () {
      const { services } = yield* clientOf(yield* nodeAt(3))
      const { watch } = yield* clientOf(yield* nodeAt(1))
      const list = Stream.runDrain(Kv.pastChanges({ key, revision: revision(3) }))
      const mixed = Context.add(services, Watch, watch)
      expect(yield* Effect.flip(Effect.provideContext(list, mixed))).toMatchObject(goneBack)
    })
  )

  it.live("ends the wait for a lock's predecessor, so that the line is read again", () =>
    Effect.gen(function* () {
      const { watch } = yield* clientOf(yield* nodeAt(1))
      const predecessor = { key, value: key, revision: revision(3), createRevision: revision(3) }
      expect(yield* LockQueue.gone(watch, predecessor, revision(3))).toBeUndefined()
    })
  )
})

describe("a watch from beyond the next revision", () => {
  it.live.each(["embedded", "remote"])("fails in the %s program, unless it asks to wait", (way) =>
    Effect.gen(function* () {
      const served = yield* nodeAt(1)
      const services =
        way === "remote"
          ? (yield* clientOf(served)).services
          : yield* Effect.provideContext(Layer.build(Layer.fresh(NodeFront.layer)), served.node)
      const watch = Context.get(services, Watch)
      const from = revision(3)
      yield* started(watch, { from: revision(2) })
      expect(yield* Effect.flip(started(watch, { from }))).toMatchObject(goneBack)
      const subscribing = Effect.provideContext(SealogWatch.subscribe({ span, from }), services)
      expect(yield* Effect.flip(subscribing)).toMatchObject(goneBack)
      const lines = new LogLines()
      const next = yield* Effect.provide(
        started(watch, { from, isResumed: false }),
        Logger.layer([lines.logger])
      )
      yield* Effect.replicateEffect(served.put, 2)
      expect([yield* next, lines.warnings]).toMatchObject([[{ revision: 3 }], []])
    })
  )

  it.live("fails the command", () =>
    Effect.gen(function* () {
      const { address } = yield* nodeAt(1)
      const line = ["kv", "watch", "--revision", "3", "--endpoint", address]
      expect((yield* CommandInProcess.run(line)).stderr).toContain("only at revision 1,")
    })
  )
})

describe("a watch with `isResumed: false`", () => {
  it.live("waits in a promise client's subscription too", () =>
    Effect.gen(function* () {
      const { endpoints } = yield* clientOf(yield* nodeAt(1))
      yield* Effect.promise(async () => {
        await using client = await connect({ endpoints })
        const { changes } = await client.subscribe({ key, revision: revision(4), isResumed: false })
        const next = changes[Symbol.asyncIterator]().next()
        for (const value of ["2", "3", "4"]) await client.put(key, value)
        expect((await next).value).toMatchObject({ revision: 4 })
      })
    })
  )

  it.live("outlasts a reconnection, and fails only if the store goes back after it has begun", () =>
    Effect.gen(function* () {
      const served = yield* nodeAt(1)
      const { moveTo, watch } = yield* clientOf(served)
      const next = yield* started(watch, { from: revision(3), isResumed: false })
      moveTo(served)
      expect(yield* next).toEqual([{ revision: 2, changes: [] }])
      yield* Effect.replicateEffect(served.put, 2)
      expect(yield* next).toMatchObject([{ revision: 3 }])
      moveTo(yield* nodeAt(1))
      expect(yield* Effect.flip(next)).toMatchObject(goneBack)
    })
  )
})

it.live("the gateway refuses a `revision` or a Last-Event-ID that the store has not reached", () =>
  Effect.gen(function* () {
    const { services } = yield* clientOf(yield* nodeAt(1))
    const { url } = yield* Effect.provideContext(servedGateway(), services)
    /** Returns the status, and the first line of the body. */
    const open = (query: string, lastId?: string) =>
      Effect.promise(async () => {
        const headers = {
          authorization: `Bearer ${token}`,
          ...(lastId && { "last-event-id": lastId })
        }
        const { body, status } = await fetch(`${url}/v1/watch?${query}`, { headers })
        for await (const text of body!.pipeThrough(new TextDecoderStream()))
          return `${status} ${text.split("\n")[0]}`
      })
    expect(yield* open("", "1")).toBe("200 id: 1")
    expect(yield* open("revision=2")).toBe("200 id: 1")
    expect(yield* open("revision=3")).toMatch(/^410 .*"Compacted".*only at revision 1,/)
    for (const query of ["", "revision=3"])
      expect(yield* open(query, "2")).toMatch(/^410 .*"Compacted".*only at revision 1,/)
  }).pipe(Effect.provide(Logger.layer([])))
)

it.effect("a watch resumes at a follower that only lags", () =>
  Effect.gen(function* () {
    const { at, cluster, followers, leader } = yield* elected()
    const [follower] = followers
    const [store, watch] = [yield* at(leader, KvStore), yield* at(follower, Watch)]
    yield* inTime(Effect.scoped(started(watch, {})))
    const id = cluster.memberId(follower)
    cluster.network.fate = ({ to }) => (to === id ? [] : [0])
    yield* inTime(Effect.replicateEffect(store.put(key, key), 3))
    const resuming = yield* Effect.forkScoped(started(watch, { from: revision(4) }))
    let tickCount = 0
    yield* until(() => ++tickCount > 3)
    expect([cluster.applier(follower).revision, resuming.pollUnsafe()]).toEqual([0, undefined])
    cluster.network.fate = () => [0]
    const next = yield* inTime(Fiber.join(resuming))
    yield* inTime(store.put(key, key))
    expect(yield* inTime(next)).toMatchObject([{ revision: 4 }])
  })
)
