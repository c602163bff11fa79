/** SPEC §15: a leader that is asked to stop first hands over leadership, if another member can take it. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ProcessCluster from "../support/ProcessCluster.ts"

/** Returns the tags of a node's logged events, in order. */
const eventsOf = (stderr: string): ReadonlyArray<string> =>
  [...stderr.matchAll(/ event=(\w+)/g)].map(([, tag]) => tag!)

describe("a leader that receives SIGTERM", () => {
  it.live("transfers its leadership before it exits", () =>
    Effect.gen(function* () {
      const { leader, ...cluster } = yield* ProcessCluster.start()
      const name = yield* leader
      const { code, stderr } = yield* cluster.end(name, "SIGTERM")
      assert.strictEqual(code, 0, stderr)
      const events = eventsOf(stderr)
      // Without a handover, the node would remain the leader until it stopped.
      const last = events.slice(events.indexOf("Draining"))
      assert.deepStrictEqual(last, ["Draining", "LeadershipLost", "Stopping"])
      assert.notStrictEqual(yield* leader, name)
    })
  )

  it.live("still stops if no member can take over", () =>
    Effect.gen(function* () {
      const { names, ...cluster } = yield* ProcessCluster.start()
      const name = yield* cluster.leader
      const others = names.filter((other) => other !== name)
      for (const other of others) cluster.signal(other, "SIGSTOP")
      const { code, stderr } = yield* cluster.end(name, "SIGTERM")
      for (const other of others) cluster.signal(other, "SIGCONT")
      assert.strictEqual(code, 0, stderr)
      assert.include(["Draining", "LeadershipLost"], eventsOf(stderr).at(-2))
      assert.strictEqual(eventsOf(stderr).at(-1), "Stopping")
    })
  )
})
