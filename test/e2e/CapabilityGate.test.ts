/**
 * SPEC §14: before a cluster is encrypted, every member proves that it can use the keys. The test uses real
 * processes: one without a KEK, one with a different KEK, and one that is stopped.
 */

import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

describe("the capability check that precedes encryption", () => {
  it.live(
    "names every node that lacks the right KEK or does not answer, and allows the cutover once all nodes pass",
    () =>
      Effect.gen(function* () {
        const places = yield* ProcessCluster.places(3)
        const [one, two, three] = places as [
          ProcessCluster.Place,
          ProcessCluster.Place,
          ProcessCluster.Place
        ]
        const { kekFile: right } = yield* Process.fresh
        const { kekFile: wrong } = yield* Process.fresh
        const list = ProcessCluster.bootstrapFlags(places)
        const serve = (place: ProcessCluster.Place, ...kek: ReadonlyArray<string>) =>
          ProcessCluster.serveAt(place, [...list, ...kek], inPlaintext)
        const started = yield* Effect.all(
          [serve(one, "--kek-file", right), serve(two, "--kek-file", wrong), serve(three)],
          { concurrency: "unbounded" }
        )
        const at = ["--endpoint", one.listen]
        const sealog = (...given: ReadonlyArray<string>) => Process.sealog(...given, ...at)
        const letFirstLead = Effect.andThen(
          Quiet.wait(places),
          Process.succeed("leader", "transfer", "n1", ...at)
        )
        yield* letFirstLead

        const refused = yield* sealog("encryption", "enable-storage-envelope")
        Process.assertRefused(refused, /n2: its KEK cannot decrypt data keys \d+;/)
        Process.assertRefused(
          refused,
          /n3: it has no key-encryption key; restart it with --kek-file/
        )
        assert.notMatch(refused.stderr, /n1:/)
        const status = Process.json(yield* sealog("encryption", "status", "--json"))
        assert.deepInclude(status as object, { phase: 0, keys: [] })

        started[1].kill("SIGKILL")
        yield* started[1].end
        started[2].kill("SIGKILL")
        yield* started[2].end
        yield* serve(two, "--kek-file", right)
        const third = yield* serve(three, "--kek-file", right)
        yield* letFirstLead
        third.kill("SIGSTOP")
        const early = yield* sealog("encryption", "enable-raft-envelope", "--dry-run")
        Process.assertRefused(early, /`sealog encryption enable`/)
        const stopped = yield* sealog("encryption", "enable-storage-envelope")
        Process.assertRefused(stopped, /\(n3: it did not answer in time; [^;]*\);/)
        third.kill("SIGCONT")
        yield* answered(
          Effect.map(sealog("encryption", "enable-storage-envelope"), ({ code }) =>
            code === 0 ? true : undefined
          )
        )
        third.kill("SIGSTOP")
        const rehearsed = yield* sealog("encryption", "enable-raft-envelope", "--dry-run", "--json")
        assert.strictEqual(rehearsed.code, 1, "it would not be accepted")
        assert.match(rehearsed.stderr, /n3: it did not answer in time;/)
        const { error, nodes } = JSON.parse(rehearsed.stdout)
        assert.strictEqual(error, "CapabilityCheckFailed")
        const answers = nodes.map(({ answer }: { answer: string }) => answer)
        assert.deepStrictEqual(answers, ["ok", "ok", "Unreachable"])
        third.kill("SIGCONT")

        const able = yield* Process.sealog(
          "encryption",
          "enable-raft-envelope",
          "--dry-run",
          "--endpoint",
          two.listen
        )
        assert.strictEqual(able.code, 0, able.stderr)
        assert.match(able.stdout, /^n1 +\S+ +ok\nn2 +\S+ +ok\nn3 +\S+ +ok$/m)
        const untouched = Process.json(yield* sealog("encryption", "status", "--json"))
        assert.deepInclude(untouched as object, { phase: 1, cutoverIndex: 0 })
        const cutover = yield* sealog("encryption", "enable-raft-envelope")
        assert.strictEqual(cutover.code, 0, cutover.stderr)
        const done = yield* sealog("encryption", "enable-raft-envelope", "--dry-run")
        assert.strictEqual(done.code, 0)
        assert.match(done.stdout, /is enabled already/)
      })
  )
})
