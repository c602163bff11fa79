/** How `sealog serve` starts, what it refuses, and how it stops. */

import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { serveArguments } from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Process from "../support/ProcessSealog.ts"

const { assertRefused, sealogProcess, serve, stop } = Process

describe("sealog serve", () => {
  it.live(
    "prints one line when it is ready, exits with 0 on SIGTERM, and still has its data after a restart",
    () =>
      Effect.gen(function* () {
        const options = yield* Process.fresh
        const node = yield* serve(options)
        assert.deepStrictEqual(JSON.parse(node.readyLine), { ready: true, listen: node.address })
        assert.isAbove(node.endpoint.port, 0)
        const client = yield* PlainClient.connect(node.endpoint)
        yield* client.put("kept", "over a stop")
        const ended = yield* stop(node, "SIGTERM")
        assert.deepStrictEqual(
          { code: ended.code, stdout: ended.stdout },
          { code: 0, stdout: `${node.readyLine}\n` }
        )

        const again = yield* serve(options)
        const reader = yield* PlainClient.connect(again.endpoint)
        assert.strictEqual(
          Buffer.from((yield* reader.get("kept"))!.value).toString(),
          "over a stop"
        )
        assert.strictEqual((yield* reader.call("AdminStatus")).bootCount, 2)
        assert.strictEqual((yield* stop(again, "SIGINT")).code, 0)
      })
  )

  it.live("survives SIGKILL in phase 2 and reads everything back", () =>
    Effect.gen(function* () {
      const options = yield* Process.freshInPlaintext
      const node = yield* serve(options)
      const client = yield* PlainClient.connect(node.endpoint)
      yield* client.put("before", "plain")
      yield* client.call("EnableStorageEnvelope")
      const { cutoverIndex } = yield* client.call("EnableRaftEnvelope")
      yield* client.put("after", "sealed")
      assert.strictEqual((yield* stop(node, "SIGKILL")).signal, "SIGKILL")

      const again = yield* serve(options)
      const reader = yield* PlainClient.connect(again.endpoint)
      assert.strictEqual(Buffer.from((yield* reader.get("before"))!.value).toString(), "plain")
      assert.strictEqual(Buffer.from((yield* reader.get("after"))!.value).toString(), "sealed")
      const { cutoverIndex: kept, phase } = yield* reader.call("EncryptionStatus")
      assert.deepStrictEqual({ kept, phase }, { kept: cutoverIndex, phase: 2 })
      yield* stop(again, "SIGTERM")

      // The node is now encrypted, so it starts only with its own KEK.
      const { directory, nodeName } = options
      const start = ["serve", "--data-dir", directory, "--listen", "127.0.0.1:0", "--name"]
      const { kekFile: otherKek } = yield* Process.fresh
      // Run these one at a time, because each locks the directory.
      const without = yield* sealogProcess(...start, nodeName)
      const wrong = yield* sealogProcess(...start, nodeName, "--kek-file", otherKek)
      const absent = yield* sealogProcess(
        ...start,
        nodeName,
        "--kek-file",
        join(directory, "absent")
      )
      assertRefused(without, /key-encryption key|KEK/)
      assertRefused(wrong, /cannot decrypt (the node's private key|data keys).*KekMismatch/)
      assertRefused(absent, /absent/)
    })
  )

  it.live("refuses a locked or foreign directory, an unusable address and an invalid name", () =>
    Effect.gen(function* () {
      const options = yield* Process.fresh
      const { directory, nodeName } = options
      const node = yield* serve(options)
      const start = (data: string, listen: string, name = nodeName) =>
        sealogProcess("serve", "--data-dir", data, "--listen", listen, "--name", name)
      const unused = `${directory}-unused`
      const [second, everywhere, portInUse, badName, badListen] = yield* Effect.all(
        [
          start(directory, "127.0.0.1:0"),
          start(unused, "0.0.0.0:0"),
          start(`${unused}-too`, node.address),
          start(unused, "127.0.0.1:0", "no blanks"),
          start(unused, "7000")
        ],
        { concurrency: 3 }
      )
      assertRefused(second, /in use by another process/)
      assertRefused(everywhere, /--kek-file, or listen on a loopback address/)
      assertRefused(portInUse, /cannot listen on .*EADDRINUSE/)
      assertRefused(badName, /--name/)
      assertRefused(badListen, /--listen/)
      assert.strictEqual((yield* stop(node, "SIGTERM")).code, 0)
      const another = yield* sealogProcess(...serveArguments({ ...options, nodeName: "b" }))
      assertRefused(another, /belongs to node a/)
    })
  )
})
