/**
 * Members, clients and commands connect by name although each lookup takes 5 s. The sockets are real, and the
 * test's clock moves only during a lookup, so no attempt is retried.
 */
import * as tls from "node:tls"
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import { otherFingerprint } from "../../../../src/domain/server/api/Errors.ts"
import * as Dial from "../../../../src/layers/base/socket/Dial.ts"
import * as HostLookup from "../../../../src/layers/base/socket/HostLookup.ts"
import * as NodeTls from "../../../../src/layers/base/socket/NodeTls.ts"
import * as PeerRequests from "../../../../src/layers/base/socket/PeerRequests.ts"
import * as ClientTls from "../../../../src/layers/base/wire/ClientTls.ts"
import * as Connection from "../../../../src/layers/base/wire/Connection.ts"
import * as RpcClientSocket from "../../../../src/layers/client/RpcClientSocket.ts"
import * as IntroductionDial from "../../../../src/layers/node/joining/IntroductionDial.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as PeerDial from "../../../../src/layers/replication/peer/Dial.ts"
import { allKnown, member, until } from "../../../contracts/Transport.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import { start } from "../../../support/Fibers.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { nameServer } from "../../../support/NameServer.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { openingOf, peerOf } from "../../../support/PeerIdentities.ts"
import { servedNode } from "../../../support/ServedNode.ts"
import { openMember, rogue } from "../../../support/SocketMembers.ts"

const lookupMillis = 5_000
const host = "n2.test"
const here = "127.0.0.1"

describe("with slow DNS, a member", () => {
  /** Member 1 knows member 2 by name. */
  const open = Effect.fnUntraced(function* (hasKeys: boolean) {
    const names = yield* nameServer
    const log = new LogLines()
    const requests = yield* Layer.build(Layer.fresh(PeerRequests.layer))
    const one = yield* openMember(1, hasKeys ? { keyOf: 1 } : {}).pipe(
      names.provide,
      Effect.provideContext(requests),
      Effect.provide(Logger.layer([log.logger]))
    )
    const two = yield* openMember(2, hasKeys ? { keyOf: 2 } : {}).pipe(
      Effect.provide(Layer.fresh(PeerRequests.layer))
    )
    const pinOf = (id: number) => (hasKeys ? { pin: identityOf(id).pin } : {})
    const address = { host, port: two.address.port }
    two.post.transport.setPeers([{ ...peerOf(1, one.address.port), ...pinOf(1) }], allKnown)
    one.post.transport.setPeers([{ ...peerOf(2, 0), ...pinOf(2), address }], allKnown)
    const connected = until(() => one.post.transport.connections()[0]!.isConnected)
    return {
      connected,
      log,
      names,
      one,
      requests: Context.get(requests, PeerRequests.PeerRequests)
    }
  })

  it.effect.each([true, false])(
    "connects to its peer, and logs a warning with the slow host name; with node keys: %s",
    (hasKeys) =>
      Effect.gen(function* () {
        const { connected, log, names, one } = yield* open(hasKeys)
        yield* names.answerAfter(lookupMillis, here)
        yield* connected
        expect([names.hosts, one.post.unreachable]).toEqual([[host], []])
        expect(log.all).toMatchObject([{ level: "Warn", message: expect.stringContaining(host) }])
      })
  )

  it.effect(
    "uses a pinned peer's cached address to open a connection for requests, without waiting for the DNS lookup",
    () =>
      Effect.gen(function* () {
        const { connected, names, requests } = yield* open(true)
        yield* names.answerAfter(0, here)
        yield* connected
        const connecting = yield* start(names.provide(requests.wayTo(member(2))!.connect))
        yield* TestClock.adjust(HostLookup.slowMillis)
        const socket = yield* Fiber.join(connecting)
        socket.destroy()
        expect([socket instanceof tls.TLSSocket, names.hosts]).toEqual([true, [host, host]])
      })
  )

  it.effect(
    "uses a pinned peer's cached address to open a connection for requests if the DNS lookup fails temporarily",
    () =>
      Effect.gen(function* () {
        const { connected, names, requests } = yield* open(true)
        yield* names.answerAfter(0, here)
        yield* connected
        const connecting = yield* start(names.provide(requests.wayTo(member(2))!.connect))
        ;(yield* names.next).fail("EAI_AGAIN")
        expect((yield* Fiber.join(connecting)).destroy()).toBeInstanceOf(tls.TLSSocket)
      })
  )

  it.effect(
    "waits for the DNS lookup, instead of using the cached address, if it has no pin for the peer",
    () =>
      Effect.gen(function* () {
        const names = yield* nameServer
        const lookUp = start(names.provide(PeerDial.resolved({ host, port: 1 })))
        for (let attempt = 0; attempt < 2; attempt++) {
          const lookup = yield* lookUp
          yield* names.answerAfter(lookupMillis, here)
          expect((yield* Fiber.join(lookup)).isOld).toBe(false)
        }
      })
  )

  it.effect(
    "that wants to join a cluster by host name still gets an answer to its introduction",
    () =>
      Effect.gen(function* () {
        const names = yield* nameServer
        const { address } = yield* openMember(2)
        const { incarnation, nodeName } = openingOf(1)
        const introduction = {
          ...{ nodeName, incarnation, address },
          ...{ hasKek: false, listDigest: undefined, softwareVersion: "2.0.0" }
        }
        const answer = yield* IntroductionDial.introduce({ ...address, host }, introduction).pipe(
          Effect.provide(NodeConfigLive.layer({})),
          names.provide,
          Effect.provide(Logger.layer([])),
          start
        )
        yield* names.answerAfter(lookupMillis, here)
        expect(yield* Fiber.join(answer)).toMatchObject({ _tag: "Waiting" })
      })
  )
})

