/**
 * SPEC §12, §13, §20: the cutover of three in-process nodes that lose their leader while the marker is
 * proposed, on a minority, on a majority, or applied only on the leader. Callers may ask at any node.
 */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import type { Message } from "../../../../src/domain/replication/raft/Message.ts"
import { QuiescenceBarrier } from "../../../../src/services/encryption/QuiescenceBarrier.ts"
import { WrapFlag } from "../../../../src/services/encryption/WrapFlag.ts"
import { start } from "../../../support/Fibers.ts"
import { elected, founders, inTime, until } from "../../../support/FrontedCluster.ts"
import { cutOver, enableStorage, entriesOf, get, put } from "../../../support/NodeCalls.ts"
import { isMarker } from "../../../support/StagedNode.ts"

type Cluster = Effect.Success<ReturnType<typeof phase1>>

/** A cluster in phase 1: values are sealed, and no cutover has been requested. */
const phase1 = Effect.fnUntraced(function* () {
  const fronted = yield* elected()
  const { at, leader } = fronted
  yield* inTime(at(leader, enableStorage))
  yield* inTime(at(leader, put("before", "1")))
  return fronted
})

const carriesMarker = (message: Message): boolean =>
  message._tag === "Append" && message.entries.some(isMarker)

/** Drops every message in which the current leader sends the marker. */
const keepMarkerBack = ({ cluster, leader }: Cluster) => {
  const id = cluster.memberId(leader)
  cluster.network.fate = (message) => (message.from === id && carriesMarker(message) ? [] : [0])
}

/** One follower receives the marker, but its acknowledgement never reaches the leader. */
const giveMarkerToOne = ({ cluster, followers, leader }: Cluster) => {
  const id = cluster.memberId(leader)
  const other = cluster.memberId(followers[1])
  cluster.network.fate = (message) => {
    if (message.from === id && message.to === other && carriesMarker(message)) return []
    return message._tag === "AppendResponse" && message.to === id ? [] : [0]
  }
}

const markerIndexes = ({ cluster }: Cluster, name: string) =>
  Effect.map(cluster.on(name, entriesOf), (entries) =>
    entries.filter(isMarker).map(({ index }) => index)
  )

const markerIs = (cluster: Cluster, name: string, index: LogIndex) =>
  cluster.cluster.engine(name).status().lastIndex >= index

/** Drops all messages to and from the node, in addition to those that are already dropped. */
const isolate = ({ cluster }: Cluster, name: string) => {
  const id = cluster.memberId(name)
  const { fate } = cluster.network
  cluster.network.fate = (message) =>
    message.from === id || message.to === id ? [] : fate(message)
}

const heal = ({ cluster }: Cluster) => {
  cluster.network.fate = () => [0]
}

const barrierOf = ({ cluster }: Cluster, name: string) =>
  Effect.runSync(
    cluster.on(
      name,
      Effect.map(QuiescenceBarrier, (barrier) => barrier.state())
    )
  )

/** Asserts that every node reports the same cutover index, and can write and read. */
const assertCutOver = (fronted: Cluster, cutoverIndex: LogIndex) =>
  Effect.gen(function* () {
    const { at, cluster } = fronted
    for (const name of founders) {
      const again = yield* inTime(at(name, cutOver))
      expect(again).toEqual({ cutoverIndex, wasAlreadyActive: true, barrierClosedMillis: 0 })
      yield* inTime(at(name, put(`by ${name}`, "1")))
    }
    const end = Math.max(...founders.map((name) => cluster.applier(name).position.index))
    yield* until(() => founders.every((name) => cluster.applier(name).position.index >= end))
    for (const name of founders) {
      const { raftEnvelopeCutoverIndex } = cluster.applier(name).sidecar
      assert.strictEqual(raftEnvelopeCutoverIndex, cutoverIndex, name)
      assert.isTrue(
        yield* cluster.on(
          name,
          Effect.map(WrapFlag, (flag) => flag.isSet())
        ),
        name
      )
      assert.isFalse(barrierOf(fronted, name).isClosed, name)
      assert.deepStrictEqual(yield* markerIndexes(fronted, name), [cutoverIndex])
      for (const key of ["before", "by n1", "by n2", "by n3"]) {
        assert.strictEqual(yield* inTime(at(name, get(key))), "1")
      }
    }
  })

