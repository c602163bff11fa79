/** Invalid client options are rejected before any node is contacted, and are never printed. */
import { inspect } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Config from "effect/Config"
import * as ConfigProvider from "effect/ConfigProvider"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Redacted from "effect/Redacted"
import * as Tracer from "effect/Tracer"
import { expectTypeOf } from "vitest"
import { connect } from "../../../src/client.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import type * as Sealog from "../../../src/layers/node/Sealog.ts"
import { ClusterOperations } from "../../../src/services/client/ClusterOperations.ts"
import { Cutover } from "../../../src/services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../../src/services/encryption/EncryptionAdmin.ts"
import { ClusterAdmin } from "../../../src/services/membership/ClusterAdmin.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { servedNode } from "../../support/ServedNode.ts"

const failureOf = (options: SealogClient.Options) =>
  Effect.flip(Effect.scoped(Layer.build(SealogClient.layer(options))))

describe("the options of a client", () => {
  it.live("are not rejected for an unknown option name, which is only logged", () =>
    Effect.gen(function* () {
      const lines: Array<string> = []
      const logger = Logger.layer([Logger.make(({ message }) => lines.push(String(message)))])
      const failure = yield* Effect.provide(failureOf({ timeout: 1 } as never), logger)
      expect(failure).toMatchObject({ reason: "noEndpoint" })
      expect(lines).toEqual([expect.stringContaining("unknown options: timeout")])
    })
  )

  it("ask for the text of an access file, if `connect` gets its path or its bytes", async () => {
    for (const access of ["shop.access", Buffer.from("{}") as never]) {
      await expect(connect({ access })).rejects.toMatchObject({
        reason: "access",
        message: expect.stringContaining("must be the text of a file")
      })
    }
  })

  it.live("are refused with a reason if invalid, before any connection", () =>
    Effect.gen(function* () {
      const wrong: ReadonlyArray<readonly [SealogClient.Options, string]> = [
        [{}, "noEndpoint"],
        [{ endpoints: "nowhere" as never }, "endpoint"],
        [{ endpoints: [7 as never] }, "endpoint"],
        [{ access: "{}" as never }, "access"],
        [{ deadline: -1 }, "deadline"],
        [{ deadline: Number.NaN }, "deadline"],
        [{ endpoints: [] }, "noEndpoint"],
        [{ endpoints: ["127.0.0.1:1", "nowhere"] }, "endpoint"],
        [{ access: Redacted.make("{}") }, "access"],
        [{ endpoints: ["127.0.0.1:1"], deadline: Number.POSITIVE_INFINITY }, "deadline"]
      ]
      for (const [options, reason] of wrong) {
        expect(yield* failureOf(options)).toMatchObject({ _tag: "ClientOptionsInvalid", reason })
      }
      expect(yield* failureOf({ endpoints: ["127.0.0.1:1"] })).toMatchObject({
        _tag: "EndpointUnreachable"
      })
    })
  )

  it("do not reveal the secret in `access` when they are inspected or converted to JSON", () => {
    const options: SealogClient.Options = { access: Redacted.make("secret-of-a-client") }
    expect(inspect(options) + JSON.stringify(options)).not.toContain("secret-of-a-client")
  })

  it.live("can be read from Effect's `Config` with `layerConfig`", () =>
    Effect.gen(function* () {
      const { address } = yield* servedNode
      const client = SealogClient.layerConfig({
        endpoints: Config.map(Config.String("NODES"), (text) => text.split(",")),
        deadline: Config.Duration("DEADLINE")
      })
      const provider = ConfigProvider.fromUnknown({ NODES: address, DEADLINE: "5 seconds" })
      const put = Effect.flatMap(KvStore, (store) => store.put(Buffer.from("k"), Buffer.from("v")))
      const { revision } = yield* Effect.provide(put, client).pipe(
        Effect.provideService(ConfigProvider.ConfigProvider, provider)
      )
      expect(revision).toBe(1)
    })
  )
})

describe("two clients of one program", () => {
  it.live("each talk to their own cluster, even if their layers are built together", () =>
    Effect.gen(function* () {
      const [one, other] = [yield* servedNode, yield* servedNode]
      const writing = ({ address }: { readonly address: string }) =>
        Layer.effectDiscard(
          Effect.flatMap(KvStore, (store) => store.put(Buffer.from("at"), Buffer.from(address)))
        ).pipe(Layer.provide(SealogClient.layer({ endpoints: [address] })))
      yield* Layer.build(Layer.merge(writing(one), writing(other)))
      for (const { address, node } of [one, other]) {
        const store = Context.get(node, KvStore)
        const entry = yield* store.get(Buffer.from("at"))
        expect(entry && Buffer.from(entry.value).toString()).toBe(address)
      }
    })
  )
})

it.live("each call of a client creates a tracing span of the kind `client`", () =>
  Effect.gen(function* () {
    const { address } = yield* servedNode
    const spans: Array<string> = []
    const tracer = Tracer.make({
      span: (options) => {
        spans.push(`${options.kind} ${options.name}`)
        return new Tracer.NativeSpan(options)
      }
    })
    const client = yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
    const calls = Effect.gen(function* () {
      yield* (yield* KvStore).put(Buffer.from("k"), Buffer.from("v"))
      yield* (yield* Leases).list
      yield* (yield* Watch).keep({})
      yield* (yield* ClusterAdmin).readMembers
      yield* (yield* EncryptionAdmin).readStatus
      yield* (yield* Cutover).readState
      yield* (yield* ClusterOperations).memberList()
    })
    yield* calls.pipe(Effect.provideContext(client), Effect.withTracer(tracer))
    expect(spans).toEqual([
      "client KvStore.put",
      "client Leases.list",
      "client Watch.keep",
      "client ClusterAdmin.readMembers",
      "client EncryptionAdmin.readStatus",
      "client Cutover.readState",
      "client ClusterOperations.memberList"
    ])
  })
)

it.live("a call on a closed client fails with an error that says the client was closed", () =>
  Effect.gen(function* () {
    const { address } = yield* servedNode
    const client = SealogClient.layer({ endpoints: [address], deadline: "2 seconds" })
    const { list } = yield* Effect.provide(Leases, client)
    expect((yield* Effect.flip(list)).message).toContain("this client was closed")
  })
)

// The compiler checks this. Released programs give a node the type `Layer<SealogClient.Services>`.
it("every service in a client's `Services` type is also provided by an embedded node", () => {
  expectTypeOf<SealogClient.Services>().toExtend<Sealog.Services | Sealog.Store>()
})
