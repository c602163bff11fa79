/** SPEC §26: damage that keeps a scan from opening a view of the file is a finding too. */
import { readdirSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as FileDamage from "../damage-rounds/FileDamage.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { sealog, succeed } from "../support/ProcessSealog.ts"

it.live.each([
  ["root", "meta", "check"],
  ["name", "meta", "check"],
  ["root", "history", "check"],
  ["root", "kv", "check"],
  ["name", "kv", "check"],
  ["root", "history", "status"],
  ["name", "kv", "status"],
  ["root", "meta", "audit"]
] as const)(
  "a running member rebuilds its state if the %s field of its LMDB table `%s` is damaged and the `%s` command reads it",
  ([field, table, finder]) =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.start()
      const leader = yield* cluster.leader
      const at = ["--endpoint", cluster.placeOf(leader).listen]
      const victim = cluster.names.find((name) => name !== leader)!
      const { directory, listen } = cluster.placeOf(victim)
      yield* succeed("kv", "put", "k", "v", ...at)
      yield* succeed("kv", "get", "k", "--endpoint", listen)
      // A check makes each member write its rows to its file.
      yield* succeed("check", ...at)
      const generation = Math.max(...readdirSync(join(directory, "state")).map(Number))
      FileDamage.inflictOnEntry(join(directory, `state/${generation}/data.mdb`), table, field)

      if (finder === "status") yield* succeed("status", "--endpoint", listen)
      else if (finder === "audit") yield* sealog("encryption", "audit", ...at)
      else {
        const { stdout } = yield* sealog("check", "--json", ...at)
        expect(JSON.parse(stdout).members, stdout).toContainEqual(
          expect.objectContaining({ nodeName: victim, result: "damaged" })
        )
      }
      yield* cluster.said(victim, /event=DamageMarked.*reason=read/)
      yield* cluster.said(victim, /event=StateRebuilt/)
    })
)
