/**
 * SPEC §21: what a client may do at a node that has not applied the newest grants: a new client is served
 * there, and a removed one is not served by a member that was removed before it.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../processes/Asking.ts"
import * as SealedCluster from "../support/ProcessSealedCluster.ts"
import { assertRefused, sealog, temporaryDirectory } from "../support/ProcessSealog.ts"

it.live("a node that lags serves a new client, and one that was removed serves no client", () =>
  Effect.gen(function* () {
    const { placeOf, ...cluster } = yield* SealedCluster.start()
    // With access control no node says who leads.
    const name = yield* cluster.follower
    const operator = ["--endpoint", join(placeOf(yield* cluster.leader).directory, "SOCKET")]
    const done = (...line: ReadonlyArray<string>) =>
      Effect.map(sealog(...line), (ended) => {
        assert.strictEqual(ended.code, 0, ended.stderr)
        return ended.stdout
      })
    yield* done("encryption", "enable-storage-envelope", ...operator)
    // The first grant raises the level, for which every member has to answer.
    const directory = yield* temporaryDirectory
    const fileOf = (name: string) => join(directory, name)
    const add = (name: string) =>
      done("access", "add", name, "--role", "write", "--out", fileOf(name), ...operator)
    yield* add("first")

    const at = placeOf(name).listen
    cluster.signal(name, "SIGSTOP")
    yield* add("app")
    cluster.signal(name, "SIGCONT")
    const large = fileOf("large")
    writeFileSync(large, Buffer.alloc(1024 * 1024 - 1, "v"))
    const app = ["--access", fileOf("app"), "--endpoint", at]
    yield* done("kv", "put", "k", "--file", large, ...app)
    assert.lengthOf(
      yield* done("kv", "get", "k", "--stale", ...app),
      readFileSync(large).length + 1
    )

    yield* done("member", "remove", name, ...operator)
    yield* done("access", "remove", "app", ...operator)
    const socket = ["--endpoint", join(placeOf(name).directory, "SOCKET")]
    // The others tell it when it speaks to them next.
    yield* answered(
      Effect.map(sealog("status", "--json", ...socket), ({ stdout }) =>
        JSON.parse(stdout).unready?.reason === "Removed" ? true : undefined
      )
    )
    const refused = yield* sealog("kv", "get", "k", "--stale", ...app)
    assertRefused(refused, /was removed from the cluster; stop it.*\(NotLeader\)$/m)
    // Its operator can still read what it has.
    yield* done("kv", "get", "k", "--stale", ...socket)
  })
)
