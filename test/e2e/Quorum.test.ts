/** Without a majority, `status --check` exits with 1, and a failed command names the absent members. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, json, sealog, succeed } from "../support/ProcessSealog.ts"

it.live(
  "`status --check` and `kv get` fail and name the unreachable voters if the cluster has lost its quorum",
  () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.start()
      const at = ["--endpoint", cluster.placeOf("n1").listen]
      yield* cluster.end("n3", "SIGKILL")
      // On a busy machine, n2 may miss the time limit of one survey.
      const checked = yield* answered(
        Effect.map(sealog("status", "--check", ...at), (ended) =>
          ended.code === 0 ? ended : undefined
        )
      )
      expect(checked.stdout).toMatch(/n3 +voter +no answer/)

      yield* cluster.end("n2", "SIGKILL")
      const absence = "n1 cannot reach a quorum: 2 of 3 voters do not answer. Start n2, n3,"
      const failed = yield* sealog("status", "--check", "--json", ...at)
      expect(json(failed, 1)).toMatchObject({
        nodeName: "n1",
        error: "QuorumMissing",
        message: expect.stringContaining(absence)
      })
      expect(failed.stderr).toMatch(/^sealog: n1 cannot reach a quorum.* \(QuorumMissing\)\n$/)
      expect(JSON.parse(yield* succeed("status", "--json", ...at))).not.toHaveProperty("error")

      const read = yield* sealog("kv", "get", "k", "--json", ...at)
      assertRefused(read, new RegExp(`${absence}.* \\((NotLeader|Leader\\w+|ProposalTimedOut)\\)`))
    })
)
