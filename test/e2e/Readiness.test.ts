/**
 * Checks `/readyz` and `sealog status` while a node waits to join, while it is a member, after a restart,
 * and after its removal.
 */
import { rm } from "node:fs/promises"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as Cluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

interface Answer {
  readonly status: number
  readonly text: string
}

const readiness = (port: number): Effect.Effect<Answer> =>
  Effect.promise(async () => {
    const answer = await fetch(`http://127.0.0.1:${port}/readyz`).catch(() => undefined)
    return { status: answer?.status ?? 0, text: (await answer?.text()) ?? "" }
  })

/** Polls `/readyz` until the answer matches. */
const until = (port: number, expected: RegExp) =>
  Effect.repeat(readiness(port), { until: ({ text }) => expected.test(text) })

describe("the readiness probe", () => {
  it.live(
    "fails after a restart until the member has reached a leader, and never says `starting` again",
    () =>
      Effect.gen(function* () {
        const all = yield* Cluster.places(2)
        const [port] = yield* keptPorts(1)
        const flags = Cluster.bootstrapFlags(all)
        const founders = yield* Cluster.serveAll(all)
        for (const place of all) yield* Cluster.put([place], "a", "1")
        for (const place of all) yield* Cluster.get(place, "a")
        for (const node of founders) yield* Process.stop(node, "SIGTERM")

        yield* Cluster.serveAt(all[0]!, [...flags, "--metrics-listen", `127.0.0.1:${port}`])
        const alone = yield* readiness(port!)
        assert.strictEqual(alone.status, 503)
        assert.match(alone.text, /^(starting|NoLeader)/)
        const health = yield* Effect.promise(() => fetch(`http://127.0.0.1:${port}/healthz`))
        assert.strictEqual(health.status, 200)

        const second = yield* Cluster.serveAt(all[1]!, flags)
        yield* until(port!, /^ok$/m)
        yield* Process.stop(second, "SIGKILL")
        assert.match((yield* readiness(port!)).text, /^(ok|NoLeader)/)
      })
  )

  it.live("passes as soon as a single node has printed its ready line", () =>
    Effect.gen(function* () {
      const { all, kek } = yield* Cluster.setUp(1)
      const [port] = yield* keptPorts(1)
      const flags = [...kek, "--metrics-listen", `127.0.0.1:${port}`]
      for (const start of ["first", "second"]) {
        const node = yield* Cluster.serveAt(all[0]!, flags)
        assert.strictEqual((yield* readiness(port!)).text, "ok\n", `the ${start} start`)
        yield* Process.stop(node, "SIGTERM")
      }
    })
  )

  it.live(
    "reports a node as waiting to join, ready or removed, even if it was removed while down",
    () =>
      Effect.gen(function* () {
        const [first, second] = yield* Cluster.places(2)
        const [port] = yield* keptPorts(1)
        const metrics = ["--metrics-listen", `127.0.0.1:${port}`]
        yield* Cluster.serveAt(first!, ["--peer-listen", first!.peer])
        const at = ["--endpoint", first!.listen]
        const joining = yield* Cluster.startAt(second!, [
          ...Cluster.joinFlags(second!, first!),
          ...metrics
        ])

        const waiting = yield* until(port!, /received the request to join/)
        assert.strictEqual(waiting.status, 503)
        assert.match(waiting.text, /^AdmissionWaiting: .*sealog member add n2=/)
        const invitation = `n2 is waiting to join: sealog member add n2=${second!.peer}\n`
        assert.include((yield* Process.sealog("status", ...at)).stdout, invitation)

        // Add the node as a learner, so that the cluster keeps its quorum without it.
        yield* Cluster.addMember(first!, second!, ["--learner"])
        yield* joining.firstLine
        assert.deepStrictEqual(yield* until(port!, /^ok$/m), { status: 200, text: "ok\n" })
        assert.notInclude((yield* Process.sealog("status", ...at)).stdout, "is waiting to join")

        const remove = Effect.map(
          Process.sealog("member", "remove", "n2", ...at),
          ({ code, stderr }) => assert.strictEqual(code, 0, stderr)
        )
        // The node is removed while it is down, so it can learn of its removal only from its peers.
        assert.strictEqual((yield* Process.stop(joining, "SIGTERM")).code, 0)
        yield* remove
        const refused = yield* Cluster.serveAt(second!, metrics)
        assert.strictEqual((yield* until(port!, /^Removed: .*data directory/)).status, 503)
        yield* Process.stop(refused, "SIGTERM")

        yield* Effect.promise(() => rm(second!.directory, { recursive: true }))
        const again = yield* Cluster.startAt(second!, [
          ...Cluster.joinFlags(second!, first!),
          ...metrics
        ])
        yield* Cluster.addMember(first!, second!)
        yield* again.firstLine
        yield* remove
        assert.strictEqual((yield* until(port!, /^Removed: .*data directory/)).status, 503)
        const status = yield* Process.sealog("status", "--endpoint", second!.listen, "--json")
        assert.nestedPropertyVal(Process.json(status), "unready.reason", "Removed")
      })
  )
})