/** Starts a cutover at the node. Returns the caller and the index at which the leader appended the marker. */
const withMarker = (fronted: Cluster, name: string) =>
  Effect.gen(function* () {
    const { at, cluster, leader } = fronted
    const index = (cluster.engine(leader).status().lastIndex + 1) as LogIndex
    const caller = yield* start(Effect.result(at(name, cutOver)))
    yield* until(() => cluster.engine(leader).status().lastIndex >= index)
    assert.deepStrictEqual(yield* markerIndexes(fronted, leader), [index])
    assert.isTrue(barrierOf(fronted, leader).isClosed)
    return { caller, index }
  })

const failureOf = <A, E>(caller: Fiber.Fiber<{ readonly _tag: string; readonly failure?: E }, A>) =>
  Effect.map(Fiber.join(caller), (result) => {
    assert.strictEqual(result._tag, "Failure")
    return result.failure
  })

/** Waits until another node is the leader, after the old leader was isolated or stopped. */
const awaitSuccessor = ({ cluster, leader }: Cluster) =>
  until(() => ![leader, undefined].includes(cluster.readyLeader()))

describe("if cutovers are requested at several nodes", () => {
  it.effect(
    "at the same time, only one runs, and each other call fails with CutoverInFlight or returns the same cutover index",
    () =>
      Effect.gen(function* () {
        const fronted = yield* phase1()
        const { at } = fronted
        const results = yield* inTime(
          Effect.forEach(founders, (name) => Effect.result(at(name, cutOver)), {
            concurrency: "unbounded"
          })
        )
        const done = results.flatMap((result) =>
          result._tag === "Success" ? [result.success] : []
        )
        const ran = done.filter(({ wasAlreadyActive }) => !wasAlreadyActive)
        assert.strictEqual(ran.length, 1)
        const { cutoverIndex } = ran[0]!
        for (const result of results) {
          if (result._tag === "Success")
            assert.strictEqual(result.success.cutoverIndex, cutoverIndex)
          else assert.strictEqual(result.failure._tag, "CutoverInFlight")
        }
        yield* assertCutOver(fronted, cutoverIndex)
      })
  )

  it.effect(
    "while the first cutover's marker is uncommitted, the later calls fail with CutoverInFlight",
    () =>
      Effect.gen(function* () {
        const fronted = yield* phase1()
        const { at, followers } = fronted
        keepMarkerBack(fronted)
        const { caller, index } = yield* withMarker(fronted, followers[0])
        for (const name of founders) {
          const refused = yield* inTime(Effect.flip(at(name, cutOver)))
          assert.strictEqual(refused._tag, "CutoverInFlight", name)
        }
        heal(fronted)
        yield* until(() => caller.pollUnsafe() !== undefined)
        const done = yield* Fiber.join(caller)
        expect(done).toMatchObject({ success: { cutoverIndex: index, wasAlreadyActive: false } })
        yield* assertCutOver(fronted, index)
      })
  )
})

