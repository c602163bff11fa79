/** Founding a cluster and joining one, over real sockets (SPEC §3, §15). */

import { connect } from "node:net"
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import { keptPorts } from "../../../../scripts/processes/KeptPort.ts"
import { type ClusterId, type MemberId, NodeName } from "../../../../src/domain/Ids.ts"
import type * as AdmissionAnswer from "../../../../src/domain/replication/peer/AdmissionAnswer.ts"
import * as BootstrapList from "../../../../src/domain/replication/peer/BootstrapList.ts"
import type { Introduction } from "../../../../src/domain/replication/peer/Introduction.ts"
import { version } from "../../../../src/domain/Version.ts"
import * as TelemetryLive from "../../../../src/layers/base/telemetry/TelemetryLive.ts"
import * as KeystoreLive from "../../../../src/layers/encryption/keys/KeystoreLive.ts"
import * as CsprngNode from "../../../../src/layers/node/CsprngNode.ts"
import * as AdmissionBootstrap from "../../../../src/layers/node/joining/AdmissionBootstrap.ts"
import * as AdmissionJoin from "../../../../src/layers/node/joining/AdmissionJoin.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as IntroductionHandler from "../../../../src/layers/replication/peer/IntroductionHandler.ts"
import * as PeerListener from "../../../../src/layers/replication/peer/Listener.ts"
import * as MemberChallengeSocket from "../../../../src/layers/replication/peer/MemberChallengeSocket.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { Admission } from "../../../../src/services/node/Admission.ts"
import { BeginsSealed } from "../../../../src/services/node/BeginsSealed.ts"
import type { Csprng } from "../../../../src/services/node/Csprng.ts"
import type { NodeConfig } from "../../../../src/services/node/NodeConfig.ts"
import { MemberChallenge } from "../../../../src/services/replication/MemberChallenge.ts"
import { until } from "../../../contracts/Transport.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { incarnationOf } from "../../../support/PeerIdentities.ts"
import { rogue } from "../../../support/SocketMembers.ts"

const settings = NodeConfigLive.layer({
  peerBackoffMillis: { min: 1, max: 20 },
  peerConnectTimeoutMillis: 300
})

/** Starts a node that asks to become a member, and collects its messages to the operator. */
const start = Effect.fnUntraced(function* (
  id: number,
  layer: Layer.Layer<
    Admission,
    Layer.Error<BootstrapLayer>,
    Csprng | Keystore | NodeConfig | Telemetry
  >,
  incarnation = incarnationOf(id)
) {
  const notices: Array<string> = []
  const nodeName = NodeName.make(`n${id}`)
  const telemetry = Layer.effect(
    Telemetry,
    Effect.map(Telemetry, (live) => ({
      ...live,
      report: (event) =>
        void notices.push(`${event._tag}: ${"detail" in event ? event.detail : ""}`)
    }))
  ).pipe(Layer.provide(TelemetryLive.layer({ nodeName, groupId: 0 as never })))
  const keystore = Layer.provide(KeystoreLive.layer, [CsprngNode.layer, kek()])
  const parts = Layer.mergeAll(CsprngNode.layer, settings, telemetry, keystore)
  const context = yield* Layer.build(Layer.fresh(Layer.provide(layer, parts)))
  const admission = Context.get(context, Admission)
  const admitting = yield* Effect.forkScoped(admission.admit({ nodeName, incarnation }))
  return { admitted: Fiber.join(admitting), stop: Fiber.interrupt(admitting), told: notices }
})

type BootstrapLayer = ReturnType<typeof AdmissionBootstrap.layer>

const listOf = (ports: ReadonlyArray<number>, names = ports.map((_, at) => `n${at + 1}`)) =>
  BootstrapList.parse(names.map((name, at) => `${name}=127.0.0.1:${ports[at]}`).join(","))!

const bootstrapping = (id: number, list: BootstrapList.BootstrapList) =>
  AdmissionBootstrap.layer({ list, own: NodeName.make(`n${id}`), hasKek: false })

const clusterId = "c".repeat(32) as ClusterId

/** Starts a member that gives this answer to introductions. */
const listening = (
  port: number,
  answer: (introduction: Introduction) => AdmissionAnswer.AdmissionAnswer
) =>
  PeerListener.listen({ host: "127.0.0.1", port }, (socket) =>
    Effect.gen(function* () {
      const frame = yield* socket.first
      const answered = frame && IntroductionHandler.answerTo(frame, socket, { answer }, undefined)
      if (answered === undefined) return
      socket.endWith(answered.type, answered.body)
      yield* socket.closed
    })
  ).pipe(Effect.provide(settings))

