/** SPEC §22, §23: commands that run until they are stopped resume after an outage of any length. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as Process from "../support/ProcessSealog.ts"

it.live(
  "a watcher, a lease and a lock waiter survive an outage longer than the client's deadline",
  () =>
    Effect.gen(function* () {
      const options = yield* Process.fresh
      const node = yield* Process.serve(options)
      const at = ["--endpoint", node.address]
      const begin = (...line: ReadonlyArray<string>) => {
        const behind = line.indexOf("--")
        const end = behind < 0 ? line.length : behind
        return NodeProcess.start([...line.slice(0, end), ...at, ...line.slice(end)])
      }
      const put = (value: string) => Process.succeed("kv", "put", "w", value, ...at)
      const granted = yield* Process.sealog("lease", "grant", "600", "--json", ...at)
      const { leaseId } = Process.json(granted) as { readonly leaseId: string }
      yield* Process.succeed("kv", "put", "leased", "v", "--lease", leaseId, ...at)

      const keeping = yield* begin("lease", "keep", leaseId)
      yield* keeping.firstLine
      const watching = yield* begin("kv", "watch", "w")
      yield* Effect.raceFirst(watching.firstLine, Effect.forever(put("before")))
      const inLine = (count: number) =>
        answered(
          Effect.map(Process.sealog("kv", "range", "--prefix", "job/", ...at), ({ stdout }) =>
            stdout.trim().split("\n").length === count && stdout !== "" ? true : undefined
          )
        )
      const holding = yield* begin("lock", "job", "--ttl", "600", "--", "sleep", "1000")
      yield* inLine(1)
      const waiting = yield* begin("lock", "job", "--ttl", "600", "--", "echo", "in")
      yield* inLine(2)

      yield* Process.stop(node, "SIGKILL")
      const waits = /retrying until there is an answer/
      yield* Effect.forEach([watching, waiting], ({ said }) => said(waits), { concurrency: 2 })
      yield* Process.serve({ ...options, listen: node.address })

      yield* put("after")
      const isTold = (lines: ReadonlyArray<string>) => lines.at(-1)?.endsWith("\tafter") === true
      for (let count = 2; !isTold(yield* watching.lines(count)); count++);
      holding.kill("SIGTERM")
      expect(yield* waiting.end).toMatchObject({ code: 0, stdout: "in\n" })
      expect(keeping.ended()).toBeUndefined()
      yield* Process.succeed("kv", "get", "leased", ...at)
    })
)
