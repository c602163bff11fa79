/** SPEC §9: transfers between members over real sockets, through a link of 1 Mbit/s or less. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Stream from "effect/Stream"
import { keptPorts } from "../../../../scripts/processes/KeptPort.ts"
import type { Endpoint } from "../../../../src/domain/Endpoint.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as BootstrapList from "../../../../src/domain/replication/peer/BootstrapList.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { installSnapshot } from "../../../contracts/SnapshotTransfer.ts"
import { allKnown, numbered, until } from "../../../contracts/Transport.ts"
import * as Link from "../../../nemesis/Link.ts"
import * as Proxy from "../../../nemesis/Proxy.ts"
import { peerOf } from "../../../support/PeerIdentities.ts"
import { openMember } from "../../../support/SocketMembers.ts"
import * as TcpNode from "../../../support/TcpNode.ts"

const proxyTo = (target: Endpoint) => Proxy.open({ target, random: () => 0 })
const metered = (bytesPerSecond: number) =>
  Link.joined({ toTarget: Link.slow(bytesPerSecond), toClient: Link.slow(bytesPerSecond) })
const bytesThrough = (proxy: Proxy.Proxy) =>
  proxy.status().connections.reduce((sum, { bytesPassed }) => sum + bytesPassed.toTarget, 0)
const megabit = 125_000
const key = Buffer.from("k")

/** Opens three members, and then narrows the way to each follower. */
const narrowed = Effect.fnUntraced(function* (bytesPerSecond: number) {
  const listens = (yield* keptPorts(3)).map((port) => ({ host: "127.0.0.1", port }))
  const proxies = yield* Effect.forEach(listens, proxyTo)
  const text = proxies.map(({ address }, at) => `n${at + 1}=127.0.0.1:${address.port}`).join(",")
  const list = BootstrapList.parse(text)!
  // Shorter than the large entry's transfer, so that the test covers the time-out for silence too.
  const settings = { peerStallMillis: 3_000, proposalTimeoutMillis: 60_000 }
  const nodes = yield* Effect.forEach(
    listens,
    (listen, at) => TcpNode.open(list, at, new MemoryDisk(), { listen, settings }),
    { concurrency: "unbounded" }
  )
  const leads = () => nodes.find(({ engine }) => engine.intake()._tag === "Open")
  const isLevel = () =>
    nodes.every(({ applier }) => applier.position.index === leads()?.engine.status().lastIndex)
  yield* until(isLevel)
  const leader = leads()!
  const ways = proxies.filter((_, at) => nodes[at] !== leader)
  for (const way of ways) way.set(metered(bytesPerSecond))
  const followers = nodes.filter((node) => node !== leader)
  return { leader, followers, ways, before: leader.engine.status() }
})

describe("an entry that takes several election time-outs to arrive", () => {
  it.live("is sent once, causes no election, and confirms no read on its way", () =>
    Effect.gen(function* () {
      const { before, followers, leader, ways } = yield* narrowed(megabit)
      const value = Buffer.alloc(512 * Limits.kibibyte)
      const put = yield* Effect.forkScoped(leader.store.put(key, value))
      // After a reconnection the entry may wait for a probe, and a real heartbeat rightly goes first.
      yield* until(() => ways.every((way) => bytesThrough(way) > value.length / 8))
      // A lease's renewal needs the same confirmation.
      yield* Effect.eventually(Effect.delay(leader.engine.readIndex, 10))
      expect(followers.some(({ engine }) => engine.status().lastIndex > before.lastIndex)).toBe(
        true
      )
      expect(leader.engine.status()).toMatchObject({ role: "Leader", term: before.term })
      yield* Fiber.join(put)
      const passedBytes = ways.reduce((sum, way) => sum + bytesThrough(way), 0)
      expect(passedBytes).toBeGreaterThan(value.length)
      expect(passedBytes).toBeLessThan(1.2 * followers.length * value.length)
    }).pipe(Effect.scoped)
  )

  it.live("does not keep a leader that only trickles", () =>
    Effect.gen(function* () {
      const { followers, leader } = yield* narrowed(megabit / 10)
      yield* Effect.forkScoped(leader.store.put(key, Buffer.alloc(Limits.valueBytesMax)))
      yield* until(() => followers.some(({ engine }) => engine.status().role === "Leader"))
    }).pipe(Effect.scoped)
  )
})

it.live("a large entry gives signs of life even as the first message of a new connection", () =>
  Effect.gen(function* () {
    const [one, two] = [yield* openMember(1), yield* openMember(2)]
    const toTwo = yield* proxyTo(two.address)
    one.post.transport.setPeers([peerOf(2, toTwo.address.port)], allKnown)
    two.post.transport.setPeers([peerOf(1, one.address.port)], allKnown)
    const isConnected = () => one.post.transport.connections()[0]!.isConnected
    const heartbeat = numbered(1, 2, 7)
    yield* until(isConnected)
    one.post.transport.send([heartbeat])
    yield* until(() => two.post.messages.length > 0)
    toTwo.set(Link.cut)
    yield* until(() => !isConnected())
    toTwo.set(metered(megabit))
    yield* until(isConnected)
    const { from, term, to } = heartbeat
    const entries = [{ term, index: 1, kind: "normal", data: Buffer.alloc(256 * Limits.kibibyte) }]
    const previous = { term: 0, index: 0 }
    one.post.transport.send([{ _tag: "Append", from, to, term, previous, entries, commit: 0 }])
    yield* until(() => two.post.messages.some(({ _tag }) => _tag === "Append"))
    expect(two.post.messages).toContainEqual({ ...heartbeat, readPosition: 0 })
  }).pipe(Effect.scoped)
)

it.live(
  "a snapshot arrives although one of its chunks takes longer than the time-out for a stall",
  () =>
    Effect.gen(function* () {
      const settings = { peerStallMillis: 1_000 }
      const [one, two] = [yield* openMember(1, { settings }), yield* openMember(2, { settings })]
      const toTwo = yield* proxyTo(two.address)
      toTwo.set(metered(megabit))
      one.post.transport.setPeers([peerOf(2, toTwo.address.port)], allKnown)
      two.post.transport.setPeers([peerOf(1, one.address.port)], allKnown)
      yield* until(() => one.post.transport.connections()[0]!.isConnected)
      const chunk = Buffer.alloc(Limits.snapshotFrameBytesMax)
      const sizes: Array<number> = []
      two.post.takeIn = (_, bytes) =>
        Stream.runForEach(bytes, ({ length }) => Effect.sync(() => sizes.push(length)))
      yield* one.post.transport.sendSnapshot(installSnapshot(1, 2), Stream.make(chunk))
      expect(sizes).toEqual([chunk.length])
    }).pipe(Effect.scoped)
)
