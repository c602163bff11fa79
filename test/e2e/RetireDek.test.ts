/** SPEC §18: a key can be retired once no member has data sealed under it. Afterwards it decrypts nothing. */
import { readFileSync, writeFileSync } from "node:fs"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as AccessFile from "../../src/domain/membership/access/AccessFile.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

it.live(
  "`retire-dek` refuses a DEK that is active or still encrypts data, and removes it permanently once nothing needs it",
  () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.startWithKek()
      const client = yield* cluster.clientOf(...cluster.names)
      yield* client.put("k", "under the old key")
      const { replacedKeyId: old } = yield* client.call("RotateDek", { purpose: "storage" })
      const endpoint = ["--endpoint", cluster.endpoints.map(Endpoint.format).join()]
      const encryption = (...given: ReadonlyArray<string>) =>
        Process.sealog("encryption", ...given, ...endpoint)
      const { keys } = yield* client.call("EncryptionStatus")
      const active = keys.find((key) => key.isActive && key.purpose === "storage")!.id

      Process.assertRefused(yield* encryption("retire-dek", "1"), /the cluster has no key 1/)
      Process.assertRefused(yield* encryption("retire-dek", `${active}`), /active storage key/)
      const needed = yield* encryption("retire-dek", `${old}`)
      Process.assertRefused(
        needed,
        /n1 has 1 values sealed under this key.*n2 has 1 values.*n3 has 1 values/
      )

      const rewritten = yield* encryption("rewrite")
      assert.strictEqual(rewritten.code, 0, rewritten.stderr)
      // A member that does not answer may still need the key.
      const away = yield* cluster.follower
      yield* cluster.end(away, "SIGKILL")
      const absent = yield* encryption("retire-dek", `${old}`)
      Process.assertRefused(
        absent,
        new RegExp(`${away} does not answer and might still need this key`)
      )
      yield* cluster.restart(away)
      yield* cluster.holds(away, "k", "under the old key")

      const retired = yield* Effect.repeat(encryption("retire-dek", `${old}`), {
        until: ({ code }) => code === 0,
        times: 20
      })
      assert.strictEqual(retired.code, 0, retired.stderr)
      // The entries that the log retains for lagging members must not keep an old key in use forever.
      const { replacedKeyId: oldRaft } = yield* client.call("RotateDek", { purpose: "raft" })
      const inLog = yield* encryption("retire-dek", `${oldRaft}`)
      Process.assertRefused(
        inLog,
        /log entries sealed under this key, so run `sealog encryption scrub --again`/
      )
      const scrubbed = yield* encryption("scrub", "--again")
      assert.strictEqual(scrubbed.code, 0, scrubbed.stderr)
      const gone = yield* encryption("retire-dek", `${oldRaft}`)
      assert.strictEqual(gone.code, 0, gone.stderr)

      yield* Effect.forEach(cluster.names, (name) => cluster.end(name, "SIGKILL"))
      yield* Effect.forEach(cluster.names, (name) => cluster.restart(name), {
        concurrency: "unbounded"
      })
      const again = yield* cluster.clientOf(...cluster.names)
      const entry = yield* again.get("k")
      assert.strictEqual(`${entry && Buffer.from(entry.value)}`, "under the old key")
      const keyIds = (yield* again.call("EncryptionStatus")).keys.map(({ id }) => id)
      assert.notInclude(keyIds, old)
    })
)

it.live(
  "`retire-dek` refuses a DEK while a client still uses an access file that depends on it, even alongside an updated file",
  () =>
    Effect.gen(function* () {
      const { all, fileOf, kek } = yield* ProcessCluster.setUp(1)
      const [place] = all as [ProcessCluster.Place]
      yield* ProcessCluster.serveAt(place, kek)
      const operator = ProcessCluster.socketOf(place)
      const { keys } = Process.json(
        yield* Process.sealog("encryption", "status", "--json", ...operator)
      ) as { readonly keys: ReadonlyArray<{ readonly id: number; readonly purpose: string }> }
      const old = `${keys.find(({ purpose }) => purpose === "storage")!.id}`
      const [before, after] = [fileOf("before"), fileOf("after")]
      yield* Process.succeed(
        "access",
        "add",
        "shop",
        "--role",
        "write",
        "--out",
        before,
        ...operator
      )

      const file = AccessFile.parse(readFileSync(before))!
      const client = yield* PlainClient.connect(file.endpoints, { credentials: file })
      yield* client.put("k", "v")
      const renewed = yield* Process.sealog("access", "renew-key", "--json", ...operator)
      const { fingerprint } = Process.json(renewed) as { readonly fingerprint: string }
      yield* Process.succeed("encryption", "rewrite", ...operator)
      const parsed = JSON.parse(readFileSync(before, "utf8")) as object
      writeFileSync(after, JSON.stringify({ ...parsed, fingerprint }), { mode: 0o600 })
      yield* Process.succeed("kv", "get", "k", "--access", after)
      const refused = yield* Process.sealog("encryption", "retire-dek", old, ...operator)
      Process.assertRefused(refused, /access files of shop .*--lock-out/)
      yield* client.put("k", "still there")
    })
)
