/**
 * Kills `sealog encryption enable-raft-envelope` in the middle of the cutover (SPEC §12, §20). Processes
 * and files are real, but the node's disk delays the write of the marker until the test releases it.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as Process from "../support/ProcessSealog.ts"

const { json, sealog, serve, start, stop } = Process

const heldNode = BuiltPrograms.pathOf("test/support/ProcessHeldNode.ts")
const wrapper = [process.execPath, heldNode]

/** Starts a cutover and kills its client while the marker is still waiting for the disk. */
const killedInMidCutover = Effect.gen(function* () {
  const options = yield* Process.freshInPlaintext
  const node = yield* serve({ ...options, launch: { ...options.launch, wrapper } })
  const at = ["--endpoint", Endpoint.format(node.endpoint), "--json"]
  const client = yield* PlainClient.connect(node.endpoint)
  yield* client.put("k", "before")
  json(yield* sealog("encryption", "enable-storage-envelope", ...at))
  const operator = yield* start(["encryption", "enable-raft-envelope", ...at])
  yield* Effect.repeat(client.call("EncryptionStatus"), {
    while: ({ isBarrierClosed }) => !isBarrierClosed
  })
  const killed = yield* stop(operator, "SIGKILL")
  assert.deepInclude(killed, { signal: "SIGKILL", stdout: "" })
  assert.include(yield* client.call("EncryptionStatus"), { phase: 1, isBarrierClosed: true })
  return { options, node, at, client }
})

describe("a client that is killed in the middle of a cutover", () => {
  it.live("does not stop the cutover: the node finishes it, and a retry reports it as active", () =>
    Effect.gen(function* () {
      const { at, client, node } = yield* killedInMidCutover
      const putting = yield* Effect.forkChild(client.put("k", "during"), {
        startImmediately: true
      })
      const rival = yield* Effect.flip(client.call("EnableRaftEnvelope"))
      assert.strictEqual(rival._tag, "CutoverInFlight")
      // The command retries until the outcome of the cutover in flight is known.
      const waiting = yield* start(["encryption", "enable-raft-envelope", ...at])
      assert.isTrue((yield* client.call("EncryptionStatus")).isBarrierClosed)

      node.kill("SIGUSR2")
      yield* Fiber.join(putting)
      const now = yield* client.call("EncryptionStatus")
      assert.include(now, { phase: 2, isBarrierClosed: false, isWrapFlagSet: true })
      const retried = [
        yield* waiting.end,
        yield* sealog("encryption", "enable-raft-envelope", ...at)
      ]
      for (const answer of retried) {
        assert.deepInclude(json(answer) as object, {
          cutoverIndex: now.cutoverIndex,
          wasAlreadyActive: true
        })
      }
      const entry = yield* client.get("k")
      assert.strictEqual(Buffer.from(entry!.value).toString(), "during")
    })
  )

  it.live("can retry the cutover if the node is also killed and restarts in phase 1", () =>
    Effect.gen(function* () {
      const { node, options } = yield* killedInMidCutover
      yield* stop(node, "SIGKILL")
      const again = yield* serve(options)
      const client = yield* PlainClient.connect(again.endpoint)
      const entry = yield* client.get("k")
      assert.strictEqual(Buffer.from(entry!.value).toString(), "before")
      assert.include(yield* client.call("EncryptionStatus"), { phase: 1, isBarrierClosed: false })
      const at = ["--endpoint", Endpoint.format(again.endpoint), "--json"]
      const retried = json(yield* sealog("encryption", "enable-raft-envelope", ...at))
      assert.include(retried as object, { wasAlreadyActive: false })
      assert.include(yield* client.call("EncryptionStatus"), { phase: 2, isBarrierClosed: false })
    })
  )
})
