/** `sealog serve` stops on request whatever its clients do, and frees the memory that they used (SPEC §9). */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Limits from "../../src/domain/Limits.ts"
import { memoryOf } from "../support/HostileSockets.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as UnreadingClient from "../support/UnreadingClient.ts"

const requestCount = 1_500

/** Starts a node with a 20 kB value, and connects a client that reads its answers. */
const serving = Effect.gen(function* () {
  const node = yield* Process.serve(yield* Process.fresh)
  const client = yield* PlainClient.connect(node.endpoint)
  yield* client.put("large", new Uint8Array(20_000))
  /**
   * Connects a client that never reads. Returns once the node has its requests and is writing the answers.
   */
  const unread = Effect.gen(function* () {
    const other = yield* UnreadingClient.connecting(node.endpoint)
    other.get("large", requestCount)
    other.ping()
    // Requests are answered in order of arrival, so these reads wait for the requests above.
    yield* client.get("large")
    yield* client.get("large")
    return other
  })
  return { node, client, unread }
})

describe("sealog serve, on SIGTERM,", () => {
  it.live("exits with 0 even if a client was killed earlier with responses still unread", () =>
    Effect.gen(function* () {
      const { client, node, unread } = yield* serving
      ;(yield* unread).kill()
      yield* client.get("large")
      assert.strictEqual((yield* Process.stop(node, "SIGTERM")).code, 0)
    })
  )

  it.live("exits even if a connected client reads none of its responses", () =>
    Effect.gen(function* () {
      const { node, unread } = yield* serving
      yield* unread
      node.kill("SIGTERM")
      yield* node.said(/Draining/)
      // A second signal does not change the outcome.
      assert.strictEqual((yield* Process.stop(node, "SIGTERM")).code, 0)
    })
  )
})

describe("sealog serve", () => {
  it.live("frees the memory that it held for clients that were killed", () =>
    Effect.gen(function* () {
      const { client, node, unread } = yield* serving
      const memoryAfter = Effect.fnUntraced(function* (killed: number) {
        for (let at = 0; at < killed; at++) {
          ;(yield* unread).kill()
          yield* client.get("large")
        }
        return memoryOf(node.pid) ?? 0
      })
      // The first round lets the node's heap grow to its working size.
      const before = yield* memoryAfter(8)
      assert.isBelow((yield* memoryAfter(8)) - before, 96 * Limits.mebibyte)
    })
  )
})
