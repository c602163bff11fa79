/** SPEC §15: nodes on several machines recognize each other by a secret, and detect a man in the middle. */
import { connect } from "node:net"
import * as tls from "node:tls"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import { keptPorts } from "../../../../scripts/processes/KeptPort.ts"
import { type GroupId, NodeName } from "../../../../src/domain/Ids.ts"
import * as BootstrapList from "../../../../src/domain/replication/peer/BootstrapList.ts"
import * as JoinSecret from "../../../../src/domain/replication/peer/JoinSecret.ts"
import * as TelemetryLive from "../../../../src/layers/base/telemetry/TelemetryLive.ts"
import * as KekProviderNone from "../../../../src/layers/encryption/keys/KekProviderNone.ts"
import * as KeystoreLive from "../../../../src/layers/encryption/keys/KeystoreLive.ts"
import * as CsprngNode from "../../../../src/layers/node/CsprngNode.ts"
import * as AdmissionBootstrap from "../../../../src/layers/node/joining/AdmissionBootstrap.ts"
import * as AdmissionJoin from "../../../../src/layers/node/joining/AdmissionJoin.ts"
import * as IntroductionDial from "../../../../src/layers/node/joining/IntroductionDial.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as IntroductionHandler from "../../../../src/layers/replication/peer/IntroductionHandler.ts"
import * as PeerListener from "../../../../src/layers/replication/peer/Listener.ts"
import * as PeerTls from "../../../../src/layers/replication/peer/Tls.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { Admission } from "../../../../src/services/node/Admission.ts"
import type { Csprng } from "../../../../src/services/node/Csprng.ts"
import type { NodeConfig } from "../../../../src/services/node/NodeConfig.ts"
import { NodeIdentity } from "../../../../src/services/storage/NodeIdentity.ts"
import { until } from "../../../contracts/Transport.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { incarnationOf } from "../../../support/PeerIdentities.ts"
import { rogue } from "../../../support/SocketMembers.ts"

const secretOf = (fill: number) => JoinSecret.make(Buffer.alloc(32, fill)).key

const settings = NodeConfigLive.layer({
  peerBackoffMillis: { min: 1, max: 20 },
  peerConnectTimeoutMillis: 300
})

