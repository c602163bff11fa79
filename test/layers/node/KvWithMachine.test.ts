/** A program's state machine runs beside the key-value store, and the two never confuse their requests. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as References from "effect/References"
import * as Schema from "effect/Schema"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../src/domain/Ids.ts"
import { SessionId } from "../../../src/domain/replication/log/Request.ts"
import * as Command from "../../../src/domain/store/kv/Command.ts"
import {
  ClusterAdmin,
  KvStore,
  Leadership,
  Locks,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  Replica,
  SchemaMachine,
  Sealog,
  SealogLocks,
  StateMachine,
  Watch
} from "../../../src/index.ts"
import { MemoryDatabase } from "../../../src/layers/replication/postgres/MemoryDatabase.ts"
import { SharedLogMemory, SharedNode } from "../../../src/shared.ts"
import { add, layer as counter, sum } from "../../support/CounterMachine.ts"
import { inTime, until } from "../../support/FrontedCluster.ts"
import { LogLines } from "../../support/LogLines.ts"
import { kek } from "../../support/MemoryNode.ts"
import { get, put, text } from "../../support/NodeCalls.ts"

type Services = Sealog.Services | Sealog.Store

const machinePrefixes = ["count"]
const nodeName = NodeName.make("n1")
const silence = Logger.layer([])
const propose = (request: Uint8Array) => Effect.flatMap(Replica, (one) => one.propose(request))
/** These bytes are a valid request of the key-value store. */
const deletion = Command.encode({ _tag: "Delete", key: text("color") })

const alone = (machine = counter, options: object = {}) =>
  Sealog.layerKvWithMachineMemory({
    ...{ nodeName, machinePrefixes, disk: new MemoryDisk() },
    ...options
  }).pipe(Layer.provide([machine, kek(), silence]))

/** Accepts any bytes, and returns them. */
const echo = Layer.succeed(StateMachine, { apply: (request) => request, read: (query) => query })

describe("a node with the key-value store and a custom state machine", () => {
  it.effect(
    "passes a Replica request to the custom state machine, even if its bytes are a valid key-value command",
    () =>
      Effect.gen(function* () {
        yield* put("color", "red")
        expect(Buffer.from(yield* propose(deletion))).toEqual(deletion)
        expect(Buffer.from(yield* (yield* Replica).read(deletion))).toEqual(deletion)
        expect(yield* propose(new Uint8Array())).toHaveLength(0)
        expect(yield* get("color")).toBe("red")
      }).pipe(Effect.provide(alone(echo)))
  )

  it.effect(
    "refuses every key-value write to a key under a prefix of the custom state machine",
    () =>
      Effect.gen(function* () {
        const store = yield* KvStore
        yield* add(1)
        const [key, value] = [text("count"), text("not a number")]
        const refused = { _tag: "AccessDenied", reason: "noStore", missing: "count" }
        const writes: ReadonlyArray<Effect.Effect<unknown, unknown>> = [
          store.put(key, value),
          store.put(text("count/2"), value),
          store.delete(key),
          store.txnExpiring!({
            compares: [],
            onSuccess: [{ _tag: "ExpiringPut", key, value, expiry: { ttlMillis: 1_000 } }],
            onFailure: []
          }),
          store.txn({ compares: [], onSuccess: [{ _tag: "Put", key, value }], onFailure: [] }),
          store.txn({ compares: [], onSuccess: [], onFailure: [{ _tag: "Delete", key }] })
        ]
        for (const write of writes) expect(yield* Effect.flip(write)).toMatchObject(refused)
        const frame = [key, text("coun")].map((key) => {
          const command = { _tag: "Put", key, value } as const
          return { command, content: Command.encode(command), session: undefined }
        })
        expect(yield* store.together!.writeAll(frame)).toMatchObject([
          refused,
          expect.any(Uint8Array)
        ])

        const { succeeded } = yield* store.txn({
          compares: [{ _tag: "Exists", key, exists: true }],
          onSuccess: [
            { _tag: "Get", key },
            { _tag: "Put", key: text("color"), value }
          ],
          onFailure: []
        })
        expect(succeeded).toBe(true)
        expect(yield* sum).toBe(1)
      }).pipe(Effect.provide(alone()))
  )

  it.effect(
    "fails a state machine request that reuses the sequence of a key-value write, instead of returning that write's result",
    () =>
      Effect.gen(function* () {
        const [replica, store] = [yield* Replica, yield* KvStore]
        const sessionId = SessionId.make("5e".repeat(16))
        yield* replica.openSession(sessionId)
        const once = (sequence: number) => replica.proposeOnce(text("5"), { sessionId, sequence })
        expect([yield* once(1), yield* once(1)].map(String)).toEqual(["5", "5"])
        yield* store.put(text("color"), text("red"), { session: { sessionId, sequence: 2 } })
        expect(String(yield* Effect.exit(once(2)))).toContain("for a key-value write")
        expect(yield* sum).toBe(5)
      }).pipe(Effect.provide(alone()))
  )

  it.effect("does not propose a request that the custom state machine's `canApply` rejects", () => {
    const picky = Layer.succeed(StateMachine, {
      canApply: (request) => String(Buffer.from(request)) === "yes",
      apply: (request) => request,
      read: (query) => query
    })
    return Effect.gen(function* () {
      expect(String(yield* Effect.exit(propose(text("no"))))).toContain("nothing was proposed")
      expect(String(yield* propose(text("yes")))).toBe("yes")
    }).pipe(Effect.provide(alone(picky)))
  })

  it.effect("does not share its state machine with another node in the same program", () =>
    Effect.gen(function* () {
      const answers: Array<string> = []
      const twice = Effect.map(Effect.andThen(add(1), add(1)), (sum) => answers.push(`${sum}`))
      const using = (machine: typeof echo) =>
        Layer.provide(Layer.effectDiscard(twice), alone(machine))
      yield* Layer.build(Layer.merge(using(echo), using(counter)))
      expect(answers.toSorted()).toEqual(["1", "2"])
    })
  )

  it.effect("does not start if `machinePrefixes` is missing or invalid", () =>
    Effect.gen(function* () {
      for (const machinePrefixes of [undefined, "count", [""], [1], ["\ud800"]]) {
        const failure = yield* Effect.flip(Layer.build(alone(counter, { machinePrefixes })))
        expect(failure).toMatchObject({ _tag: "SettingRefused", setting: "machinePrefixes" })
      }
    })
  )

  it.effect("keeps the data of both across a restart if its log is in a database", () =>
    Effect.gen(function* () {
      const log = SharedLogMemory.layer({ database: new MemoryDatabase(), log: "orders" })
      const open = () =>
        Layer.provide(SharedNode.layerKvWithMachine({ machinePrefixes }), [
          log,
          counter,
          kek(),
          silence
        ])
      yield* inTime(Effect.provide(Effect.andThen(add(3), put("color", "red")), open()))
      expect(yield* inTime(Effect.provide(Effect.all([sum, get("color")]), open()))).toEqual([
        3,
        "red"
      ])
    })
  )
})

