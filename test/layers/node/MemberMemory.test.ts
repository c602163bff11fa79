/** Three programs in one process, each with an embedded member of one cluster, on the test clock. */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { NodeName } from "../../../src/domain/Ids.ts"
import { SessionId } from "../../../src/domain/replication/log/Request.ts"
import * as KekProviderMemory from "../../../src/layers/encryption/keys/KekProviderMemory.ts"
import * as Member from "../../../src/layers/node/Member.ts"
import { MemoryCluster } from "../../../src/layers/node/MemoryCluster.ts"
import * as Sealog from "../../../src/layers/node/Sealog.ts"
import { Cutover } from "../../../src/services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../../src/services/encryption/EncryptionAdmin.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { type Leader, Leadership } from "../../../src/services/membership/Leadership.ts"
import { Replica } from "../../../src/services/store/Replica.ts"
import * as CounterMachine from "../../support/CounterMachine.ts"
import { start } from "../../support/Fibers.ts"
import { inTime, until } from "../../support/FrontedCluster.ts"
import { LogLines } from "../../support/LogLines.ts"

const founders = ["n1", "n2", "n3"]
const kek = KekProviderMemory.layer({ bytes: Buffer.alloc(32, 1) })

interface Opened {
  readonly scope: Scope.Closeable
  readonly services: Context.Context<Member.Services>
}

/** Opens and closes members of one cluster. */
const makeCluster = Effect.gen(function* () {
  const cluster = new MemoryCluster(founders)
  const open = new Map<string, Opened>()
  const opening = (name: string, rebuildState = false) =>
    Effect.gen(function* () {
      const member = Member.layerMemory({
        cluster,
        nodeName: name as NodeName,
        rebuildState,
        beginSealed: false
      }).pipe(Layer.provide([CounterMachine.layer, kek]))
      const scope = yield* Scope.make()
      open.set(name, { scope, services: yield* Layer.buildWithScope(member, scope) })
    })
  const close = (name: string) =>
    Effect.suspend(() => {
      const { scope } = open.get(name)!
      open.delete(name)
      return Scope.close(scope, Exit.void)
    })
  yield* Effect.addFinalizer(() => Effect.forEach([...open.keys()], close))
  const at = <A, E, R extends Member.Services>(name: string, effect: Effect.Effect<A, E, R>) =>
    Effect.suspend(() => Effect.provideContext(effect, open.get(name)!.services))
  const leaderSeenBy = (name: string): Leader =>
    Context.get(open.get(name)!.services, Leadership).current()
  const leader = () => [...open.keys()].find((name) => leaderSeenBy(name).isHere)
  yield* inTime(Effect.forEach(founders, (name) => opening(name), { concurrency: "unbounded" }))
  yield* until(() => leader() !== undefined)
  return { at, close, cluster, leader, leaderSeenBy, opening }
})

