/** SPEC §18: all that is stored comes under the active key while a cluster serves, and loses its leader. */

import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const valueCount = 3_000
const valueOf = (at: number) => `${at} `.repeat(200)

it.live(
  "`encryption rewrite` ends a rewrite whose leader was killed, and returns once every member has sealed its values",
  () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.startWithKek(inPlaintext)
      const client = yield* cluster.clientOf(...cluster.names)
      const numbers = Array.from({ length: valueCount }, (_, at) => at)
      const each = { concurrency: 64, discard: true } as const
      yield* Effect.forEach(numbers, (at) => client.put(`k${at}`, valueOf(at)), each)
      const address = cluster.endpointOf(cluster.names[0]!)
      const endpoint = ["--endpoint", `${address.host}:${address.port}`]
      const early = yield* Process.sealog("encryption", "rewrite", ...endpoint)
      Process.assertRefused(early, /`sealog encryption enable`/)
      yield* cluster.cutOver

      const begun = yield* client.call("RewriteByCopy")
      assert.isFalse(begun.wasAlreadyBegun)
      const leader = yield* cluster.leader
      yield* cluster.end(leader, "SIGKILL")
      yield* client.put("k7", "meanwhile")
      yield* cluster.restart(leader)
      const hasEnded = Effect.forEach(cluster.names, (name) =>
        Effect.flatMap(cluster.clientOf(name), ({ call }) =>
          Effect.map(call("EncryptionStatus"), ({ rewrite }) => (rewrite?.endedIndex ?? 0) !== 0)
        )
      )
      assert.deepStrictEqual(yield* hasEnded, [false, false, false])
      const done = Process.json(
        yield* Process.sealog("encryption", "rewrite", ...endpoint, "--json")
      ) as { keyId: number; endedIndex: number; seenCount: number; wasAlreadyBegun: boolean }
      assert.isTrue(done.wasAlreadyBegun)
      assert.strictEqual(done.keyId, begun.keyId)
      assert.isAtLeast(done.seenCount, valueCount)
      assert.strictEqual(done.endedIndex, begun.index)
      assert.deepStrictEqual(yield* hasEnded, [true, true, true])
      for (const at of numbers) {
        const found = yield* client.get(`k${at}`, { stale: true })
        assert.strictEqual(
          `${found && Buffer.from(found.value)}`,
          at === 7 ? "meanwhile" : valueOf(at)
        )
      }
      const table = yield* Process.sealog("encryption", "status", ...endpoint)
      assert.match(table.stdout, new RegExp(`done at index ${done.endedIndex}`))
    })
)