describe("if the leader is lost during a cutover", () => {
  it.effect(
    "a marker that only the lost leader's log holds is discarded, and a second cutover succeeds",
    () =>
      Effect.gen(function* () {
        const fronted = yield* phase1()
        const { at, cluster, followers, leader } = fronted
        keepMarkerBack(fronted)
        const { caller, index } = yield* withMarker(fronted, leader)
        isolate(fronted, leader)
        yield* awaitSuccessor(fronted)
        const second = yield* inTime(at(followers[1], cutOver))
        assert.isFalse(second.wasAlreadyActive)
        assert.isAbove(second.cutoverIndex, index, "behind what the new leader has appended first")
        yield* until(() => caller.pollUnsafe() !== undefined)
        assert.strictEqual((yield* failureOf(caller))?._tag, "CutoverOutcomeUnknown")
        assert.isFalse(barrierOf(fronted, leader).isClosed, "by release rule (c), still cut off")
        assert.strictEqual(cluster.applier(leader).sidecar.raftEnvelopeCutoverIndex, 0)
        heal(fronted)
        yield* until(() => markerIs(fronted, leader, second.cutoverIndex))
        yield* assertCutOver(fronted, second.cutoverIndex)
      })
  )

  it.effect(
    "a marker that a majority holds is committed by the next leader, at the same index",
    () =>
      Effect.gen(function* () {
        const fronted = yield* phase1()
        const { at, cluster, followers, leader } = fronted
        giveMarkerToOne(fronted)
        const { caller, index } = yield* withMarker(fronted, leader)
        yield* until(() => markerIs(fronted, followers[0], index))
        assert.strictEqual(cluster.applier(leader).sidecar.raftEnvelopeCutoverIndex, 0)
        isolate(fronted, leader)
        yield* awaitSuccessor(fronted)
        assert.strictEqual(cluster.readyLeader(), followers[0], "nobody else has the marker")
        const second = yield* inTime(at(followers[1], cutOver))
        expect(second).toMatchObject({ cutoverIndex: index, wasAlreadyActive: true })
        yield* until(() => caller.pollUnsafe() !== undefined)
        assert.strictEqual((yield* failureOf(caller))?._tag, "CutoverOutcomeUnknown")
        heal(fronted)
        yield* assertCutOver(fronted, index)
      })
  )

  it.effect("a marker that only the crashed leader has applied still takes effect", () =>
    Effect.gen(function* () {
      const fronted = yield* phase1()
      const { at, cluster, crash, followers, leader, serve } = fronted
      const leaderId = cluster.memberId(leader)
      const index = (cluster.engine(leader).status().lastIndex + 1) as LogIndex
      // No follower learns from the leader that the marker is committed.
      cluster.network.fate = (message) =>
        message.from === leaderId && "commit" in message && message.commit >= index ? [] : [0]
      const done = yield* inTime(at(leader, cutOver))
      assert.strictEqual(done.cutoverIndex, index)
      for (const name of followers) {
        assert.strictEqual(cluster.applier(name).sidecar.raftEnvelopeCutoverIndex, 0)
      }
      yield* crash(leader)
      heal(fronted)
      yield* awaitSuccessor(fronted)
      const second = yield* inTime(at(followers[0], cutOver))
      expect(second).toMatchObject({ cutoverIndex: index, wasAlreadyActive: true })
      yield* inTime(cluster.start(leader))
      yield* serve(leader)
      yield* assertCutOver(fronted, index)
    })
  )

  it.effect(
    "a caller at a follower gets CutoverOutcomeUnknown, and its retry reports that the cutover took effect",
    () =>
      Effect.gen(function* () {
        const fronted = yield* phase1()
        const { at, cluster, crash, followers, leader, serve } = fronted
        giveMarkerToOne(fronted)
        const { caller, index } = yield* withMarker(fronted, followers[1])
        yield* until(() => markerIs(fronted, followers[0], index))
        yield* crash(leader)
        yield* until(() => caller.pollUnsafe() !== undefined)
        assert.strictEqual((yield* failureOf(caller))?._tag, "CutoverOutcomeUnknown")
        heal(fronted)
        const second = yield* inTime(at(followers[1], cutOver))
        expect(second).toMatchObject({ cutoverIndex: index, wasAlreadyActive: true })
        yield* inTime(cluster.start(leader))
        yield* serve(leader)
        yield* assertCutOver(fronted, index)
      })
  )
})

