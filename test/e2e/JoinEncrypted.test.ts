/**
 * SPEC §15: a node that joins a cluster in phase 2 must first prove that it can use the cluster's keys. A
 * real process tries the wrong KEK, no KEK and the right KEK, all in the same directory.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

describe("joining a cluster whose log is sealed", () => {
  it.live(
    "requires the cluster's KEK, and the new member can then read, become the leader and encrypt writes",
    () =>
      Effect.gen(function* () {
        const places = yield* ProcessCluster.places(4)
        const members = places.slice(0, 3)
        const [one, newcomer] = [places[0]!, places[3]!]
        const { kekFile: right } = yield* Process.fresh
        const { kekFile: wrong } = yield* Process.fresh
        const flags = [...ProcessCluster.bootstrapFlags(members), "--kek-file", right]
        yield* Effect.forEach(members, (place) => ProcessCluster.serveAt(place, flags), {
          concurrency: "unbounded"
        })
        const at = ["--endpoint", one.listen]
        const sealog = (...given: ReadonlyArray<string>) => Process.sealog(...given, ...at)
        const done = (...given: ReadonlyArray<string>) =>
          Effect.map(sealog(...given), ({ code, stderr }) => assert.strictEqual(code, 0, stderr))
        yield* ProcessCluster.put(members, "k", "sealed")

        const add = ["member", "add", `n4=${newcomer.peer}`, "--learner"]
        /** Starts the newcomer and checks why it is refused once the leader knows it. */
        const refusedWith = Effect.fnUntraced(function* (reason: RegExp, ...kek: Array<string>) {
          const joining = yield* ProcessCluster.startAt(newcomer, [
            ...ProcessCluster.joinFlags(newcomer, one),
            ...kek
          ])
          yield* answered(
            Effect.map(sealog(...add), ({ code, stderr }) => {
              assert.notStrictEqual(code, 0)
              return reason.test(stderr) ? true : undefined
            })
          )
          joining.kill("SIGKILL")
          yield* joining.end
        })
        yield* refusedWith(
          /n4 cannot take part in this cluster: its KEK cannot decrypt/,
          "--kek-file",
          wrong
        )
        yield* refusedWith(
          /n4 cannot take part in this cluster: it has no key-encryption key; restart it/
        )

        // This source returns the right KEK at the start, and the wrong KEK from then on.
        const { kekFile: spare } = yield* Process.fresh
        const slot = yield* sealog("encryption", "slot", "add", "spare", "--kek-file", spare)
        assert.strictEqual(slot.code, 0, slot.stderr)
        yield* refusedWith(
          /its KEK cannot decrypt/,
          "--kek-command",
          `sh -c 'cat ${spare} && cp ${wrong} ${spare}'`
        )

        const joined = yield* ProcessCluster.startAt(newcomer, [
          ...ProcessCluster.joinFlags(newcomer, one),
          ...["--kek-file", right]
        ])
        // The command fails until the newcomer has introduced itself.
        yield* answered(Effect.map(sealog(...add), ({ code }) => code === 0 || undefined))
        yield* joined.firstLine
        assert.strictEqual(yield* ProcessCluster.get(newcomer, "k"), "sealed")
        yield* done("member", "promote", "n4")
        yield* done("leader", "transfer", "n4")
        yield* ProcessCluster.put([newcomer], "k", "sealed by n4")
        assert.strictEqual(yield* ProcessCluster.get(one, "k"), "sealed by n4")
        assert.isUndefined(joined.ended())
      })
  )
})
