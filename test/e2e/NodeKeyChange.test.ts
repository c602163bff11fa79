/** SPEC §9: the members keep recognising each other while they replace their node keys. */

import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { answered } from "../../scripts/processes/Asking.ts"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

it.live(
  "every cutover dry run passes while enabling encryption replaces the members' TLS node keys",
  () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.startWithKek(inPlaintext)
      const client = yield* cluster.clientOf(...cluster.names)
      const check = Effect.map(client.call("CutoverDryRun"), ({ nodes }) =>
        assert.deepStrictEqual(
          nodes.flatMap(({ reason }) => reason ?? []),
          []
        )
      )
      const enable = yield* Effect.forkChild(client.call("EnableStorageEnvelope"))
      yield* Effect.forEach(cluster.names, (name) =>
        cluster.said(name, /event=PhaseEntered phase=1/)
      )
      const { waitsFor } = yield* Effect.raceFirst(Effect.forever(check), Fiber.join(enable))
      assert.isUndefined(waitsFor)
    })
)

it.live(
  "the members stay connected, and serve every request, while enabling encryption replaces their TLS node keys",
  () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.startWithKek(inPlaintext)
      const clients = yield* Effect.forEach(cluster.names, (name) => cluster.clientOf(name))
      const isWhole = (members: ReadonlyArray<{ readonly isConnected: boolean }>) =>
        members.every(({ isConnected }) => isConnected)
      const use = Effect.forEach(
        clients,
        (client) =>
          Effect.forever(
            Effect.gen(function* () {
              yield* client.put("k", "v")
              assert.isTrue(isWhole(yield* client.call("MemberList")))
              assert.lengthOf(yield* client.call("StatusSurvey"), 2)
            })
          ),
        { concurrency: "unbounded" }
      )
      const change = Effect.gen(function* () {
        assert.isUndefined((yield* clients[0]!.call("EnableStorageEnvelope")).waitsFor)
        yield* cluster.quiet
      })
      yield* Effect.raceFirst(use, change)
    })
)

it.live(
  "a member that was down while the node keys changed and a new member joined accepts that member as its leader",
  () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.startWithKek(inPlaintext)
      const away = yield* cluster.follower
      const others = cluster.othersThan(away)
      const client = yield* cluster.clientOf(...others)
      const enable = yield* Effect.forkChild(client.call("EnableStorageEnvelope"))
      yield* cluster.said(others[0]!, /event=PhaseEntered phase=1/)
      // The leader records the new keys a few ticks later. `Trust.test.ts` has this case without timing.
      yield* cluster.end(away, "SIGKILL")
      yield* Fiber.join(enable)
      yield* cluster.quiet

      const nodeName = cluster.newcomer.nodeName as NodeName
      yield* cluster.join(cluster.newcomer, others[0])
      const address = cluster.newcomer.peer
      yield* answered(client.call("MemberAdd", { nodeName, address, learner: false }))
      yield* cluster.handTo(nodeName)
      yield* client.put("k", "from the newcomer's term")

      yield* cluster.restart(away)
      yield* cluster.holds(away, "k", "from the newcomer's term")
    })
)

it.live(
  "removing a KEK slot replaces every node key, and a second removal waits until the membership records the new keys",
  () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.startWithKek()
      const { names } = cluster
      const client = yield* cluster.clientOf(...names)
      for (const name of ["a", "b"]) {
        const { kekFile } = yield* Process.fresh
        const endpoint = ["--endpoint", cluster.placeOf("n1").listen]
        const line = ["encryption", "slot", "add", name, "--kek-file", kekFile, ...endpoint]
        const added = yield* Process.sealog(...line)
        assert.strictEqual(added.code, 0, added.stderr)
      }
      yield* cluster.quiet

      yield* client.call("SlotsRemove", { names: ["a"] })
      yield* client.call("SlotsRemove", { names: ["b"] })

      // Each removal rotates the storage key. All three new node keys must be recorded between the rotations.
      const log = yield* cluster.said("n1", /(?:event=DekRotated purpose=storage.*){2}/s)
      const [, between = ""] = log.split("event=DekRotated purpose=storage")
      assert.lengthOf(between.match(/event=MembershipChanged/g) ?? [], names.length)
    })
)
