/** A node that serves has replayed its log: nobody is shown the state of an earlier moment. */
import { rm } from "node:fs/promises"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as StoppedDirectory from "../support/StoppedDirectory.ts"

const { serve, stop } = Process

/** Enough to replay that a client would be there before it is over. */
const putCount = 60
const value = "v".repeat(1_000_000)

describe("sealog serve after a crash", () => {
  it.live("says that it is ready when phase and values are those that were acknowledged", () =>
    Effect.gen(function* () {
      const options = yield* Process.fresh
      const first = yield* serve(options)
      const before = yield* RpcClientSocket.connect(first.endpoint)
      yield* before.enableStorageEnvelope
      for (let at = 0; at < putCount; at++) yield* before.put(`k${at}`, value)
      yield* before.enableRaftEnvelope
      yield* stop(first, "SIGKILL")
      // It was never written, as far as the disk knows.
      const { state } = StoppedDirectory.environments(options.directory)
      yield* Effect.promise(() => rm(state, { recursive: true }))

      const second = yield* serve(options)
      const after = yield* RpcClientSocket.connect(second.endpoint)
      const { phase, revision, role } = yield* after.status
      assert.deepEqual([phase, revision, role], [2, putCount, "Leader"])
      const found = yield* after.get(`k${putCount - 1}`, { stale: true })
      assert.strictEqual(found?.value.length, value.length)
      yield* stop(second, "SIGTERM")
    })
  )
})
