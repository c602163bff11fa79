/**
 * SPEC §18: whoever encrypts a running cluster gets to "nothing is left in clear", step by step, and then a
 * search of the disks finds nothing either.
 */

import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as DiskScan from "../../scripts/processes/DiskScan.ts"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { json, sealog } from "../support/ProcessSealog.ts"

const canaries = ["canary that stays", "canary that is written again", "canary that is deleted"]

it.live(
  "after the cutover, `encryption audit` finds no plaintext once `encryption rewrite` has run, and a scrub has nothing left to do",
  () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.startWithKek(inPlaintext)
      const { directoryOf, names } = cluster
      const at = [
        "--endpoint",
        names.map((name) => Endpoint.format(cluster.endpointOf(name))).join()
      ]
      const encryption = (...given: ReadonlyArray<string>) =>
        Effect.map(sealog("encryption", ...given, ...at), ({ code }) => code)
      /** Of each member: is any of them in a file of its log, or of its state? */
      const found = Effect.forEach(names, (name) =>
        Effect.map(
          Effect.promise(() => DiskScan.scan(directoryOf(name), canaries)),
          (places) => places.some(({ inLog, inState }) => inLog || inState)
        )
      )
      const client = yield* cluster.clientOf(...names)
      for (const canary of canaries) yield* client.put(canary.replaceAll(" ", "-"), canary)
      yield* cluster.cutOver
      yield* client.put("canary-that-is-written-again", "sealed")
      yield* client.delete("canary-that-is-deleted")
      assert.deepStrictEqual(yield* found, [true, true, true])
      assert.strictEqual(yield* encryption("audit"), 1)
      assert.strictEqual(yield* encryption("rewrite"), 0)

      const audit = json(yield* sealog("encryption", "audit", "--json", ...at)) as {
        readonly isClean: boolean
      }
      assert.isTrue(audit.isClean)
      assert.deepStrictEqual(yield* found, [false, false, false])
      assert.containSubset(json(yield* sealog("encryption", "scrub", "--json", ...at)), {
        members: names.map((nodeName) => ({ nodeName, wasClean: true }))
      })
      assert.strictEqual(
        Buffer.from((yield* client.get("canary-that-stays"))!.value).toString(),
        canaries[0]
      )
    })
)
