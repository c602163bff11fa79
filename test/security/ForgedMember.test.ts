/**
 * SPEC §9: the connection determines whether a caller is a member. A client that sets the members' forwarding
 * header cannot get an entry into the log that a node cannot apply.
 */

import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as RpcClient from "effect/rpc/RpcClient"
import { answered } from "../../scripts/processes/Asking.ts"
import { atLevel } from "../../scripts/processes/NodeProcess.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import { Incarnation, NodeName, Pin } from "../../src/domain/Ids.ts"
import * as AccessFile from "../../src/domain/membership/access/AccessFile.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as ForwardedHeader from "../../src/domain/server/api/ForwardedHeader.ts"
import { ClusterAdmin, KekProviderNone, Member } from "../../src/index.ts"
import * as SocketDial from "../../src/layers/base/socket/Dial.ts"
import * as ClientTls from "../../src/layers/base/wire/ClientTls.ts"
import * as RpcConnection from "../../src/layers/base/wire/Connection.ts"
import * as CounterMachine from "../support/CounterMachine.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { fresh, sealog, temporaryDirectory } from "../support/ProcessSealog.ts"

/** Proposes bytes that no state machine understands, with the header of a forwarded request. */
const forge = (connection: RpcConnection.RpcConnection) =>
  Effect.gen(function* () {
    const addressee = yield* connection.ask((rpc) => rpc.AdminStatus())
    const headers = { [ForwardedHeader.name]: ForwardedHeader.valueFor(addressee) }
    return yield* Effect.flip(
      connection.ask((rpc) =>
        RpcClient.withHeaders(rpc.ReplicaPropose({ request: Uint8Array.of(0xff, 1, 2) }), headers)
      )
    )
  })

/** Claims that a node has proven its key, which only a member may do. */
const vouchForNode = (connection: RpcConnection.RpcConnection) =>
  Effect.gen(function* () {
    const addressee = yield* connection.ask((rpc) => rpc.AdminStatus())
    const headers = { [ForwardedHeader.name]: ForwardedHeader.valueFor(addressee) }
    const introduced = {
      ...{ incarnation: Incarnation.make("ab".repeat(16)), pin: Pin.make("cd".repeat(32)) },
      ...{ hasKek: true, softwareVersion: "2.0.0" }
    }
    const newcomer = { nodeName: NodeName.make("n9"), address: "127.0.0.1:9", learner: true }
    return yield* Effect.flip(
      connection.ask((rpc) =>
        RpcClient.withHeaders(rpc.MemberAdd({ ...newcomer, introduced }), headers)
      )
    )
  })

describe("a client that forges a member's forwarded request", () => {
  it.live.each([
    ["whose members have no pins", Level.first, /cannot apply this request; nothing was proposed/],
    ["that is new", Level.newest, /does not lead/]
  ] as const)("is refused, and halts no node, in a cluster on loopback %s", ([, level, refusal]) =>
    Effect.scoped(
      Effect.gen(function* () {
        const all = yield* ProcessCluster.places(3)
        const nodes = yield* ProcessCluster.bootstrap(all, atLevel(level))
        yield* ProcessCluster.put(all, "k", "v")
        const refusals: Array<string> = []
        for (const { listen } of all) {
          const at = Endpoint.parse(listen)!
          const connection = yield* RpcConnection.open(listen, SocketDial.withoutTls(at))
          refusals.push((yield* forge(connection)).message)
        }
        assert.match(refusals.join("\n"), refusal)
        yield* ProcessCluster.put(all, "after", "it")
        for (const place of all) assert.strictEqual(yield* ProcessCluster.get(place, "after"), "it")
        for (const node of nodes) assert.isUndefined(node.ended())
      })
    )
  )

  it.live("is refused also with the access file of an administrator", () =>
    Effect.scoped(
      Effect.gen(function* () {
        const all = yield* ProcessCluster.places(3)
        const { kekFile } = yield* fresh
        const { nodes } = yield* ProcessCluster.founded(all, () => ["--kek-file", kekFile])
        const socket = ["--endpoint", join(all[0]!.directory, "SOCKET")]
        const out = join(yield* temporaryDirectory, "ops")
        const added = yield* sealog(
          "access",
          "add",
          "ops",
          "--role",
          "admin",
          "--out",
          out,
          ...socket
        )
        assert.strictEqual(added.code, 0, added.stderr)
        const file = AccessFile.parse(readFileSync(out))!
        for (const endpoint of file.endpoints) {
          const dialled = ClientTls.dialled(file, endpoint)
          // A node presents the cluster's key once it has applied the data keys.
          const connection = yield* answered(RpcConnection.open(Endpoint.format(endpoint), dialled))
          assert.strictEqual((yield* forge(connection))._tag, "NotLeader")
          const errorTag = (yield* vouchForNode(connection))._tag
          assert.include(["NodeNotIntroduced", "NotLeader"], errorTag)
        }
        const put = yield* sealog("kv", "put", "after", "it", "--access", out)
        assert.strictEqual(put.code, 0, put.stderr)
        for (const node of nodes) assert.isUndefined(node?.ended())
      })
    )
  )
})

/** Three programs, each with an embedded member of one cluster without pins. */
const programs = Effect.gen(function* () {
  const all = yield* ProcessCluster.places(3)
  const bootstrap = Object.fromEntries(all.map(({ nodeName, peer }) => [nodeName, peer]))
  const contexts = yield* Effect.forEach(
    all,
    ({ directory, listen, nodeName }) =>
      Layer.build(
        Layer.fresh(
          Member.layer({ directory, listen, bootstrap, nodeName: NodeName.make(nodeName) })
        ).pipe(Layer.provide([CounterMachine.layer, KekProviderNone.layer]))
      ),
    { concurrency: "unbounded" }
  )
  return contexts
})

describe("members without pins", () => {
  it.live(
    "forward their embedding programs' requests to the leader, both before and after an upgrade gives them pins",
    () =>
      Effect.gen(function* () {
        const all = yield* programs
        let expected = 0
        const addAtEach = Effect.gen(function* () {
          for (const services of all) {
            expected += 1
            const sum = yield* Effect.provideContext(CounterMachine.add(1), services)
            assert.strictEqual(sum, expected)
          }
        })
        yield* addAtEach
        const upgrade = Effect.flatMap(ClusterAdmin, ({ raiseLevel }) => raiseLevel)
        yield* Effect.provideContext(upgrade, all[0]!)
        yield* addAtEach
      }).pipe(Effect.scoped, Effect.provideService(References.MinimumLogLevel, "Error"))
  )
})
