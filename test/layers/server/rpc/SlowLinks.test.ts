/** SPEC §9: a slow connection stays open while it makes progress. The test's clock sets the link's speed. */
import type { Socket as NetSocket } from "node:net"
import { Writable } from "node:stream"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import * as RpcSerialization from "effect/rpc/RpcSerialization"
import * as TestClock from "effect/testing/TestClock"
import { kibibyte, mebibyte } from "../../../../src/domain/Limits.ts"
import type { Caller } from "../../../../src/domain/membership/access/AccessPolicy.ts"
import * as DirectMessage from "../../../../src/domain/server/api/DirectMessage.ts"
import { ConnectionBudget } from "../../../../src/domain/server/shares/ByteBudget.ts"
import * as TelemetryLive from "../../../../src/layers/base/telemetry/TelemetryLive.ts"
import * as DirectReader from "../../../../src/layers/base/wire/DirectReader.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as ClientConnections from "../../../../src/layers/server/rpc/ClientConnections.ts"
import * as ClientQuotas from "../../../../src/layers/server/rpc/ClientQuotas.ts"
import * as RequestReader from "../../../../src/layers/server/rpc/RequestReader.ts"
import * as ResponseBudget from "../../../../src/layers/server/rpc/ResponseBudget.ts"
import { AccessAdmin } from "../../../../src/services/membership/AccessAdmin.ts"
import { putOf } from "../../../support/DirectFrames.ts"
import { start } from "../../../support/Fibers.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"
import { openingOf } from "../../../support/PeerIdentities.ts"

const operator: Caller = { _tag: "Operator" }
const stranger: Caller = { _tag: "Client", pin: identityOf(1).pin }

const services = ClientConnections.layer.pipe(
  Layer.provideMerge(Layer.merge(ClientQuotas.layer, ResponseBudget.layer)),
  Layer.provideMerge(
    Layer.mergeAll(
      Layer.succeed(AccessAdmin, { current: () => new Map() } as never),
      NodeConfigLive.layer(),
      TelemetryLive.layer(openingOf(1)),
      RpcSerialization.layerSchemaBinary()
    )
  )
)

describe("a request that reaches a node in ten chunks", () => {
  /** Returns the tags of the messages that reach the RPC server, which answers every ping. */
  const upload = Effect.fnUntraced(function* (caller: Caller, bytes: number, pauseMillis: number) {
    const { decode, encode } = (yield* RpcSerialization.RpcSerialization).makeUnsafe()
    const payload = new Uint8Array(bytes)
    const frame = encode({ _tag: "Request", id: "1", tag: "KvPut", payload, headers: [] })!
    const link = yield* Queue.bounded<Uint8Array | string>(10)
    const reader = Effect.succeed({ pull: Queue.takeAll(link), upgrade: () => Effect.void })
    const { pull } = yield* (yield* RequestReader.make)({ reader }, { caller, socket: {} as never })
    const tags: Array<string> = []
    const record = Effect.map(pull, (frames) => {
      for (const message of frames.flatMap(decode)) tags.push((message as { _tag: string })._tag)
    })
    const server = yield* start(Effect.repeat(record, { until: () => tags.includes("Request") }))
    const pieceBytes = Math.ceil(frame.length / 10)
    for (let at = 0; at < frame.length; at += pieceBytes) {
      yield* Queue.offer(link, frame.slice(at, at + pieceBytes))
      while ((yield* Queue.size(link)) > 0) yield* Effect.yieldNow
      yield* TestClock.adjust(pauseMillis)
    }
    yield* Fiber.join(server)
    return tags
  }, Effect.provide(services))

  it.effect.each([kibibyte, mebibyte])(
    "makes the node send keep-alive messages while the chunks arrive slowly (size: %i bytes)",
    (bytes) =>
      Effect.map(upload(operator, bytes, 2_000), (tags) =>
        expect(tags).toEqual([...Array(8).fill("Ping"), "Request"])
      )
  )

  it.effect(
    "causes no keep-alive message if the chunks arrive quickly, or if its client has no access",
    () =>
      Effect.gen(function* () {
        expect(yield* upload(operator, mebibyte, 10)).toEqual(["Request"])
        expect(yield* upload(stranger, kibibyte, 2_000)).toEqual(["Request"])
      })
  )
})

