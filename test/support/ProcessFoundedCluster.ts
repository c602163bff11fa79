/** Real processes bootstrapped with a shared secret, so that they authenticate each other by their keys. */
import { assert } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { Launch } from "../../scripts/processes/NodeProcess.ts"
import * as ProcessCluster from "./ProcessCluster.ts"
import { json, sealog } from "./ProcessSealog.ts"

/** Starts the nodes and waits until all of them serve. */
export const founded = Effect.fnUntraced(function* (
  all: ReadonlyArray<ProcessCluster.Place>,
  extraFlags: (place: ProcessCluster.Place) => ReadonlyArray<string> = () => [],
  launch: Launch = {}
) {
  const secret = `${all[0]!.directory}-secret`
  const result = yield* sealog("secret", "generate", "--out", secret)
  assert.strictEqual(result.code, 0, result.stderr)
  const flags = [...ProcessCluster.bootstrapFlags(all), "--bootstrap-secret", secret]
  const nodes = yield* Effect.forEach(
    all,
    (place) => ProcessCluster.serveAt(place, [...flags, ...extraFlags(place)], launch),
    { concurrency: "unbounded" }
  )
  return { flags, nodes, secret }
})

/** Creates an invitation and returns the value to pass to `--join`. */
export const invited = Effect.fnUntraced(function* ({ listen }: ProcessCluster.Place) {
  const answer = yield* sealog("member", "invite", "--json", "--endpoint", listen)
  assert.strictEqual(answer.code, 0, answer.stderr)
  return (json(answer) as { readonly join: string }).join
})