describe("a cutover whose marker is in the log still finishes", () => {
  for (const where of ["at the leader", "at a follower"] as const) {
    it.effect(`if its caller times out (requested ${where})`, () =>
      Effect.gen(function* () {
        const fronted = yield* phase1()
        const { at, followers, leader } = fronted
        const target = where === "at the leader" ? leader : followers[0]
        keepMarkerBack(fronted)
        const { caller, index } = yield* withMarker(fronted, target)
        yield* until(() => caller.pollUnsafe() !== undefined)
        assert.strictEqual((yield* failureOf(caller))?._tag, "CutoverOutcomeUnknown")
        assert.isTrue(barrierOf(fronted, leader).isClosed, "the marker may be in the log")
        assert.strictEqual(
          (yield* inTime(Effect.flip(at(followers[1], cutOver))))._tag,
          "CutoverInFlight"
        )
        heal(fronted)
        yield* until(() => !barrierOf(fronted, leader).isClosed)
        yield* assertCutOver(fronted, index)
      })
    )

    it.effect(`if its caller disconnects (requested ${where})`, () =>
      Effect.gen(function* () {
        const fronted = yield* phase1()
        const { followers, leader } = fronted
        const target = where === "at the leader" ? leader : followers[0]
        keepMarkerBack(fronted)
        const { caller, index } = yield* withMarker(fronted, target)
        yield* Fiber.interrupt(caller)
        assert.isTrue(barrierOf(fronted, leader).isClosed)
        heal(fronted)
        yield* until(() => !barrierOf(fronted, leader).isClosed)
        yield* assertCutOver(fronted, index)
      })
    )
  }
})

describe("user writes while the cutover marker is in flight", () => {
  it.effect(
    "wait at any node and are applied once afterwards, but fail with CutoverInFlight if they bypass the layer that retries",
    () =>
      Effect.gen(function* () {
        const fronted = yield* phase1()
        const { at, cluster, followers, leader } = fronted
        keepMarkerBack(fronted)
        const { caller, index } = yield* withMarker(fronted, followers[0])
        const raw = yield* Effect.flip(cluster.on(leader, put("raw", "1")))
        assert.strictEqual(raw._tag, "CutoverInFlight")
        const writing = yield* Effect.forEach(founders, (name) =>
          start(at(name, put(`held ${name}`, "1")))
        )
        const { revision } = cluster.applier(leader)
        yield* until(() => caller.pollUnsafe() === undefined)
        assert.isTrue(writing.every((write) => write.pollUnsafe() === undefined))
        assert.strictEqual(cluster.applier(leader).revision, revision)
        heal(fronted)
        yield* until(() => writing.every((write) => write.pollUnsafe() !== undefined))
        const written = yield* Fiber.joinAll(writing)
        assert.deepStrictEqual(
          written.map((one) => one.revision as number).toSorted((a, b) => a - b),
          [revision + 1, revision + 2, revision + 3]
        )
        assert.isUndefined(yield* inTime(at(leader, get("raw"))))
        yield* assertCutOver(fronted, index)
      })
  )
})

it.effect(
  "a leader that loses its quorum stops waiting for its writes in flight, although its term stays",
  () =>
    Effect.gen(function* () {
      const fronted = yield* phase1()
      const { at, cluster, leader } = fronted
      const { term } = cluster.engine(leader).status()
      expect(barrierOf(fronted, fronted.followers[0]).term).toBe(term)
      isolate(fronted, leader)
      yield* start(Effect.exit(at(leader, put("stuck", "1"))))
      yield* until(() => barrierOf(fronted, leader).inflightCount === 1)
      yield* until(() => cluster.engine(leader).status().role !== "Leader")
      expect(cluster.engine(leader).status().term).toBe(term)
      expect(barrierOf(fronted, leader).inflightCount).toBe(0)
    })
)