const founders = ["n1", "n2", "n3"]
const settings = { compactionEntries: 10, compactionTailEntries: 0 }

/** Decodes its requests, as every `SchemaMachine` does. */
const numbers = SchemaMachine.make({
  name: "numbers",
  ...{ request: Schema.Int, result: Schema.Int, query: Schema.Int, answer: Schema.Int }
}).layer({ apply: (request) => request, read: (query) => query })

const kinds = {
  both: (options: Member.MemoryOptions) =>
    Layer.provide(Member.layerKvWithMachineMemory({ ...options, machinePrefixes }), counter),
  store: Member.layerKvMemory,
  machine: (options: Member.MemoryOptions) => Layer.provide(Member.layerMemory(options), numbers)
}
type Kind = keyof typeof kinds

/** Founds a cluster of three members in which n1 leads. `third` is the kind of n3. */
const makeCluster = Effect.fnUntraced(function* (third: Kind, options: object = {}) {
  const cluster = new MemoryCluster(founders)
  const lines = new LogLines()
  const members = new Map<string, { scope: Scope.Closeable; services: Context.Context<Services> }>()
  const open = Effect.fnUntraced(function* (name: string, kind: Kind) {
    const member = kinds[kind]({ ...options, cluster, nodeName: NodeName.make(name) })
    const logging = [
      Logger.layer([lines.logger]),
      Layer.succeed(References.MinimumLogLevel, "Debug")
    ] as const
    const scope = yield* Scope.make()
    const services = yield* Layer.buildWithScope(Layer.provide(member, [kek(), ...logging]), scope)
    members.set(name, { scope, services: services as Context.Context<Services> })
  })
  const close = (name: string) =>
    Effect.suspend(() => Scope.close(members.get(name)!.scope, Exit.void))
  yield* Effect.addFinalizer(() => Effect.forEach([...members.keys()], close))
  const at = <A, E>(name: string, effect: Effect.Effect<A, E, Services>) =>
    inTime(Effect.suspend(() => Effect.provideContext(effect, members.get(name)!.services)))
  const leaderSeenBy = (name: string) =>
    Context.get(members.get(name)!.services, Leadership).current().nodeName
  const lead = Effect.fnUntraced(function* (leader: string) {
    if (leaderSeenBy("n1") !== leader) {
      yield* at(
        "n1",
        Effect.flatMap(ClusterAdmin, (admin) => admin.transferLeadership(NodeName.make(leader)))
      )
    }
    yield* until(() => founders.every((name) => leaderSeenBy(name) === leader))
  })
  const found = (name: string) => open(name, name === "n3" ? third : "both")
  yield* inTime(Effect.forEach(founders, found, { concurrency: "unbounded" }))
  yield* until(() => founders.every((name) => leaderSeenBy(name) !== undefined))
  yield* lead("n1")
  const restart = (name: string) => inTime(Effect.andThen(close(name), open(name, "both")))
  return { at, close, lead, lines, restart }
})

