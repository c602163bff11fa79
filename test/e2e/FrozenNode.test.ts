/**
 * SPEC §7, §9: a node stopped by SIGSTOP accepts connections but never answers. A client that knows other
 * endpoints fails over to them.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

describe("a node whose process is frozen", () => {
  it.live(
    "blocks neither commands that have it as their first endpoint nor clients that were connected to it",
    () =>
      Effect.gen(function* () {
        const { names, ...cluster } = yield* ProcessCluster.start()
        const leader = yield* cluster.leader
        const [follower, third] = names.filter((name) => name !== leader) as [NodeName, NodeName]
        const inTurn = [follower, leader, third].map((name) => cluster.placeOf(name).listen)
        const client = yield* PlainClient.connect(inTurn.map((at) => Endpoint.parse(at)!))
        yield* client.put("before", "1")
        assert.strictEqual(client.endpoint(), inTurn[0])

        cluster.signal(follower, "SIGSTOP")
        const at = ["--endpoint", inTurn.join(",")]
        const put = yield* Process.sealog("kv", "put", "k", "v", ...at)
        assert.strictEqual(put.code, 0, put.stderr)
        const result = yield* Process.sealog("kv", "get", "k", ...at)
        assert.strictEqual(result.stdout, "v\n", result.stderr)
        assert.isDefined(yield* client.get("before"))
        assert.deepStrictEqual(yield* client.put("after", "1"), { revision: 3 as never })
        cluster.signal(follower, "SIGCONT")
      })
  )
})
