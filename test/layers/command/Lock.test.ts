/** A waiting `sealog lock` reports a node that does not answer. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as TestClock from "effect/testing/TestClock"
import { OutageReport } from "../../../src/layers/base/runtime/OutageRetry.ts"
import * as Lock from "../../../src/layers/command/Lock.ts"

it.effect(
  "a waiting `sealog lock` reports each outage of its node once, and nothing while the node answers",
  () =>
    Effect.gen(function* () {
      const node = yield* Latch.make(true)
      const reports: Array<string> = []
      yield* Lock.reportSilence(node.await).pipe(
        Effect.provideService(OutageReport, (message) => Effect.sync(() => reports.push(message))),
        Effect.forkChild
      )
      const counts = yield* Effect.forEach(
        [node.open, node.close, node.open, node.close],
        (change) =>
          Effect.map(Effect.andThen(change, TestClock.adjust("30 seconds")), () => reports.length)
      )
      expect(counts).toEqual([0, 1, 1, 2])
    })
)
