/** SPEC §6: a node that cannot register stays a follower, and every report for operators gives the reason. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as PrometheusText from "../support/PrometheusText.ts"
import * as StoppedDirectory from "../support/StoppedDirectory.ts"

const { json, sealog, serve, stop } = Process

/** Starts a node that serves as a follower and refuses to lead. It was the leader in an earlier run. */
const renouncedNode = Effect.gen(function* () {
  const options = { ...(yield* Process.fresh), flags: ["--metrics-listen", "127.0.0.1:0"] }
  const first = yield* serve(options)
  const status = yield* sealog("status", "--endpoint", first.address)
  assert.notMatch(status.stdout, /candidacy/)
  yield* stop(first, "SIGTERM")
  const rewritten = yield* StoppedDirectory.rewriteEpochs(
    options.directory,
    () => Limits.localEpochMax
  )
  assert.strictEqual(rewritten, 1)
  const node = yield* serve(options)
  const client = yield* PlainClient.connect(node.endpoint)
  const renounced = yield* client.call("AdminStatus")
  return { node, client, renounced, metrics: JSON.parse(node.readyLine).metrics as string }
})

it.live(
  "a node that has exhausted its local epochs reports in its status and in an event that it has renounced leadership",
  () =>
    Effect.gen(function* () {
      const { node, renounced } = yield* renouncedNode
      const reason = "LocalEpochExhausted"
      assert.deepInclude(renounced, { role: "Follower", candidacyRenounced: reason } as const)
      const text = yield* sealog("status", "--endpoint", node.address)
      assert.match(text.stdout, /\ncandidacy: +renounced \(LocalEpochExhausted\).*`sealog recover`/)
      assert.notInclude(text.stdout, "rotate")
      const answer = json(yield* sealog("status", "--endpoint", node.address, "--json"))
      assert.deepInclude(answer, { candidacyRenounced: reason })
      const { stderr } = yield* stop(node, "SIGTERM")
      assert.match(stderr, / level=ERROR .* event=CandidacyRenounced reason=LocalEpochExhausted\n/)
    })
)

it.live(
  "a node that drains after SIGTERM serves metrics, and answers /healthz with `stopping`, until its last request has finished",
  () =>
    Effect.gen(function* () {
      const { client, metrics, node } = yield* renouncedNode
      const fetched = (path: string) =>
        Effect.promise(async () => await (await fetch(`http://${metrics}${path}`)).text())
      const refusals = Effect.map(fetched("/metrics"), (text) =>
        PrometheusText.valueOf(PrometheusText.parse(text), "sealog_proposal_refusals_total", {
          reason: "NotLeader"
        })
      )
      // The server retries until the proposal times out, so the put stays in flight for 10 s.
      const put = yield* Effect.forkChild(Effect.exit(client.put("k", "v")), {
        startImmediately: true
      })
      yield* Effect.repeat(refusals, { until: (count) => count > 0 })
      assert.strictEqual(yield* fetched("/healthz"), "ok\n")
      node.kill("SIGTERM")
      yield* Effect.repeat(fetched("/healthz"), { until: (text) => text === "stopping\n" })
      assert.isAbove(yield* refusals, 0)
      assert.isUndefined(put.pollUnsafe(), "it is not answered yet")
      const exit = yield* Fiber.join(put)
      assert.isTrue(Exit.isFailure(exit))
      const ended = yield* node.end
      assert.strictEqual(ended.code, 0, ended.stderr)
      assert.match(ended.stderr, /event=Draining\n[^\n]* event=Stopping\n$/)
    })
)