describe("a program that embeds a cluster of three members in memory", () => {
  it.effect("can write at any member, and then reads the new value at every member", () =>
    Effect.gen(function* () {
      const { at } = yield* makeCluster
      let expected = 0
      for (const [count, name] of founders.entries()) {
        expected += count + 1
        assert.strictEqual(yield* inTime(at(name, CounterMachine.add(count + 1))), expected)
        for (const reader of founders) {
          assert.strictEqual(yield* inTime(at(reader, CounterMachine.sum)), expected)
        }
      }
    })
  )

  it.effect(
    "reads its data again after a member restarts and rebuilds its state, because the state was lost or `rebuildState` is set",
    () =>
      Effect.gen(function* () {
        const { at, close, cluster, opening } = yield* makeCluster
        const { disk } = cluster.placeOf("n1" as NodeName)
        yield* inTime(at("n1", CounterMachine.add(5)))
        for (const rebuildState of [false, true]) {
          yield* close("n1")
          if (!rebuildState) disk.loseState()
          yield* inTime(opening("n1", rebuildState))
          assert.strictEqual(yield* inTime(at("n1", CounterMachine.sum)), 5)
        }
        assert.strictEqual(disk.generation, 2)
      })
  )

  it.effect(
    "has a request applied only once if it repeats the request in the same session after a leader change",
    () =>
      Effect.gen(function* () {
        const { at, close, leader } = yield* makeCluster
        const sessionId = SessionId.make("5e".repeat(16))
        const follower = founders.find((name) => name !== leader())!
        const once = Effect.flatMap(Replica, (replica) =>
          replica.proposeOnce(Buffer.from("5"), { sessionId, sequence: 1 })
        )
        yield* inTime(
          at(
            follower,
            Effect.flatMap(Replica, (one) => one.openSession(sessionId))
          )
        )
        yield* inTime(at(follower, once))
        yield* close(leader()!)
        yield* inTime(at(follower, once))
        assert.strictEqual(yield* inTime(at(follower, CounterMachine.sum)), 5)
        yield* inTime(
          at(
            follower,
            Effect.flatMap(Replica, (one) => one.closeSession(sessionId))
          )
        )
        const refused = yield* inTime(Effect.flip(at(follower, once)))
        assert.strictEqual(refused._tag, "SessionUnknown")
      })
  )

  it.effect("sees leader changes, and keeps working while the old leader is cut off", () =>
    Effect.gen(function* () {
      const { at, cluster, leader, leaderSeenBy } = yield* makeCluster
      const first = leader()!
      const follower = founders.find((name) => name !== first)!
      const leaders: Array<Leader> = []
      const watched = Effect.flatMap(Leadership, ({ changes }) =>
        Stream.runForEach(changes, (change) => Effect.sync(() => void leaders.push(change)))
      )
      const watching = yield* start(at(follower, watched))
      cluster.isolate(first)
      assert.strictEqual(yield* inTime(at(follower, CounterMachine.add(7))), 7)
      yield* until(() => !leaderSeenBy(first).isHere)
      assert.isDefined(leaderSeenBy(follower).nodeName)
      cluster.heal()
      yield* until(() => leaderSeenBy(first).nodeName !== undefined)
      assert.strictEqual(yield* inTime(at(first, CounterMachine.sum)), 7)
      yield* Fiber.interrupt(watching)
      assert.strictEqual(leaders[0]?.nodeName, first)
      assert.notStrictEqual(leaders.at(-1)?.nodeName, first)
      assert.isAbove(leaders.at(-1)!.term, leaders[0]!.term)
    })
  )

  it.effect("transfers the leadership, adds a fourth member, and removes a member", () =>
    Effect.gen(function* () {
      const { at, cluster, leader, leaderSeenBy, opening } = yield* makeCluster
      const first = leader()!
      const [second, third] = founders.filter((name) => name !== first) as [NodeName, NodeName]
      const withAdmin = <A, E>(ask: (admin: ClusterAdmin["Service"]) => Effect.Effect<A, E>) =>
        inTime(at(third, Effect.flatMap(ClusterAdmin, ask)))
      yield* withAdmin((admin) => admin.transferLeadership(second))
      yield* until(() => leader() === second)
      const fourth = "n4" as NodeName
      const joining = yield* start(opening(fourth))
      yield* until(() => cluster.disk(fourth).isOpen)
      yield* inTime(Effect.sleep(100))
      const address = cluster.addressOf(fourth)
      const added = yield* withAdmin((admin) =>
        admin.add({ nodeName: fourth, address, learner: false })
      )
      assert.strictEqual(added.role, "voter")
      yield* inTime(Fiber.join(joining))
      assert.strictEqual(yield* inTime(at(fourth, CounterMachine.add(3))), 3)
      yield* withAdmin((admin) => admin.remove(first as NodeName))
      assert.strictEqual(yield* inTime(at(fourth, CounterMachine.sum)), 3)
      assert.strictEqual(leaderSeenBy(fourth).nodeName, second)
    })
  )

  it.effect(
    "can turn on log encryption without a restart, after which no member stores new entries in plaintext",
    () =>
      Effect.gen(function* () {
        const { at, cluster, leader } = yield* makeCluster
        const follower = founders.find((name) => name !== leader())!
        const [open, secret] = [1_234_567, 4_242_424]
        yield* inTime(at(follower, CounterMachine.add(open)))
        yield* inTime(
          at(
            follower,
            Effect.flatMap(EncryptionAdmin, (admin) => admin.enableStorageEnvelope)
          )
        )
        const { cutoverIndex } = yield* inTime(
          at(
            follower,
            Effect.flatMap(Cutover, (cutover) => cutover.enableRaftEnvelope)
          )
        )
        assert.isAbove(cutoverIndex, 0)
        assert.strictEqual(yield* inTime(at(follower, CounterMachine.add(secret))), open + secret)
        for (const name of founders) {
          const isInClear = (count: number) =>
            [...cluster.disk(name).entries.values()].some((entry) => entry.includes(`${count}`))
          assert.deepStrictEqual([open, secret].map(isInClear), [true, false])
        }
      })
  )
})

it.effect("a founder that starts before the other founders logs which members it waits for", () =>
  Effect.gen(function* () {
    const lines = new LogLines()
    const member = Member.layerKvMemory({
      cluster: new MemoryCluster(founders),
      nodeName: "n1" as NodeName
    })
    yield* Effect.forkChild(
      Layer.launch(Layer.provide(member, [kek, Logger.layer([lines.logger])]))
    )
    yield* until(() => lines.of("AdmissionWaiting").length > 0)
    assert.include(String(lines.of("AdmissionWaiting")[0]?.detail), "waiting for n2, n3")
  })
)

it.effect("a single node refuses a member's disk, and the member still opens it", () =>
  Effect.gen(function* () {
    const { close, cluster, leader, opening } = yield* makeCluster
    const nodeName = leader() as NodeName
    yield* inTime(close(nodeName))
    const alone = Sealog.layerMemory({ disk: cluster.disk(nodeName), nodeName })
    const open = Layer.build(Layer.provide(alone, [CounterMachine.layer, kek]))
    const failure = yield* inTime(Effect.flip(open))
    assert.strictEqual(failure._tag, "DataDirectoryFailure")
    assert.match(failure.message, /other members.*`Member`/)
    yield* inTime(opening(nodeName))
  }).pipe(Effect.provide(Logger.layer([])))
)
