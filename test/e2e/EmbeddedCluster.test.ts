/**
 * A member embedded in a program shares a cluster with `sealog serve` nodes. Processes and sockets are
 * real.
 */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import type * as Scope from "effect/Scope"
import { SealogClient } from "../../src/client.ts"
import {
  ClusterAdmin,
  KekProviderNone,
  KvStore,
  Leadership,
  Member,
  NodeName
} from "../../src/index.ts"
import * as CounterMachine from "../support/CounterMachine.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, json, sealog } from "../support/ProcessSealog.ts"

const { get, places, put, serveAt } = ProcessCluster

const live = (name: string, body: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(name, () =>
    Effect.scoped(body()).pipe(Effect.provideService(References.MinimumLogLevel, "Error"))
  )

const storePut = (key: string, value: string) =>
  Effect.flatMap(KvStore, (store) => store.put(Buffer.from(key), Buffer.from(value)))
const storeGet = (key: string) =>
  Effect.flatMap(KvStore, (store) => store.get(Buffer.from(key))).pipe(
    Effect.map((entry) => entry && Buffer.from(entry.value).toString())
  )

describe("a member that is embedded in a program", () => {
  live("founds a cluster together with `sealog serve` nodes, and shares their data", () =>
    Effect.gen(function* () {
      const all = yield* places(4)
      const [one, two, three, four] = all as [
        ProcessCluster.Place,
        ProcessCluster.Place,
        ProcessCluster.Place,
        ProcessCluster.Place
      ]
      const founders = [one, two, three]
      const options = {
        directory: three.directory,
        nodeName: NodeName.make(three.nodeName),
        listen: three.listen,
        bootstrap: Object.fromEntries(founders.map(({ nodeName, peer }) => [nodeName, peer])),
        bootstrapSecret: `${one.directory}-secret`
      }
      const program = Effect.gen(function* () {
        yield* storePut("from", "a program")
        assert.strictEqual(yield* get(one, "from"), "a program")
        yield* put([three], "to", "a program")
        assert.strictEqual(yield* storeGet("to"), "a program")

        // A second embedded member joins, invited by a `sealog serve` node.
        const join = yield* ProcessCluster.invited(two)
        const guest = Member.layerKv({
          ...{ directory: four.directory, nodeName: NodeName.make(four.nodeName) },
          ...{ join, peerListen: four.peer }
        })
        yield* Effect.provide(
          Effect.gen(function* () {
            assert.strictEqual(yield* storeGet("from"), "a program")
            yield* storePut("from", "a guest")
            assert.isDefined((yield* Leadership).current().nodeName)
          }),
          Layer.provide(guest, KekProviderNone.layer)
        )
        assert.strictEqual(yield* get(two, "from"), "a guest")
        const admin = yield* ClusterAdmin
        yield* admin.remove(NodeName.make(four.nodeName))
        // By now, the member has applied everything that was committed earlier.
        assert.strictEqual(yield* storeGet("to"), "a program")
        expect(admin.members().map(({ nodeName }) => nodeName)).toEqual(["n1", "n2", "n3"])
      })
      const generated = yield* sealog("secret", "generate", "--out", options.bootstrapSecret)
      assert.strictEqual(generated.code, 0, generated.stderr)
      const flags = [
        ...ProcessCluster.bootstrapFlags(founders),
        ...["--bootstrap-secret", options.bootstrapSecret]
      ]
      const member = Layer.provide(Member.layerKv(options), KekProviderNone.layer)
      const running = [serveAt(one, flags), serveAt(two, flags), Effect.provide(program, member)]
      yield* Effect.all(running, { concurrency: "unbounded" })
      // The program has ended, which also stopped its member.
      yield* put([one, two], "after", "it")
    })
  )

  live("with its own state machine refuses key-value requests from clients", () =>
    Effect.gen(function* () {
      const [one] = (yield* places(1)) as [ProcessCluster.Place]
      const member = Member.layer({
        directory: one.directory,
        nodeName: NodeName.make("n1"),
        listen: one.listen
      }).pipe(Layer.provide([CounterMachine.layer, KekProviderNone.layer]))
      const program = Effect.gen(function* () {
        assert.strictEqual(yield* CounterMachine.add(2), 2)
        const at = ["--endpoint", one.listen]
        assertRefused(
          yield* sealog("kv", "put", "a", "b", ...at),
          /runs the state machine of a program/
        )
        assertRefused(yield* sealog("kv", "get", "a", ...at), /runs the state machine of a program/)
        expect(json(yield* sealog("status", "--json", ...at))).toMatchObject({ role: "Leader" })
        assert.strictEqual(yield* CounterMachine.add(3), 5)
      })
      yield* Effect.provide(program, member)
    })
  )

  live(
    "with both its own state machine and the key-value store serves clients, but refuses their writes to the state machine's keys",
    () =>
      Effect.gen(function* () {
        const founders = yield* places(2)
        const bootstrap = Object.fromEntries(founders.map(({ nodeName, peer }) => [nodeName, peer]))
        const open = ({ directory, listen, nodeName }: ProcessCluster.Place) =>
          Member.layerKvWithMachine({
            ...{ directory, listen, bootstrap, nodeName: NodeName.make(nodeName) },
            machinePrefixes: ["count"]
          }).pipe(Layer.provide([CounterMachine.layer, KekProviderNone.layer]), Layer.build)
        const members = yield* Effect.forEach(founders, open, { concurrency: "unbounded" })
        // One of the two members forwards its request to the other.
        for (const member of members) yield* Effect.provideContext(CounterMachine.add(2), member)
        for (const { listen, nodeName } of founders) {
          const client = yield* Layer.build(SealogClient.layer({ endpoints: [listen] }))
          const store = Context.get(client, KvStore)
          const write = (key: string) =>
            Effect.result(store.put(Buffer.from(key), Buffer.from("9")))
          // Concurrent writes travel in one frame.
          const keys = ["count", nodeName, "count/2"]
          const results = yield* Effect.forEach(keys, write, { concurrency: "unbounded" })
          const refused = { failure: { _tag: "AccessDenied", missing: "count" } }
          expect(results).toMatchObject([refused, { _tag: "Success" }, refused])
          const onSuccess = [
            { _tag: "Delete", key: Buffer.from("count") },
            { _tag: "Get", key: Buffer.from(nodeName) }
          ] as const
          const txn = store.txn({ compares: [], onSuccess, onFailure: [] })
          expect(yield* Effect.result(txn)).toMatchObject(refused)
          assert.strictEqual(yield* Effect.provideContext(storeGet("count"), client), "4")
        }
      })
  )

  live("fails to start with an invalid option, and the error names that option", () =>
    Effect.gen(function* () {
      const [one] = (yield* places(1)) as [ProcessCluster.Place]
      const named = { directory: one.directory, nodeName: NodeName.make("n1") }
      const refused = (options: Partial<Member.Options>) =>
        Effect.flip(Effect.scoped(Layer.build(Member.layerKv({ ...named, ...options })))).pipe(
          Effect.provide(KekProviderNone.layer)
        )
      expect((yield* refused({ listen: "here" })).message).toMatch(/listen must be HOST:PORT/)
      expect((yield* refused({ join: "them" })).message).toMatch(
        /join must be the whole invitation/
      )
      expect((yield* refused({ bootstrap: { n1: "x" } })).message).toMatch(
        /bootstrap must be an object/
      )
      expect(yield* refused({ listen: "0.0.0.0:0" })).toMatchObject({ _tag: "ListenRefused" })
    })
  )
})