describe("a direct message of 4 MiB", () => {
  const write = putOf("k", new Uint8Array(mebibyte - kibibyte))
  const message = DirectMessage.encode({
    _tag: "Writes",
    id: 1,
    writes: Array(4).fill(write),
    withExpiry: true
  })

  it.effect.each([
    { outcome: "arrives", bytesPerSecond: 110_000, otherCount: 0 },
    { outcome: "arrives", bytesPerSecond: 110_000, otherCount: 16 },
    { outcome: "is cut off", bytesPerSecond: 20_000, otherCount: 16 }
  ])(
    "$outcome at $bytesPerSecond bytes a second, while $otherCount other requests need the memory",
    ({ bytesPerSecond, otherCount, outcome }) =>
      Effect.gen(function* () {
        const read = yield* RequestReader.make
        const open = Effect.fnUntraced(function* (destroy: () => void) {
          const link = yield* Queue.bounded<Uint8Array | string>(10)
          const reader = Effect.succeed({ pull: Queue.takeAll(link), upgrade: () => Effect.void })
          const { pull } = yield* read(
            { reader },
            { caller: operator, socket: { destroy } as never }
          )
          return { link, pull }
        })
        const events: Array<string> = []
        const { link, pull } = yield* open(() => events.push("is cut off"))
        yield* start(Effect.forever(DirectReader.pullOf(pull, () => events.push("arrives") > 0)))
        for (let at = 0; at < message.length && events.length === 0; at += bytesPerSecond) {
          yield* Queue.offer(link, message.slice(at, at + bytesPerSecond))
          yield* TestClock.adjust(1_000)
          for (let count = 0; at === 0 && count < otherCount; count++) {
            const other = yield* open(() => {})
            yield* Queue.offer(other.link, Buffer.of(0xff, 0xff, 0xff, 0x03))
            yield* start(other.pull)
          }
        }
        expect(events[0]).toBe(outcome)
      }).pipe(Effect.provide(services))
  )
})

describe("a response of 4 MiB that takes 40 s or 80 s over a slow link", () => {
  it.effect.each([
    { outcome: "arrives", when: "its client keeps reading" },
    { outcome: "arrives", when: "another connection is at its own limit", busyConnections: 1 },
    { outcome: "arrives", when: "it keeps 1 Mbit/s", busyConnections: 9, pieceMillis: 2_500 },
    { outcome: "is cut off", when: "others wait for the node's memory", busyConnections: 9 },
    { outcome: "is cut off", when: "its client stops reading", piecesRead: 8 },
    { outcome: "is cut off", when: "its client has no access", caller: stranger }
  ])("$outcome if $when", ({ busyConnections = 0, caller = operator, outcome, ...pace }) =>
    Effect.gen(function* () {
      const { pieceMillis = 5_000, piecesRead = 16 } = pace
      const context = yield* Layer.build(services)
      const { accept, identified } = Context.get(context, ClientConnections.ClientConnections)
      const { reads } = Context.get(context, ResponseBudget.NodeBudgets)
      for (const busy of Array.from({ length: busyConnections }, () => new ConnectionBudget())) {
        for (const bytes of [8 * mebibyte, 1]) reads.take(busy, { bytes, granted: () => {} })
      }
      const unread: Array<() => void> = []
      const link = new Writable({ write: (_piece, _encoding, read) => void unread.push(read) })
      const socket = Object.assign(link, {
        bytesRead: 0,
        bytesWritten: 0,
        destroySoon: link.destroy
      }) as never as NetSocket & { bytesWritten: number }
      const response = yield* accept(socket, "client", (writes) =>
        identified(socket, caller, writes(socket).write(new Uint8Array(4 * mebibyte)))
      ).pipe(Effect.match({ onSuccess: () => "arrives", onFailure: () => "is cut off" }), start)
      for (let piece = 0; piece < 16; piece++) {
        yield* TestClock.adjust(pieceMillis)
        if (piece >= piecesRead) continue
        socket.bytesWritten += 256 * kibibyte
        unread.shift()?.()
      }
      expect(yield* Fiber.join(response)).toBe(outcome)
    })
  )
})
