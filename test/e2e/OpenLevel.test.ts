/**
 * SPEC §15: `upgrade finish` reaches the newest closed level, and a level that is still open only in tests.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Level from "../../src/domain/level/Level.ts"
import { atLevel } from "../processes/NodeProcess.ts"
import * as Process from "../support/ProcessSealog.ts"

const finishedAt = Effect.fnUntraced(function* (listen: string) {
  const finished = yield* Process.sealog("upgrade", "finish", "--json", "--endpoint", listen)
  return (Process.json(finished) as { readonly level: number }).level
})

describe("`upgrade finish`", () => {
  it.live("ends at the newest level that is closed, and beyond it where a test says so", () =>
    Effect.gen(function* () {
      const options = yield* Process.fresh
      const earlier = yield* Process.serve({ ...options, launch: atLevel(Level.newest - 1) })
      assert.strictEqual(yield* finishedAt(earlier.address), Level.newest - 1)
      yield* Process.stop(earlier, "SIGTERM")
      const usual = yield* Process.serve(options)
      assert.strictEqual(yield* finishedAt(usual.address), Level.newest)
      yield* Process.stop(usual, "SIGTERM")
      const testing = yield* Process.serve({ ...options, launch: atLevel(Level.open) })
      assert.strictEqual(yield* finishedAt(testing.address), Level.open)
      yield* Process.stop(testing, "SIGKILL")
      const again = yield* Process.serve(options)
      assert.strictEqual(yield* finishedAt(again.address), Level.open)
    })
  )
})