describe("with slow DNS, a client that makes only one connection attempt", () => {
  it.effect("completes `kv get` although the DNS lookup takes 5 s", () =>
    Effect.gen(function* () {
      const names = yield* nameServer
      const { address, endpoint } = yield* TestClock.withLive(servedNode)
      yield* CommandInProcess.run(["kv", "put", "a", "1", "--endpoint", address])
      const services = Context.add(names.services, Clock.Clock, yield* Clock.Clock)
      const line = ["kv", "get", "a", "--endpoint", `${host}:${endpoint.port}`]
      const { end } = yield* CommandInProcess.start(line, { services })
      yield* names.answerAfter(lookupMillis, here)
      const { code, stdout } = yield* end
      expect([code, stdout.trim()]).toEqual([0, "1"])
    })
  )

  it.effect(
    "fails with an EndpointUnreachable error that names the host if the DNS lookup never ends",
    () =>
      Effect.gen(function* () {
        const names = yield* nameServer
        const client = yield* start(names.provide(RpcClientSocket.connect({ host, port: 1 })))
        yield* names.next
        yield* TestClock.adjust(HostLookup.waitMillisMax)
        expect(yield* Effect.flip(Fiber.join(client))).toMatchObject({
          _tag: "EndpointUnreachable",
          cause: `no address for ${host} within 15000 ms`
        })
      })
  )

  it.effect("tries each address that the host name resolves to, including IPv6 addresses", () =>
    Effect.gen(function* () {
      const names = yield* nameServer
      const { port } = yield* rogue(() => {})
      const connecting = yield* start(names.provide(Dial.withoutTls({ host, port })))
      yield* names.answerAfter(lookupMillis, "::1", here)
      const socket = yield* Fiber.join(connecting)
      expect(socket.autoSelectFamilyAttemptedAddresses).toEqual([`::1:${port}`, `${here}:${port}`])
      socket.destroy()
    })
  )

  it.effect("still gives up after 3 s if the server never answers the TLS handshake", () =>
    Effect.gen(function* () {
      const { port, sockets } = yield* rogue(() => {})
      const connect = ClientTls.dialled(credentials, { host: here, port })
      const opening = yield* start(Connection.open("node", connect))
      yield* until(() => sockets.length > 0)
      yield* TestClock.adjust(3_000)
      expect((yield* Effect.flip(Fiber.join(opening))).cause).toBe("no connection within 3000 ms")
    })
  )

  it.effect(
    "fails with a typed error if opening the socket throws, as it does for an invalid port",
    () =>
      Effect.gen(function* () {
        const opening = Connection.open("node", Dial.withoutTls({ host: here, port: -1 }))
        expect((yield* Effect.flip(opening)).cause).toMatch(/port/i)
      })
  )
})

const credentials = { key: identityOf(1).privateKey, fingerprint: identityOf(2).pin }

describe("a client that knows its cluster's fingerprint", () => {
  /** Meets the cluster once by name. `present` selects the key that the server at that address shows. */
  const open = Effect.gen(function* () {
    const names = yield* nameServer
    const keyIds = [2]
    const { port, sockets } = yield* rogue((socket) => {
      const keys = NodeTls.keysOf(identityOf(keyIds.shift()!).privateKey, ["sealog/1"])
      new tls.TLSSocket(socket, { ...keys, isServer: true }).on("error", () => {}).resume()
    })
    const meet = ClientTls.met(credentials, { host, port }).pipe(
      Effect.map(({ socket }) => socket.destroy()),
      Effect.match({ onSuccess: () => "met", onFailure: ({ message }) => message }),
      names.provide,
      start
    )
    const first = yield* meet
    yield* names.answerAfter(lookupMillis, here)
    expect(yield* Fiber.join(first)).toBe("met")
    return { meet, names, present: (...ids: Array<number>) => keyIds.push(...ids), sockets }
  })

  it.effect("reconnects to the cached address without waiting for a slow DNS lookup", () =>
    Effect.gen(function* () {
      const { meet, present } = yield* open
      present(2)
      const again = yield* meet
      yield* TestClock.adjust(HostLookup.slowMillis)
      expect(yield* Fiber.join(again)).toBe("met")
    })
  )

  it.effect("reconnects to the cached address while the DNS servers are down", () =>
    Effect.gen(function* () {
      const { meet, names, present } = yield* open
      present(2)
      const again = yield* meet
      ;(yield* names.next).fail("EAI_AGAIN")
      expect(yield* Fiber.join(again)).toBe("met")
    })
  )

  it.effect.each([
    { keyId: 2, outcome: "met" },
    { keyId: 3, outcome: otherFingerprint }
  ])(
    "rejects another cluster at the cached address, and then checks the fingerprint at the newly resolved address (key $keyId there; only key 2 matches)",
    (expected) =>
      Effect.gen(function* () {
        const { meet, names, present, sockets } = yield* open
        present(3, expected.keyId)
        const again = yield* meet
        yield* TestClock.adjust(HostLookup.slowMillis)
        yield* until(() => sockets[1]?.destroyed === true)
        yield* names.answerAfter(0, here)
        expect([yield* Fiber.join(again), sockets.length]).toEqual([expected.outcome, 3])
      })
  )
})