const admittedAs = (memberId: number): AdmissionAnswer.AdmissionAnswer => ({
  _tag: "Admitted",
  clusterId,
  memberId: memberId as MemberId
})

const live = (name: string, body: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(name, () => Effect.scoped(body()))

describe("founding a cluster from a bootstrap list", () => {
  live("completes once all listed nodes have started, in any order", () =>
    Effect.gen(function* () {
      const list = listOf(yield* keptPorts(3))
      const three = yield* start(3, bootstrapping(3, list))
      yield* until(() => three.told.length > 0)
      expect(three.told[0]).toMatch(
        /AdmissionWaiting: the founder n1 is not reachable yet: .*ECONNREFUSED/
      )
      const one = yield* start(1, bootstrapping(1, list))
      yield* until(() => one.told.length > 1)
      expect(one.told.at(-1)).toBe(
        "AdmissionWaiting: waiting for these nodes before creating the cluster: n2"
      )
      yield* until(() => three.told.length > 1)
      expect(three.told[1]).toMatch(/the founder n1 \(.*\) is waiting for other nodes/)
      yield* start(2, bootstrapping(2, list))
      const admitted = yield* one.admitted
      expect(admitted.memberId).toBe(1)
      expect(admitted.pins, "these nodes have no keys").toBeUndefined()
      expect(
        admitted.founding?.map(({ id, incarnation, nodeName }) => [id, nodeName, incarnation])
      ).toEqual([1, 2, 3].map((id) => [id, `n${id}`, incarnationOf(id)]))
      expect(admitted.founding?.map(({ address }) => address)).toEqual(
        list.map(({ address }) => address)
      )
    })
  )

  live(
    "admits a waiting node even if the founder is killed before it creates the cluster, and again just after",
    () =>
      Effect.gen(function* () {
        const list = listOf(yield* keptPorts(2))
        const two = yield* start(2, bootstrapping(2, list))
        // The founder is killed while it waits, and again after it founds the cluster but before it notifies
        // a peer.
        const founder = start(1, bootstrapping(1, list))
        yield* Effect.scoped(Effect.flatMap(founder, ({ stop }) => stop))
        const { founding } = yield* Effect.scoped(
          Effect.flatMap(founder, ({ admitted }) => admitted)
        )
        expect(founding?.map(({ nodeName }) => nodeName)).toEqual(["n1", "n2"])
        // The founding is durable by now, and the members answer.
        yield* listening(list[0]!.address.port, () => admittedAs(2))
        expect(yield* two.admitted).toEqual({ clusterId, memberId: 2, founding: undefined })
      })
  )

  live(
    "fails, and says how to rejoin, if a peer answers that the node's name already belongs to a member",
    () =>
      Effect.gen(function* () {
        const list = listOf(yield* keptPorts(2))
        yield* listening(list[0]!.address.port, () => ({ _tag: "Refused", reason: "nameTaken" }))
        const two = yield* start(2, bootstrapping(2, list))
        const refusal = yield* Effect.flip(two.admitted)
        expect(refusal.message).toMatch(
          /does not admit this node: .*member replace.*member invite.*--join/
        )
      })
  )

  live("refuses a wiped founder instead of founding a second cluster", () =>
    Effect.gen(function* () {
      const list = listOf(yield* keptPorts(3))
      yield* listening(list[2]!.address.port, () => ({ _tag: "Refused", reason: "nameTaken" }))
      const one = yield* start(1, bootstrapping(1, list))
      expect((yield* Effect.flip(one.admitted)).message).toMatch(/member replace/)
    })
  )

  live(
    "refuses a node with a different list, logs that once, and completes when the lists match",
    () =>
      Effect.gen(function* () {
        const ports = yield* keptPorts(3)
        const list = listOf(ports)
        const one = yield* start(1, bootstrapping(1, list))
        const short = listOf(ports.slice(0, 2))
        for (const id of [2, 2]) {
          const wrong = yield* start(id, bootstrapping(id, short))
          expect((yield* Effect.flip(wrong.admitted)).message).toMatch(
            /--bootstrap list is different/
          )
        }
        const refusals = one.told.filter((line) => line.startsWith("IntroductionRefused"))
        expect(refusals).toHaveLength(1)
        yield* start(2, bootstrapping(2, list))
        yield* start(3, bootstrapping(3, list))
        expect((yield* one.admitted).founding).toHaveLength(3)
      })
  )

  live(
    "logs a refusal on both nodes if their lists differ and each considers itself the founder",
    () =>
      Effect.gen(function* () {
        const ports = yield* keptPorts(2)
        const one = yield* start(1, bootstrapping(1, listOf(ports)))
        const two = yield* start(2, bootstrapping(2, listOf(ports.toReversed(), ["n2", "n1"])))
        const isTold = (lines: ReadonlyArray<string>) =>
          lines.some((line) => /IntroductionRefused: its --bootstrap list is different/.test(line))
        yield* until(() => isTold(one.told) && isTold(two.told))
        yield* one.stop
        yield* two.stop
      })
  )

  live("gives the founder its place in a cluster that a listed node has founded meanwhile", () =>
    Effect.gen(function* () {
      const list = listOf(yield* keptPorts(2))
      const versions: Array<string> = []
      yield* listening(list[1]!.address.port, ({ softwareVersion }) =>
        versions.push(softwareVersion) === 1
          ? { _tag: "Waiting", leader: undefined }
          : admittedAs(1)
      )
      const one = yield* start(1, bootstrapping(1, list))
      expect(yield* one.admitted).toEqual({ clusterId, memberId: 1, founding: undefined })
      expect(versions[0], "a node without a key announces no capabilities").toBe(version)
    })
  )

  live("waits while a node of an encrypted cluster lacks the KEK, and says so on both nodes", () =>
    Effect.gen(function* () {
      const list = listOf(yield* keptPorts(2))
      const one = yield* Effect.provideService(start(1, bootstrapping(1, list)), BeginsSealed, true)
      const two = yield* start(2, bootstrapping(2, list))
      yield* until(() => [one, two].every(({ told }) => told.join().includes("no KEK: n2")))
      yield* two.stop
      const withKek = AdmissionBootstrap.layer({ list, own: NodeName.make("n2"), hasKek: true })
      yield* start(2, withKek, incarnationOf(9))
      expect((yield* one.admitted).founding?.[1]?.incarnation).toBe(incarnationOf(9))
    })
  )

  live("logs that a listed address accepts connections, but does not answer", () =>
    Effect.gen(function* () {
      const { port } = yield* rogue((socket) => socket.resume().end())
      const one = yield* start(1, bootstrapping(1, listOf([...(yield* keptPorts(1)), port])))
      yield* until(() => one.told.length > 1)
      expect(one.told[1]).toContain(`127.0.0.1:${port}`)
    })
  )

  live("closes a connection that ends or stays silent, without a failed task", () =>
    Effect.gen(function* () {
      const list = listOf(yield* keptPorts(2))
      const one = yield* start(1, bootstrapping(1, list))
      yield* until(() => one.told.length > 0)
      const [ending, silent] = [
        connect(list[0]!.address).resume(),
        connect(list[0]!.address).resume()
      ]
      ending.end(Buffer.of(0))
      silent.write(Buffer.of(0))
      yield* until(() => ending.closed && silent.closed)
      expect(one.told.join()).not.toContain("TaskFailed")
    })
  )

  live("fails with BootstrapListRefused if the list has the same address twice", () =>
    Effect.gen(function* () {
      const list = BootstrapList.parse("n1=127.0.0.1:1,n2=127.0.0.1:1")!
      const refusal = yield* Effect.flip(start(1, bootstrapping(1, list)))
      expect(refusal).toMatchObject({ _tag: "BootstrapListRefused", reason: "addressTwice" })
      expect(refusal.message, "a program has no flags").not.toContain("--")
    })
  )
})

describe("a node that joins a cluster", () => {
  const joining = (target: number, own: number) =>
    AdmissionJoin.layer({
      target: { host: "127.0.0.1", port: target },
      address: { host: "127.0.0.1", port: own },
      hasKek: true
    })

  live(
    "sends its join request to the given member and then to the leader, until the node is admitted",
    () =>
      Effect.gen(function* () {
        const [target, leader, own] = (yield* keptPorts(3)) as [number, number, number]
        const four = yield* start(4, joining(target, own))
        yield* until(() => four.told.length > 0)
        expect(four.told[0]).toMatch(/ECONNREFUSED/)
        const waiting = { _tag: "Waiting", leader: { host: "127.0.0.1", port: leader } } as const
        yield* listening(target, () => waiting)
        const received = yield* Deferred.make<Introduction>()
        let isAdded = false
        yield* listening(leader, (introduction) => {
          Deferred.doneUnsafe(received, Effect.succeed(introduction))
          return isAdded ? admittedAs(4) : waiting
        })
        expect(yield* Deferred.await(received)).toMatchObject({
          ...{ nodeName: "n4", incarnation: incarnationOf(4), hasKek: true, listDigest: undefined },
          address: { host: "127.0.0.1", port: own }
        })
        const sentence = `127.0.0.1:${leader} received the request to join; to approve the request, run: sealog member add n4=127.0.0.1:${own}`
        yield* until(() => four.told.includes(`AdmissionWaiting: ${sentence}`))
        isAdded = true
        expect(yield* four.admitted).toEqual({ clusterId, memberId: 4, founding: undefined })
        // Each change is reported once.
        expect(new Set(four.told).size).toBe(four.told.length)
      })
  )

  live(
    "proves on request that it can decrypt the cluster's DEKs while it waits to be admitted",
    () =>
      Effect.gen(function* () {
        const [target, own] = (yield* keptPorts(2)) as [number, number]
        const four = yield* start(4, joining(target, own))
        yield* until(() => four.told.length > 0)
        const keystore = yield* Effect.provide(
          Keystore,
          Layer.provide(KeystoreLive.layer, [CsprngNode.layer, kek()])
        )
        const drawn = yield* keystore.draw({ purpose: "raft", clusterId, taken: new Set() })
        const { keyId: id, wrapped } = drawn
        const subject = { nonce: Buffer.alloc(32, 9), clusterId }
        const keys = [{ id, wrapped, clusterId, purpose: "raft" as const }]
        const challenge = { requestId: 3n, ...subject, keys }
        const node = { nodeName: NodeName.make("n4"), incarnation: incarnationOf(4) }
        const ask = Effect.flatMap(MemberChallenge, (challenges) => {
          const address = { host: "127.0.0.1", port: own }
          return challenges.ask({ ...node, address, memberId: undefined }, challenge)
        }).pipe(Effect.provide(MemberChallengeSocket.layer))
        const answer = yield* ask
        expect(answer).toMatchObject({ ...node, member: undefined, encryption: "ready", epoch: 0 })
        const proven = yield* keystore.proven({ ...subject, ...node }, keys, answer.proofs)
        expect([...proven]).toEqual([id])

        yield* listening(target, () => admittedAs(4))
        yield* four.admitted
        const gone = yield* Effect.flip(ask)
        expect(gone, "the transport opens the port next").toBe("noConnection")
      })
  )

  live(
    "waits if the node that it asks has not founded the cluster yet, and does not become a founding member",
    () =>
      Effect.gen(function* () {
        const ports = yield* keptPorts(3)
        const list = listOf(ports.slice(0, 2))
        const one = yield* start(1, bootstrapping(1, list))
        const four = yield* start(4, joining(ports[0]!, ports[2]!))
        yield* until(() => four.told.some((line) => /request to join/.test(line)))
        yield* start(2, bootstrapping(2, list))
        expect((yield* one.admitted).founding?.map(({ nodeName }) => nodeName)).toEqual([
          "n1",
          "n2"
        ])
        yield* four.stop
      })
  )

  live("fails with AdmissionRefused if the member that it asks refuses it", () =>
    Effect.gen(function* () {
      const [target, own] = (yield* keptPorts(2)) as [number, number]
      yield* listening(target, () => ({ _tag: "Refused", reason: "nameTaken" }))
      const four = yield* start(4, joining(target, own))
      expect(yield* Effect.flip(four.admitted)).toMatchObject({
        _tag: "AdmissionRefused",
        by: `127.0.0.1:${target}`
      })
      expect(four.told.join()).not.toContain("invitation")
    })
  )

  live(
    "asks again for a few seconds if the member does not know its invitation, and then fails",
    () =>
      Effect.gen(function* () {
        const [target, own] = (yield* keptPorts(2)) as [number, number]
        yield* listening(target, () => ({ _tag: "Refused", reason: "invitationUnknown" }))
        let nowNanos = 0n
        const clock = Object.create(yield* Clock.Clock, {
          monotonicTimeNanosUnsafe: { value: () => nowNanos }
        })
        const four = yield* Effect.provideService(
          start(4, joining(target, own)),
          Clock.Clock,
          clock
        )
        yield* Effect.raceFirst(
          until(() => four.told.join().includes("does not know the invitation yet")),
          four.admitted
        )
        nowNanos = 4_000_000_000n
        expect((yield* Effect.flip(four.admitted)).message).toContain("create a new one")
      })
  )
})