const halt = Effect.flatMap(Replica, ({ stopped }) => Effect.flip(stopped))

describe("a cluster with the key-value store and a custom state machine", () => {
  it.effect("serves state machine requests, watches and locks at a follower", () =>
    Effect.gen(function* () {
      const { at } = yield* makeCluster("both")
      const program = Effect.gen(function* () {
        const watch = yield* Watch
        yield* watch.keep({})
        const { revision } = yield* put("color", "red")
        yield* (yield* Locks).withLock("adding", () => Effect.andThen(add(2), add(3)))
        const span = { _tag: "Prefix", prefix: text("count") } as const
        return yield* watch.changes({ span, from: (revision + 1) as Revision }).pipe(
          Stream.flatMap(({ changes }) => Stream.fromIterable(changes)),
          Stream.map((change) => (change._tag === "Put" ? String(Buffer.from(change.value)) : "")),
          Stream.take(2),
          Stream.runCollect
        )
      })
      expect(yield* at("n2", Effect.provide(program, SealogLocks.layer()))).toEqual(["2", "5"])
      expect(yield* at("n3", Effect.all([sum, get("count")]))).toEqual([5, "5"])
      expect(yield* at("n3", Effect.flip(put("count", "0")))).toMatchObject({
        _tag: "AccessDenied"
      })
    })
  )

  it.effect(
    "restores the data of both when a follower installs a snapshot, and when members restart",
    () =>
      Effect.gen(function* () {
        const { at, close, lines, restart } = yield* makeCluster("both", {
          settings,
          beginSealed: true
        })
        yield* inTime(close("n3"))
        const rounds = Array.from({ length: 20 }, (_, round) => round)
        yield* at(
          "n2",
          Effect.forEach(rounds, (round) => Effect.andThen(add(1), put("round", `${round}`)))
        )
        yield* inTime(Effect.sleep("5 seconds"))
        yield* restart("n3")
        yield* until(() => lines.of("SnapshotInstalled").some(({ node }) => node === "n3"))
        expect(yield* at("n3", add(1))).toBe(21)
        for (const name of founders) yield* restart(name)
        for (const name of founders) {
          expect(yield* at(name, Effect.all([sum, get("round")]))).toEqual([21, "19"])
        }
      })
  )

  it.effect(
    "halts a member that lacks the custom state machine at the first request for it, and the member catches up once restarted with it",
    () =>
      Effect.gen(function* () {
        const { at, restart } = yield* makeCluster("store")
        yield* at("n3", put("color", "red"))
        expect(yield* at("n2", add(2))).toBe(2)
        expect(yield* at("n3", halt)).toMatchObject({ _tag: "ApplyFailed", reason: "malformed" })
        yield* restart("n3")
        expect(yield* at("n3", Effect.all([sum, get("color")]))).toEqual([2, "red"])
      })
  )

  it.effect(
    "halts a member that runs only a SchemaMachine, without the key-value store, when that member applies a request",
    () =>
      Effect.gen(function* () {
        for (const request of [add(2), put("color", "red")]) {
          const { at } = yield* makeCluster("machine")
          yield* at<unknown, unknown>("n1", request)
          expect(yield* at("n3", halt)).toMatchObject({ _tag: "ApplyFailed", reason: "malformed" })
        }
      })
  )

  it.effect(
    "refuses a forwarded request if only one of the leader and the follower runs the custom state machine",
    () =>
      Effect.gen(function* () {
        const { at, lead } = yield* makeCluster("store")
        yield* at("n1", put("color", "red"))
        expect(String(yield* at("n3", Effect.exit(propose(deletion))))).toContain(
          "nothing was proposed"
        )
        yield* lead("n3")
        expect(String(yield* at("n1", Effect.exit(propose(deletion))))).toContain(
          "nothing was proposed"
        )
        for (const name of founders) expect(yield* at(name, get("color"))).toBe("red")
      })
  )
})
