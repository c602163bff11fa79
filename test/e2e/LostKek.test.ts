/** The KEK of a running cluster is lost, and an operator follows the messages and the manual. */
import * as Fs from "node:fs"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { until } from "../../scripts/processes/Cluster.ts"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import * as Expiry from "../../src/domain/store/expiry/Expiry.ts"
import { start } from "../support/CommandInProcess.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, json, sealog, stop, succeed } from "../support/ProcessSealog.ts"

const { get, put, serveAt, socketOf } = ProcessCluster

const loseKek = Effect.gen(function* () {
  const setting = yield* ProcessCluster.setUp(3)
  const { all, kek, kekFile } = setting
  const { nodes } = yield* ProcessCluster.founded(all, () => kek)
  yield* put(all, "password", "secret")
  Fs.rmSync(kekFile)
  return { ...setting, nodes, at: socketOf(all[0]!) }
})

it.live(
  "with the KEK and the majority lost, the advised export fills a new encrypted cluster",
  () =>
    Effect.gen(function* () {
      const { all, at, fileOf, kek, kekFile, nodes } = yield* loseKek
      const ttlMillis = 4_000
      yield* succeed("kv", "put", "later", "x", "--ttl", "1h", ...at)
      const later = json(yield* sealog("kv", "get", "later", "--json", ...at)) as {
        expiresAt: number
      }
      yield* succeed("kv", "put", "token", "x", "--ttl", `${ttlMillis / 1_000}`, ...at)
      yield* get(all[0]!, "token")
      for (const node of nodes.slice(1)) node.kill("SIGKILL")
      yield* Effect.sleep(ttlMillis + Expiry.graceMillis)
      yield* nodes[0]!.said(/event=KekFileUnreadable/)

      const file = fileOf("export")
      const [exported, ...refusals] = yield* Effect.all(
        [
          sealog("kv", "export", "--stale", "--out", file, "--json", ...at),
          sealog("status", "--check", ...at),
          sealog("snapshot", "save", "--out", fileOf("snapshot"), ...at),
          sealog("kv", "export", ...at),
          sealog("kv", "get", "token", "--stale", ...at),
          sealog("kv", "range", "--all", "--stale", ...at)
        ],
        { concurrency: "unbounded" }
      )
      const advice = /n1 cannot load its KEK .*stop nothing.*kv export --stale.*sealog recover/
      for (const refusal of refusals)
        expect(refusal).toMatchObject({ code: 1, stderr: expect.stringMatching(advice) })
      expect(yield* succeed("recover", "--help")).toContain("stop nothing")
      const warning = expect.stringContaining("expired keys")
      expect([json(exported), exported.stderr]).toMatchObject([{ count: 3, warning }, warning])

      const place = { ...all[1]!, directory: fileOf("new") }
      const atNew = socketOf(place)
      yield* succeed("kek", "generate", "--out", kekFile)
      yield* serveAt(place, kek)
      expect(json(yield* sealog("kv", "import", file, "--json", ...atNew))).toMatchObject({
        count: 3
      })
      expect(yield* succeed("kv", "range", "--keys-only", ...atNew)).toMatch(/^later\npassword\s*$/)
      expect(yield* get(place, "password")).toBe("secret")
      expect(json(yield* sealog("kv", "get", "later", "--json", ...atNew))).toMatchObject({
        expiresAt: later.expiresAt
      })
      yield* succeed("encryption", "audit", ...atNew)
    })
)

it.live("with the KEK and one member lost, a new KEK and `member replace` repair the cluster", () =>
  Effect.gen(function* () {
    const { all, at, fileOf, kek, kekFile, nodes } = yield* loseKek
    const third = all[2]!
    yield* stop(nodes[2]!, "SIGTERM")
    yield* succeed("kek", "generate", "--out", fileOf("kek"))
    const adding = yield* start([
      "encryption",
      "slot",
      "add",
      "new",
      "--kek-file",
      fileOf("kek"),
      ...at
    ])
    // The slot exists once the command waits for n3, which it does for 30 s.
    expect(yield* adding.errorLines(1)).toEqual([expect.stringContaining("n3")])
    Fs.copyFileSync(fileOf("kek"), kekFile)
    assertRefused(yield* (yield* ProcessCluster.startAt(third, kek)).end, /KekMismatch/)

    const { join } = yield* until(
      "replacement",
      Effect.map(sealog("member", "replace", "n3", "--json", ...at), (ended) =>
        ended.code === 0 ? (json(ended) as { readonly join: string }) : undefined
      )
    )
    expect((yield* adding.end).code).toBe(0)
    const flags = [...kek, "--join", join, "--peer-listen", third.peer]
    const newcomer = yield* serveAt({ ...third, directory: fileOf("n3") }, flags)
    yield* Quiet.wait([nodes[0]!, nodes[1]!, newcomer])
    yield* succeed("encryption", "rotate-kek", "new", ...kek, ...at)
    yield* succeed("snapshot", "save", "--out", fileOf("snapshot"), ...at)
    yield* succeed("snapshot", "verify", fileOf("snapshot"), ...kek)
    yield* stop(nodes[0]!, "SIGTERM")
    yield* serveAt(all[0]!, kek)
    for (const place of all) expect(yield* get(place, "password")).toBe("secret")
  })
)