const live = (name: string, body: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(name, () => Effect.scoped(body()))

/** Starts a node of the bootstrap list with this secret. */
const start = (
  id: number,
  list: BootstrapList.BootstrapList,
  key: JoinSecret.JoinKey | "none" = secretOf(1)
) =>
  startWith(
    id,
    AdmissionBootstrap.layer({
      ...{ list, own: NodeName.make(`n${id}`), hasKek: false },
      key: key === "none" ? undefined : key
    })
  )

const startWith = Effect.fnUntraced(function* (
  id: number,
  admission: Layer.Layer<Admission, unknown, Csprng | NodeConfig | Telemetry>
) {
  const notices: Array<string> = []
  const nodeName = NodeName.make(`n${id}`)
  const telemetry = Layer.effect(
    Telemetry,
    Effect.map(Telemetry, (quiet) => ({
      ...quiet,
      report: (event) => void ("detail" in event && notices.push(`${event.detail}`))
    }))
  ).pipe(Layer.provide(TelemetryLive.layer({ nodeName, groupId: 0 as GroupId })))
  const identity = Layer.succeed(NodeIdentity, identityOf(id))
  const parts = Layer.mergeAll(CsprngNode.layer, settings, telemetry, identity)
  const context = yield* Layer.build(Layer.fresh(Layer.provideMerge(admission, parts)))
  const admitted = Context.get(context, Admission)
    .admit({ nodeName, incarnation: incarnationOf(id) })
    .pipe(Effect.provideContext(context))
  const admitting = yield* Effect.forkScoped(admitted)
  return { admitted: Fiber.join(admitting), told: notices }
})

const listOf = (ports: ReadonlyArray<number>) =>
  BootstrapList.parse(ports.map((port, at) => `n${at + 1}=127.0.0.1:${port}`).join(","))!

describe("nodes that share a founding secret", () => {
  live("create a cluster that records the pin of each node's public key", () =>
    Effect.gen(function* () {
      const list = listOf(yield* keptPorts(3))
      const [one] = yield* Effect.forEach([1, 2, 3], (id) => start(id, list))
      const { founding, pins } = yield* one!.admitted
      expect(founding?.map(({ id, pin }) => [id, pin])).toEqual(
        [1, 2, 3].map((id) => [id, identityOf(id).pin])
      )
      expect([...pins!]).toEqual([1, 2, 3].map((id) => [id, identityOf(id).pin]))
    })
  )

  live("neither admit a node nor trust a founder with another secret", () =>
    Effect.gen(function* () {
      const list = listOf(yield* keptPorts(2))
      const one = yield* start(1, list)
      const stranger = yield* start(2, list, secretOf(2))
      yield* until(() => stranger.told.length > 0)
      expect(stranger.told[0]).toMatch(/did not prove that it knows the secret/)
      expect(one.told).toEqual(["waiting for these nodes before creating the cluster: n2"])
      yield* start(2, list)
      expect((yield* one.admitted).founding).toHaveLength(2)
    })
  )

  live("send nothing to a peer that uses plaintext, or does not prove the secret", () =>
    Effect.gen(function* () {
      const [port, other] = (yield* keptPorts(2)) as [number, number]
      const one = yield* start(1, listOf([port, other]))
      yield* until(() => one.told.length > 0)
      const countReplyBytes = (socket: ReturnType<typeof connect>) =>
        Effect.callback<number>((resume) => {
          let bytes = 0
          socket.on("data", (chunk: Buffer) => {
            bytes += chunk.length
          })
          socket.on("error", () => {})
          socket.on("close", () => resume(Effect.succeed(bytes)))
          socket.write(Buffer.from("0000000105", "hex"))
        })
      expect(yield* countReplyBytes(connect({ host: "127.0.0.1", port }))).toBe(0)
      const keys = PeerTls.keysOf(identityOf(9))
      expect(yield* countReplyBytes(tls.connect({ host: "127.0.0.1", port, ...keys }))).toBe(0)
      const plain = yield* start(2, listOf([port, other]), "none")
      yield* until(() => plain.told.length > 0)
      expect(plain.told[0]).toMatch(/closed the connection|ECONNRESET/)
    })
  )
})

const introduction = {
  nodeName: NodeName.make("n4"),
  incarnation: incarnationOf(4),
  address: { host: "127.0.0.1", port: 4 },
  listDigest: undefined,
  hasKek: false,
  softwareVersion: "1"
}

/** Starts member 1, which has created an invitation with this secret. */
const inviting = Effect.fnUntraced(function* (key = secretOf(1), why?: string) {
  const heard: Array<unknown> = []
  const door: IntroductionHandler.IntroductionHandlers = {
    answerProven: (said, by) => {
      heard.push([said.pin, by.toString("hex")])
      return { answer: { _tag: "Waiting", leader: undefined, why }, key }
    }
  }
  const { port } = yield* PeerListener.listen({ host: "127.0.0.1", port: 0 }, (socket) =>
    Effect.gen(function* () {
      const frame = yield* socket.first
      const answer = frame && IntroductionHandler.answerTo(frame, socket, door, identityOf(1))
      if (answer === undefined) return
      socket.endWith(answer.type, answer.body)
      yield* socket.closed
    })
  ).pipe(Effect.provide(settings), Effect.provideService(NodeIdentity, identityOf(1)))
  return { heard, port }
})

const introduced = (port: number, secret: IntroductionDial.Secret) =>
  IntroductionDial.introduce({ host: "127.0.0.1", port }, introduction, secret).pipe(
    Effect.provide(settings),
    Effect.provideService(NodeIdentity, identityOf(4))
  )

describe("a node that joins with an invitation", () => {
  const { pin } = identityOf(1)

  live(
    "is identified by the pin of its TLS key, and sends its introduction only to the node that the invitation names",
    () =>
      Effect.gen(function* () {
        const { heard, port } = yield* inviting()
        expect(yield* introduced(port, { key: secretOf(1), pin })).toMatchObject({
          _tag: "Waiting"
        })
        expect(heard).toMatchObject([[identityOf(4).pin, expect.any(String)]])
        const other = { key: secretOf(1), pin: identityOf(2).pin }
        const refusal = yield* Effect.flip(introduced(port, other))
        expect(refusal.message).toMatch(/node at that address does not match the invitation/)
        expect(heard).toHaveLength(1)
      })
  )

  live(
    "fails to connect, and its introduction is not accepted, if a man in the middle relays the TLS connection",
    () =>
      Effect.gen(function* () {
        const { heard, port } = yield* inviting()
        // The man in the middle terminates both TLS connections with its own key.
        const keys = PeerTls.keysOf(identityOf(9))
        const between = yield* rogue((near) => {
          const towards = new tls.TLSSocket(near, { ...keys, isServer: true, requestCert: true })
          const onwards = tls.connect({ host: "127.0.0.1", port, ...keys })
          for (const [from, to] of [
            [towards, onwards],
            [onwards, towards]
          ] as const) {
            from.on("data", (bytes: Buffer) => to.write(bytes))
            from.on("error", () => {})
            from.on("close", () => to.destroy())
          }
        })
        // The joining node knows the secret but no pin, as in a founding.
        const failure = yield* Effect.flip(introduced(between.port, { key: secretOf(1) }))
        expect(failure._tag).toBe("PeerConnectionFailure")
        expect(heard, "its proof is of no use there").toEqual([])
        expect(yield* introduced(port, { key: secretOf(1) })).toMatchObject({ _tag: "Waiting" })
      })
  )

  it.live.each([
    [undefined, "is adding this node"],
    ["there is no leader", "cannot add this node yet: there is no leader"]
  ] as const)("logs why it waits, and asks for no approval (reason: %s)", ([why, detail]) =>
    Effect.gen(function* () {
      const { port } = yield* inviting(secretOf(1), why)
      const joining = AdmissionJoin.layer({
        target: { host: "127.0.0.1", port },
        address: { host: "127.0.0.1", port: (yield* keptPorts(1))[0]! },
        hasKek: false,
        secret: { key: secretOf(1), pin }
      }).pipe(Layer.provide(KeystoreLive.layer), Layer.provide(KekProviderNone.layer))
      const { told } = yield* startWith(4, joining)
      yield* until(() => told.includes(`127.0.0.1:${port} ${detail}`))
      expect(told.join()).not.toContain("member add")
    })
  )
})
