/** SPEC §9: a client of a real cluster may send any request to any member. */

import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

describe("clients of a cluster", () => {
  it.live(
    "can write, read back linearizably and enable encryption, whichever member they are connected to",
    () =>
      Effect.gen(function* () {
        const { kekFile } = yield* Process.fresh
        const { endpoints, names, ...cluster } = yield* ProcessCluster.start({
          kekFile,
          launch: inPlaintext
        })
        const leader = yield* cluster.leader
        const clients = yield* Effect.forEach(endpoints, (endpoint) =>
          PlainClient.connect(endpoint)
        )
        const [follower, third] = clients.filter((_, at) => names[at] !== leader) as [
          PlainClient.Client,
          PlainClient.Client
        ]
        for (const [at, client] of clients.entries()) {
          assert.deepStrictEqual(yield* client.put("k", `${at}`), { revision: (at + 1) as never })
          const read = yield* third.get("k")
          assert.strictEqual(Buffer.from(read!.value).toString(), `${at}`)
        }
        const enabled = yield* follower.call("EnableStorageEnvelope")
        assert.isFalse(enabled.wasAlreadyActive)
        const { cutoverIndex, wasAlreadyActive } = yield* third.call("EnableRaftEnvelope")
        assert.isFalse(wasAlreadyActive)
        const again = yield* follower.call("EnableRaftEnvelope")
        assert.deepInclude(again, { cutoverIndex, wasAlreadyActive: true })
        assert.deepStrictEqual(yield* follower.put("k", "sealed"), { revision: 4 as never })
      })
  )
})
