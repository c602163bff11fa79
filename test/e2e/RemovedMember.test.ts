/** SPEC §15: what clients and operators see of a removed member that keeps running or restarts. */
import { rm } from "node:fs/promises"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, sealog } from "../support/ProcessSealog.ts"

describe("a member that was removed", () => {
  it.live("reports its removal to callers, and explains how to rejoin", () =>
    Effect.gen(function* () {
      const { names, ...cluster } = yield* ProcessCluster.start()
      const leader = yield* cluster.leader
      const gone = names.find((name) => name !== leader)!
      const place = cluster.placeOf(gone)
      const [at, others] = [place.listen, cluster.placeOf(leader).listen]
      const put = yield* sealog("kv", "put", "k", "v", "--endpoint", others)
      assert.strictEqual(put.code, 0, put.stderr)
      // This read returns only after that node has applied the write.
      assert.strictEqual((yield* sealog("kv", "get", "k", "--endpoint", at)).stdout, "v\n")
      const removed = yield* sealog("member", "remove", gone, "--endpoint", others)
      assert.strictEqual(removed.code, 0, removed.stderr)
      assert.match(
        removed.stdout,
        /delete its data directory only once `sealog status --check` passes/
      )

      for (const request of [
        ["put", "k", "w"],
        ["get", "k"],
        ["delete", "k"]
      ]) {
        const refused = yield* sealog("kv", ...request, "--endpoint", at)
        assertRefused(refused, /was removed from the cluster; stop it.*\(NotLeader\)$/m)
      }
      const stale = yield* sealog("kv", "get", "k", "--stale", "--endpoint", at)
      assert.strictEqual(stale.stdout, "v\n", stale.stderr)
      const elsewhere = yield* sealog("kv", "get", "k", "--endpoint", `${at},${others}`)
      assert.strictEqual(elsewhere.stdout, "v\n", elsewhere.stderr)

      const wayBack =
        /was removed from the cluster; stop it.*member invite.*empty its data directory.*--join/
      yield* cluster.end(gone, "SIGTERM")
      yield* cluster.restart(gone)
      yield* cluster.said(gone, wayBack)
      yield* cluster.end(gone, "SIGTERM")
      const old = yield* cluster.join(place, leader)
      yield* old.said(wayBack)
      old.kill("SIGTERM")
      yield* old.end
      yield* Effect.promise(() => rm(place.directory, { recursive: true }))
      const back = yield* cluster.join(place, leader)
      yield* back.said(/run: sealog member add/)
      const add = ["member", "add", `${gone}=${place.peer}`, "--endpoint", others]
      const added = yield* sealog(...add)
      assert.strictEqual(added.code, 0, added.stderr)
      yield* back.firstLine
    })
  )

  it.live(
    "while it was the leader can be killed as soon as `member remove` returns, and the others still accept writes",
    () =>
      Effect.gen(function* () {
        const { names, ...cluster } = yield* ProcessCluster.start()
        const at = (name: (typeof names)[number]) => ["--endpoint", cluster.placeOf(name).listen]
        for (const [place, name] of names.slice(0, 2).entries()) {
          for (const line of [
            ["leader", "transfer", name],
            ["member", "remove", name]
          ]) {
            const { code, stderr } = yield* sealog(...line, ...at(name))
            assert.strictEqual(code, 0, stderr)
          }
          yield* cluster.end(name, "SIGKILL")
          const put = yield* sealog("kv", "put", "k", "v", ...at(names[place + 1]!))
          assert.strictEqual(put.code, 0, put.stderr)
        }
      })
  )
})
