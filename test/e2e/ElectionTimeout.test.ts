/** `serve --election-timeout`, as a flag, as a variable, and as a line of a config file. */
import { writeFileSync } from "node:fs"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const serve = ["serve", "--listen", "127.0.0.1:0", "--election-timeout"]

it.live.each(["0.9s", "11", "3000ms"])("refuses the time-out %s", (text) =>
  Effect.map(Process.sealogProcess(...serve, text), (ended) =>
    Process.assertRefused(ended, /from 1s to 10s/)
  )
)

it.live("refuses the time-out together with --database", () =>
  Effect.map(
    Process.sealogProcess(...serve, "3s", "--database", "postgres://u@127.0.0.1:1/d"),
    (ended) => Process.assertRefused(ended, /--election-timeout does not go with --database/)
  )
)

it.live("a write and a read through single members outlast a failover of more than 10 s", () =>
  Effect.gen(function* () {
    const { all, fileOf } = yield* ProcessCluster.setUp(3)
    writeFileSync(fileOf("config"), "SEALOG_ELECTION_TIMEOUT=10s\n")
    const bootstrap = ProcessCluster.bootstrapFlags(all)
    const nodes = yield* Effect.all(
      [
        ProcessCluster.serveAt(all[0]!, [...bootstrap, "--election-timeout", "10s"]),
        ProcessCluster.serveAt(all[1]!, [...bootstrap, "--config", fileOf("config")]),
        ProcessCluster.serveAt(all[2]!, bootstrap, {
          environment: { SEALOG_ELECTION_TIMEOUT: "10" }
        })
      ],
      { concurrency: "unbounded" }
    )
    yield* Quiet.wait(nodes)
    const [first, second, third] = all.map(ProcessCluster.socketOf)
    yield* Process.succeed("kv", "put", "before", "kept", ...first!)
    expect(Process.json(yield* Process.sealog("status", "--json", ...first!))).toMatchObject({
      role: "Leader"
    })
    yield* Process.stop(nodes[0], "SIGKILL")
    const [, value] = yield* Effect.all(
      [
        Process.succeed("kv", "put", "during", "1", ...second!),
        Process.succeed("kv", "get", "before", ...third!)
      ],
      { concurrency: "unbounded" }
    )
    expect(value).toContain("kept")
  })
)
