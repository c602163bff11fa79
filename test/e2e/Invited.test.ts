/** SPEC §15: real processes found a cluster with a shared secret, and accept each invitation only once. */

import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { atLevel } from "../../scripts/processes/NodeProcess.ts"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, json, sealog, stop } from "../support/ProcessSealog.ts"

const { get, places, put, serveAt, startAt } = ProcessCluster

const live = (name: string, body: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(name, () => Effect.scoped(body()))

describe("the admission of nodes to a cluster", () => {
  live(
    "uses node keys from the first entry on if the cluster was founded with a secret, and admits one node per invitation",
    () =>
      Effect.gen(function* () {
        const all = yield* places(5)
        const [one, two, , four, five] = all as ReadonlyArray<ProcessCluster.Place> as [
          ProcessCluster.Place,
          ProcessCluster.Place,
          ProcessCluster.Place,
          ProcessCluster.Place,
          ProcessCluster.Place
        ]
        const { flags, nodes, secret } = yield* ProcessCluster.founded(all.slice(0, 3))
        const again = yield* sealog("secret", "generate", "--out", secret)
        assertRefused(again, /cannot create the secret file .*EEXIST/)
        yield* put([two], "greeting", "hello")
        const status = yield* sealog("status", "--json", "--endpoint", two.listen)
        expect(json(status)).toMatchObject({ level: Level.newest })

        const join = ["--join", yield* ProcessCluster.invited(two), "--peer-listen", four.peer]
        yield* serveAt(four, join)
        expect(yield* get(four, "greeting")).toBe("hello")
        const second = yield* startAt(five, ["--join", join[1]!, "--peer-listen", five.peer])
        const refused = yield* second.end
        assert.strictEqual(refused.code, 1)
        expect(refused.stderr).toMatch(/its invitation has been used/)

        // A member forgets its invitations when it restarts.
        const unused = yield* ProcessCluster.invited(one)
        yield* stop(nodes[0]!, "SIGTERM")
        yield* serveAt(one, flags)
        const late = yield* startAt(five, ["--join", unused, "--peer-listen", five.peer])
        expect((yield* late.end).stderr).toMatch(/create a new one: sealog member invite/)
        yield* serveAt(five, [
          "--join",
          yield* ProcessCluster.invited(one),
          "--peer-listen",
          five.peer
        ])
        yield* Quiet.wait(all)
        const list = yield* sealog("member", "list", "--json", "--endpoint", five.listen)
        expect(json(list)).toMatchObject({ members: Array(5).fill({ role: "voter" }) })
      })
  )

  live("needs the --bootstrap-secret file only for the founding, not for later starts", () =>
    Effect.gen(function* () {
      const all = yield* places(1)
      const flags = [...ProcessCluster.bootstrapFlags(all), "--bootstrap-secret", "/nowhere"]
      const refused = yield* (yield* startAt(all[0]!, flags)).end
      assert.strictEqual(refused.code, 1)
      expect(refused.stderr).toMatch(/--bootstrap-secret \/nowhere .*there is no such file/)
      const { nodes } = yield* ProcessCluster.founded(all)
      yield* stop(nodes[0]!, "SIGTERM")
      yield* serveAt(all[0]!, flags)
    })
  )

  live(
    "by `member invite` is refused at format level 1, where members have no node keys, and allowed after `upgrade finish`",
    () =>
      Effect.gen(function* () {
        const [one] = (yield* places(1)) as [ProcessCluster.Place]
        const first = yield* serveAt(one, ["--peer-listen", one.peer], atLevel(Level.first))
        const refusal = yield* sealog("member", "invite", "--endpoint", one.listen)
        assertRefused(refusal, /upgrade finish/)
        yield* stop(first, "SIGTERM")
        yield* serveAt(one, ["--peer-listen", one.peer])
        assert.strictEqual((yield* sealog("upgrade", "finish", "--endpoint", one.listen)).code, 0)
        expect(yield* ProcessCluster.invited(one)).toContain(`${one.peer}/`)
      })
  )
})
