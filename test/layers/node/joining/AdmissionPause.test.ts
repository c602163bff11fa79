/** A node that waits for admission does not count a pause of its process as a time-out (SPEC §9). */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import { keptPorts } from "../../../../scripts/processes/KeptPort.ts"
import type { Endpoint } from "../../../../src/domain/Endpoint.ts"
import * as Challenge from "../../../../src/domain/encryption/capability/Challenge.ts"
import * as BootstrapList from "../../../../src/domain/replication/peer/BootstrapList.ts"
import type { Frame } from "../../../../src/domain/replication/peer/Frame.ts"
import * as Introduction from "../../../../src/domain/replication/peer/Introduction.ts"
import { version } from "../../../../src/domain/Version.ts"
import * as CsprngNode from "../../../../src/layers/node/CsprngNode.ts"
import * as AdmissionBootstrap from "../../../../src/layers/node/joining/AdmissionBootstrap.ts"
import * as AdmissionChallenge from "../../../../src/layers/node/joining/Challenge.ts"
import * as Dial from "../../../../src/layers/replication/peer/Dial.ts"
import { Admission } from "../../../../src/services/node/Admission.ts"
import { memberOf } from "../../../contracts/MemberChallenge.ts"
import { openingOf } from "../../../support/PeerIdentities.ts"
import { socketPeer } from "../../../support/SocketPeer.ts"

const timeoutMillis = 3_000
const parts = Layer.mergeAll(
  socketPeer(1, { settings: { peerConnectTimeoutMillis: timeoutMillis } }).parts,
  memberOf(1),
  CsprngNode.layer
)
const loopback = (port: number): Endpoint => ({ host: "127.0.0.1", port })

/** Sends the frame, blocks the process for longer than the time-out, and returns the answer's type. */
const answerAfterPause = Effect.fnUntraced(function* (address: Endpoint, { body, type }: Frame) {
  const socket = yield* Effect.retry(Dial.dialled(address), Schedule.spaced(10))
  const answer = yield* Effect.forkChild(socket.first, { startImmediately: true })
  // The node accepts connections in order, so it has accepted `socket` once it closes the second one.
  const second = yield* Dial.dialled(address)
  second.send("end", Buffer.alloc(0))
  yield* second.closed
  socket.send(type, body)
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, timeoutMillis + 100)
  return (yield* Fiber.join(answer))?.type
})

it.live(
  "a joining node does not time out, and answers a capability challenge, if the challenge arrived while its process was paused",
  () =>
    Effect.gen(function* () {
      const address = loopback((yield* keptPorts(1))[0]!)
      const opening = openingOf(1)
      yield* AdmissionChallenge.listen(address, opening)
      const { clusterId } = opening
      const body = Challenge.encode({ requestId: 1n, nonce: Buffer.alloc(32), clusterId, keys: [] })
      expect(yield* answerAfterPause(address, { type: "challenge", body })).toBe("capability")
    }).pipe(Effect.provide(parts))
)

it.live(
  "a founder does not time out, and answers another node's introduction, if the introduction arrived while its process was paused",
  () =>
    Effect.gen(function* () {
      const ports = yield* keptPorts(3)
      const list = BootstrapList.parse(
        ports.map((port, at) => `n${at + 1}=127.0.0.1:${port}`).join()
      )!
      const founder = openingOf(1)
      const layer = AdmissionBootstrap.layer({ list, own: founder.nodeName, hasKek: false })
      const admit = Effect.flatMap(Admission, (admission) => admission.admit(founder))
      yield* Effect.forkScoped(Effect.provide(admit, layer))
      const { incarnation, nodeName } = openingOf(2)
      const body = Introduction.encode({
        ...{ nodeName, incarnation, address: loopback(ports[1]!), hasKek: false },
        ...{ listDigest: BootstrapList.digestOf(list), softwareVersion: version }
      })
      const answer = yield* answerAfterPause(loopback(ports[0]!), { type: "introduction", body })
      expect(answer).toBe("admission")
    }).pipe(Effect.provide(parts))
)
