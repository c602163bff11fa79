/** One end of a real connection writes through `SocketWriter` while the other reads, stalls or closes. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as MonotonicClock from "../../../../src/layers/base/runtime/MonotonicClock.ts"
import { SocketWriter } from "../../../../src/layers/base/socket/Writer.ts"
import * as Sockets from "../../../support/Sockets.ts"

const large = 16 * Limits.mebibyte

/** `near` writes to `far`, which reads unless it is paused. */
const connected = Effect.gen(function* () {
  const { address, ends } = yield* Sockets.listening
  const { socket } = yield* Sockets.connecting(address)
  const near = new SocketWriter(socket, yield* MonotonicClock.now)
  yield* Sockets.until(() => ends.length === 1)
  return { near, far: ends[0]! }
})

const begun = <A, E>(effect: Effect.Effect<A, E>) =>
  Effect.forkChild(effect, { startImmediately: true })

describe("SocketWriter", () => {
  it.live("sends concurrently written buffers whole and in order, whatever their sizes", () =>
    Effect.gen(function* () {
      const { far, near } = yield* connected
      const frames = [3, 700_000, 1, 0, 5_000_000, 12, 262_144, 7].map((size, at) =>
        Buffer.alloc(size, at + 1)
      )
      yield* Effect.forEach(frames, near.write, { concurrency: "unbounded" })
      const sent = Buffer.concat(frames)
      yield* Sockets.until(() => far.socket.bytesRead === sent.length)
      expect(far.bytes.equals(sent)).toBe(true)
      expect(near.waitsSince).toBeUndefined()
    })
  )

  it.live("waits for a peer that does not read, and fails once that peer disconnects", () =>
    Effect.gen(function* () {
      const { far, near } = yield* connected
      far.socket.pause()
      const writing = yield* begun(Effect.flip(near.write(Buffer.alloc(large))))
      const behind = yield* begun(Effect.flip(near.write(Buffer.alloc(1))))
      yield* Sockets.turns(100)
      expect(writing.pollUnsafe()).toBeUndefined()
      expect(near.waitsSince).toBeTypeOf("number")
      far.socket.resetAndDestroy()
      const failures = [yield* Fiber.join(writing), yield* Fiber.join(behind)]
      expect(failures.map(({ reason }) => reason._tag)).toEqual([
        "SocketWriteError",
        "SocketWriteError"
      ])
      expect(near.waitsSince).toBeUndefined()
    })
  )

  it.live(
    "fails a write on a closed connection at once, even if the writing fiber is uninterruptible",
    () =>
      Effect.gen(function* () {
        const { far, near } = yield* connected
        far.socket.resetAndDestroy()
        yield* Sockets.until(() => near.socket.closed)
        const write = Effect.uninterruptible(Effect.flip(near.write(Buffer.alloc(large))))
        expect((yield* write).reason._tag).toBe("SocketWriteError")
      })
  )

  it.live("closes the connection even if the peer does not read the last bytes", () =>
    Effect.gen(function* () {
      const { far, near } = yield* connected
      far.socket.pause()
      yield* begun(Effect.ignore(near.write(Buffer.alloc(large))))
      near.endSoon()
      yield* Sockets.until(() => near.socket.closed)
    })
  )
})
