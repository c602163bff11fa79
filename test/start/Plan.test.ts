/** Tests the node plan, restart policy and log format of `npm start`. */
import { assert, describe, it } from "@effect/vitest"
import * as Plan from "../../scripts/start/Plan.ts"
import * as ReadableLine from "../../scripts/start/ReadableLine.ts"
import * as Restart from "../../scripts/start/Restart.ts"

describe("the local cluster that `npm start` configures", () => {
  it("has three nodes with separate ports and directories, and one bootstrap list", () => {
    const plan = Plan.planOf({ beginsInPlaintext: false, port: 7070, directory: "data" })
    const addresses = plan.nodes.flatMap(({ clients, metrics, peers }) => [clients, metrics, peers])
    assert.strictEqual(new Set(addresses).size, 9)
    assert.deepStrictEqual(
      plan.nodes.map(({ directory }) => directory),
      ["data/n1", "data/n2", "data/n3"]
    )
    assert.notInclude(addresses, "127.0.0.1:7080", "the default address of `sealog http`")
    const list = "n1=127.0.0.1:7075,n2=127.0.0.1:7076,n3=127.0.0.1:7077"
    for (const node of plan.nodes) {
      const args = Plan.serveArguments(plan, node)
      assert.strictEqual(args[args.indexOf("--bootstrap") + 1], list)
      assert.strictEqual(args[args.indexOf("--name") + 1], node.name)
    }
  })
})

describe("a node that exits under `npm start`", () => {
  it("is restarted after a kill or a crash, with a growing but bounded delay", () => {
    const pauses = [1, 2, 3, 4, 5, 6, 60].map((quickEnds) => {
      const decision = Restart.decide({ code: null, signal: "SIGKILL" }, quickEnds)
      assert(decision._tag === "Again")
      assert.include(decision.because, "SIGKILL")
      return decision.afterMillis
    })
    assert.deepStrictEqual(pauses, [500, 1_000, 2_000, 4_000, 8_000, 10_000, 10_000])
    assert.strictEqual(Restart.decide({ code: 134, signal: null }, 1)._tag, "Again")
  })

  it("is not restarted if it refused to start or halted", () => {
    for (const code of [1, 70]) {
      assert.strictEqual(Restart.decide({ code, signal: null }, 1)._tag, "Leave")
    }
  })
})

describe("a line of a node's diagnostic output under `npm start`", () => {
  it("is shown as its time, message and event-specific fields instead of as JSON", () => {
    const line = (level: string, annotations: object) =>
      JSON.stringify({
        message: "became leader",
        level,
        timestamp: "2026-11-21T11:28:51.116Z",
        annotations: { node: "n1", group: 0, event: "LeadershipGained", ...annotations },
        spans: {},
        fiberId: "#121"
      })
    assert.strictEqual(
      ReadableLine.readable(line("INFO", { term: 2, detail: "a b" })),
      "11:28:51.116  became leader  term=2  detail=a b"
    )
    assert.strictEqual(ReadableLine.readable(line("WARN", {})), "11:28:51.116  WARN  became leader")
  })

  it("is shown unchanged if it is not a JSON log record", () => {
    for (const line of ["sealog: refused", '{"message":', "", '{"ready":true}']) {
      assert.strictEqual(ReadableLine.readable(line), line)
    }
  })
})
