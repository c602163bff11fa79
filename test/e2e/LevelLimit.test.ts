/**
 * SPEC §15: `upgrade finish` reaches the newest level, unless a test sets another limit. A limit never
 * lowers the level of a cluster.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { atLevel, type Launch } from "../../scripts/processes/NodeProcess.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as Process from "../support/ProcessSealog.ts"

describe("`upgrade finish`", () => {
  it.live(
    "raises the format level to the newest one, or to a maximum that a test sets, and never lowers it",
    () =>
      Effect.gen(function* () {
        const options = yield* Process.fresh
        const finishedAt = Effect.fnUntraced(function* (launch: Launch) {
          const node = yield* Process.serve({ ...options, launch })
          const line = ["upgrade", "finish", "--json", "--endpoint", node.address]
          const { level } = Process.json(yield* Process.sealog(...line)) as {
            readonly level: number
          }
          yield* Process.stop(node, "SIGKILL")
          return level
        })
        const earlier = atLevel(Level.newest - 1)
        assert.strictEqual(yield* finishedAt(earlier), Level.newest - 1)
        assert.strictEqual(yield* finishedAt({}), Level.newest)
        assert.strictEqual(yield* finishedAt(earlier), Level.newest)
      })
  )
})
