/** SPEC §26 on real processes: a damaged member rebuilds its state, or ends with advice. */

import { readdirSync, rmSync, statSync, truncateSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { open } from "lmdb"
import { answered } from "../../scripts/processes/Asking.ts"
import { lmdbPageBytes } from "../../src/domain/Limits.ts"
import { edit, postdate } from "../damage-rounds/FileDamage.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

type Place = ProcessCluster.Place

const statesOf = ({ directory }: Place) => readdirSync(join(directory, "state")).toSorted()
const stateOf = (place: Place) => join(place.directory, "state", statesOf(place)[0]!)
const fileOf = (place: Place) => join(stateOf(place), "data.mdb")

const launch = { environment: { KEK: "5a17".repeat(16) } }
const kek = ["--kek-env", "KEK"]

const runToEnd = (place: Place, ...flags: ReadonlyArray<string>) =>
  Effect.flatMap(ProcessCluster.startAt(place, [...kek, ...flags], launch), ({ end }) => end)

const cutAfterHeader = (place: Place) => truncateSync(fileOf(place), 2 * lmdbPageBytes)

const damageHeaders = (place: Place) =>
  Effect.promise(() => {
    const root = open({ path: stateOf(place), maxDbs: 16, overlappingSync: false })
    const kv = root.openDB<Buffer, Buffer>({
      name: "kv",
      keyEncoding: "binary",
      encoding: "binary"
    })
    for (const { key, value } of [...kv.getRange()])
      kv.putSync(key, value.fill(value[0]! ^ 0xff, 0, 1))
    return root.close()
  })

describe("a node's damaged state file", () => {
  it.live(
    "is rebuilt from a peer if it is truncated, is empty or has a corrupt row, or if --rebuild-state is passed",
    () =>
      Effect.gen(function* () {
        const all = yield* ProcessCluster.places(3)
        const [n1, n2, n3] = all as [Place, Place, Place]
        const { nodes } = yield* ProcessCluster.founded(all, () => kek, launch)
        const holds = (place: Place, value: string) =>
          Effect.map(ProcessCluster.get(place, "a"), (text) => assert.strictEqual(text, value))
        const rebuilt = Effect.fnUntraced(function* (
          place: Place,
          ...flags: ReadonlyArray<string>
        ) {
          const node = yield* ProcessCluster.serveAt(place, [...kek, ...flags], launch)
          yield* node.said(/StateRebuilt/)
          yield* holds(place, "1")
          return node
        })
        yield* ProcessCluster.put(all, "a", "1")
        for (const place of all) yield* holds(place, "1")

        yield* Process.stop(nodes[0]!, "SIGTERM")
        cutAfterHeader(n1)
        const first = yield* rebuilt(n1)
        assert.lengthOf(statesOf(n1), 1)

        yield* Process.stop(nodes[1]!, "SIGTERM")
        truncateSync(fileOf(n2), 0)
        yield* Process.stop(yield* rebuilt(n2), "SIGTERM")
        rmSync(fileOf(n2))
        Process.assertRefused(yield* runToEnd(n2), /within a day.*--rebuild-state/)
        rmSync(stateOf(n2), { recursive: true })
        Process.assertRefused(yield* runToEnd(n2), /Mount its disk.*--rebuild-state/)
        yield* rebuilt(n2, "--rebuild-state")

        yield* Process.stop(first, "SIGTERM")
        yield* rebuilt(n1, "--rebuild-state")
        assert.include(statesOf(n1), "damaged")
        assert.include(
          (yield* Process.sealog("encryption", "audit", "--endpoint", n1.listen)).stdout,
          "state/damaged"
        )
        yield* Process.succeed("encryption", "scrub", "--endpoint", n1.listen)
        assert.notInclude(statesOf(n1), "damaged")

        yield* Process.stop(nodes[2]!, "SIGTERM")
        yield* damageHeaders(n3)
        // The key service answers only once.
        const kekOnce = `mkdir ${n3.directory}-login || exit 77; echo $KEK`
        const third = yield* ProcessCluster.serveAt(
          n3,
          ["--kek-command", kekOnce, "--metrics-listen", "127.0.0.1:0"],
          launch
        )
        yield* Process.sealog("check", "--endpoint", n1.listen)
        yield* third.said(/Halted.*StateRebuilt.*Opened/s)
        yield* answered(
          Effect.map(
            Process.sealog("kv", "get", "a", "--endpoint", n3.listen),
            ({ code }) => code === 0 || undefined
          )
        )
        yield* holds(n3, "1")
        const { metrics } = JSON.parse(yield* third.firstLine) as { readonly metrics: string }
        assert.isTrue((yield* Effect.promise(() => fetch(`http://${metrics}/healthz`))).ok)
        const scrape = yield* Effect.promise(() => fetch(`http://${metrics}/metrics`))
        assert.match(yield* Effect.promise(() => scrape.text()), /^sealog_state_rebuilt\S* 1$/m)
        assert.include(Process.json(yield* Process.stop(third, "SIGTERM")), { ready: true })
      })
  )

  it.live("is rebuilt from a peer at the third start if its free list crashes every commit", () =>
    Effect.gen(function* () {
      const all = yield* ProcessCluster.places(3)
      const [n1, ...others] = all as [Place, Place, Place]
      const { nodes } = yield* ProcessCluster.founded(all, () => kek, launch)
      yield* ProcessCluster.put(all, "a", "1")
      assert.strictEqual(yield* ProcessCluster.get(n1, "a"), "1")
      yield* Process.stop(nodes[0]!, "SIGTERM")
      edit(fileOf(n1), "leaf of the free list", postdate)
      yield* ProcessCluster.put(others, "a", "2")

      const withoutCoreFile = { ...launch, wrapper: ["sh", "-c", 'ulimit -c 0; exec "$0" "$@"'] }
      const start = ProcessCluster.startAt(n1, kek, withoutCoreFile)
      for (let count = 0; count < 2; count++) assert.isNotNull((yield* (yield* start).end).signal)
      const node = yield* start
      yield* node.said(/StateRebuilt.*Opened/s)
      assert.strictEqual(yield* ProcessCluster.get(n1, "a"), "2")
      assert.include(node.stderr(), "malformed")
      assert.notInclude(node.stderr(), "replace this node")
    })
  )

  it.live("is left untouched on a node without peers, which exits with advice", () =>
    Effect.gen(function* () {
      const [place] = (yield* ProcessCluster.places(1)) as [Place]
      yield* Process.stop(yield* ProcessCluster.serveAt(place, kek, launch), "SIGTERM")
      cutAfterHeader(place)
      Process.assertRefused(yield* runToEnd(place), /cut short.*sealog recover/)
      Process.assertRefused(yield* runToEnd(place, "--rebuild-state"), /sealog member replace/)
      assert.strictEqual(statSync(fileOf(place)).size, 2 * lmdbPageBytes)
    })
  )
})
