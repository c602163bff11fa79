/**
 * SPEC §21: access control on a node that has not applied the newest grants. A lagging node serves a new
 * client. A removed member does not serve a client whose access was removed later.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, sealog, temporaryDirectory } from "../support/ProcessSealog.ts"

it.live(
  "a lagging node serves a client that was just granted access, and a removed node serves no client",
  () =>
    Effect.gen(function* () {
      const { placeOf, ...cluster } = yield* ProcessCluster.startWithKek()
      // Find the leader now. With access control on, nodes no longer reveal it to clients without access.
      const name = yield* cluster.follower
      const operator = ["--endpoint", join(placeOf(yield* cluster.leader).directory, "SOCKET")]
      const runOk = (...line: ReadonlyArray<string>) =>
        Effect.map(sealog(...line), (result) => {
          assert.strictEqual(result.code, 0, result.stderr)
          return result.stdout
        })
      // The first grant raises the level, which needs an answer from every member.
      const directory = yield* temporaryDirectory
      const fileOf = (name: string) => join(directory, name)
      const add = (name: string) =>
        runOk("access", "add", name, "--role", "write", "--out", fileOf(name), ...operator)
      yield* add("first")

      const at = placeOf(name).listen
      cluster.signal(name, "SIGSTOP")
      yield* add("app")
      cluster.signal(name, "SIGCONT")
      const large = fileOf("large")
      writeFileSync(large, Buffer.alloc(1024 * 1024 - 1, "v"))
      const app = ["--access", fileOf("app"), "--endpoint", at]
      yield* runOk("kv", "put", "k", "--file", large, ...app)
      // The leader may answer the put before this node has applied it, and a stale read does not wait.
      yield* Effect.repeat(sealog("kv", "get", "k", "--stale", ...app), {
        while: ({ stderr }) => stderr.includes("not found"),
        times: 100
      })
      assert.lengthOf(
        yield* runOk("kv", "get", "k", "--stale", ...app),
        readFileSync(large).length + 1
      )

      yield* runOk("member", "remove", name, ...operator)
      yield* runOk("access", "remove", "app", ...operator)
      const socket = ["--endpoint", join(placeOf(name).directory, "SOCKET")]
      // The node learns of its removal the next time it contacts the other members.
      yield* answered(
        Effect.map(sealog("status", "--json", ...socket), ({ stdout }) =>
          JSON.parse(stdout).unready?.reason === "Removed" ? true : undefined
        )
      )
      const staleRead = yield* sealog("kv", "get", "k", "--stale", ...app)
      assertRefused(staleRead, /was removed from the cluster; stop it.*\(NotLeader\)$/m)
      // The node's operator can still read its local data.
      yield* runOk("kv", "get", "k", "--stale", ...socket)
    })
)
