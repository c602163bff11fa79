/** A node replays its log before it serves, so no client sees an earlier state. */
import { rm } from "node:fs/promises"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as StoppedDirectory from "../support/StoppedDirectory.ts"

const { serve, stop } = Process

/** The replay must take long enough that a client could connect before it ends. */
const putCount = 60
const value = "v".repeat(1_000_000)

describe("sealog serve after a crash", () => {
  it.live(
    "reports ready only once replaying its log has restored the encryption phase and every acknowledged value",
    () =>
      Effect.gen(function* () {
        const options = yield* Process.freshInPlaintext
        const first = yield* serve(options)
        const before = yield* PlainClient.connect(first.endpoint)
        yield* before.call("EnableStorageEnvelope")
        for (let at = 0; at < putCount; at++) yield* before.put(`k${at}`, value)
        yield* before.call("EnableRaftEnvelope")
        yield* stop(first, "SIGKILL")
        // Remove the state, as if it had never reached the disk.
        const { state } = StoppedDirectory.environments(options.directory)
        yield* Effect.promise(() => rm(state, { recursive: true }))

        const second = yield* serve(options)
        const after = yield* PlainClient.connect(second.endpoint)
        const { phase, revision, role } = yield* after.call("AdminStatus")
        assert.deepEqual([phase, revision, role], [2, putCount, "Leader"])
        const entry = yield* after.get(`k${putCount - 1}`, { stale: true })
        assert.strictEqual(entry?.value.length, value.length)
        yield* stop(second, "SIGTERM")
      })
  )
})
