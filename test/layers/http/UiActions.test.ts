/** An action of the web page reaches only the cluster that the page shows. */
import { expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as RpcClientSocket from "../../../src/layers/client/RpcClientSocket.ts"
import * as ClusterWatch from "../../../src/layers/http/ClusterWatch.ts"
import * as UiServer from "../../../src/layers/http/UiServer.ts"
import { type Answers, answering } from "../../support/Answering.ts"
import { servedNode } from "../../support/ServedNode.ts"

type Client = RpcClientSocket.Client

/** The page of a plaintext node. `override` changes what its polls and its actions get. */
const served = Effect.fnUntraced(function* (override: (real: Client) => Answers = () => ({})) {
  const { endpoint } = yield* servedNode
  const real = yield* RpcClientSocket.connect(endpoint)
  const changes = override(real)
  const watch = yield* ClusterWatch.make({
    client: answering(changes, real),
    connect: (open) =>
      Effect.map(RpcClientSocket.connect(endpoint, { open }), (own) => answering(changes, own))
  })
  const urls: Array<string> = []
  const tell = (url: string) => Effect.sync(() => urls.push(url))
  yield* UiServer.serve({ listen: { host: "127.0.0.1", port: 0 }, watch, tell })
  const { origin, pathname } = new URL(urls[0]!)
  const post = (path: string, body: object, authorization = "") =>
    Effect.promise(async () => {
      const headers = { authorization, origin, "content-type": "application/json" }
      const request = { method: "POST", headers, body: JSON.stringify(body) }
      return (await (await fetch(`${origin}${path}`, request)).json()) as Record<string, string>
    })
  const { secret } = yield* post("/open", { token: pathname.split("/").at(-1) })
  const shown = (yield* watch.read(0)).clusterId
  const seal = (clusterId = shown) =>
    post("/do", { _tag: "SealValues", clusterId }, `Bearer ${secret}`)
  return { seal, phase: Effect.map(real.call("AdminStatus"), ({ phase }) => phase) }
})

const other = "f".repeat(32)

it.live("the web page refuses an action that was confirmed for another cluster", () =>
  Effect.gen(function* () {
    const { phase, seal } = yield* served()
    expect([(yield* seal(other)).error, yield* phase]).toEqual(["ClusterNotShown", 0])
    expect([(yield* seal()).error, yield* phase]).toEqual([undefined, 1])
  })
)

it.live("the web page refuses an action while its last poll has failed", () =>
  Effect.gen(function* () {
    const statusSurvey = Effect.fail({ _tag: "ConnectionLost", message: "it was closed" })
    const { phase, seal } = yield* served(() => ({ StatusSurvey: statusSurvey }))
    expect([(yield* seal()).error, yield* phase]).toEqual(["ClusterNotShown", 0])
  })
)

it.live("the web page sends no action to another cluster that no poll has noticed yet", () =>
  Effect.gen(function* () {
    const { phase, seal } = yield* served(({ call }) => ({
      AdminStatus: Effect.map(call("AdminStatus"), (status) => ({ ...status, clusterId: other }))
    }))
    expect((yield* seal()).message).toContain("belongs to another cluster")
    expect(yield* phase).toBe(0)
  })
)

it.live("the web page stops an action if another cluster answers", () =>
  Effect.gen(function* () {
    const sent = yield* Deferred.make<void>()
    const { seal } = yield* served(({ call }) => ({
      EnableStorageEnvelope: Effect.andThen(Deferred.succeed(sent, undefined), Effect.never),
      AdminStatus: Effect.map(call("AdminStatus"), (status) =>
        Deferred.isDoneUnsafe(sent) ? { ...status, clusterId: other } : status
      )
    }))
    expect((yield* seal()).error).toBe("ClusterReplaced")
  })
)
