/** SPEC §26: each advice of `sealog check` leads to a clean cluster. `Check.test.ts` has the overwrite. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import { atLevel } from "../../scripts/processes/NodeProcess.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

type Place = ProcessCluster.Place

const keys = ["key-a", "key-b", "key-c"]
const run = ({ listen }: Place, ...line: Array<string>) =>
  Process.sealog(...line, "--endpoint", listen)
const adviceAt = (place: Place) => Effect.map(run(place, "check"), ({ stdout }) => stdout)
const cleanAt = (place: Place) =>
  answered(Effect.map(run(place, "check"), ({ code }) => code === 0 || undefined))

/** Writes the keys, and makes each member store them in its file. */
const fill = Effect.fnUntraced(function* (places: ReadonlyArray<Place>) {
  for (const key of keys) yield* ProcessCluster.put(places, key, "value")
  for (const place of places) yield* cleanAt(place)
})

const expectClean = Effect.fnUntraced(function* (place: Place, intactKeys: Array<string> = keys) {
  yield* cleanAt(place)
  for (const key of intactKeys) expect(yield* ProcessCluster.get(place, key)).toBe("value")
})

/** Flips a bit behind each occurrence of `text`. The default offset hits the header of a key. */
function flip({ directory }: Place, text: string, offset = 20): void {
  const path = join(
    directory,
    `state/${Math.max(...readdirSync(join(directory, "state")).map(Number))}/data.mdb`
  )
  const file = readFileSync(path)
  for (let at = file.indexOf(text); at >= 0; at = file.indexOf(text, at + 1))
    file[at + text.length + offset]! ^= 1
  writeFileSync(path, file, { flag: "r+" })
}

const single = Effect.gen(function* () {
  const [place, next] = (yield* ProcessCluster.places(2)) as [Place, Place]
  const recover = Effect.fnUntraced(function* (node: ProcessCluster.ClusterNode) {
    yield* Process.stop(node, "SIGTERM")
    const { directory } = next
    yield* Process.sealog(
      "recover",
      "--data-dir",
      place.directory,
      "--into",
      directory,
      "--skip-damaged"
    )
    yield* ProcessCluster.serveAt({ ...place, directory })
  })
  return { node: yield* ProcessCluster.serveAt(place), place, recover }
})

it.live("`check` advises deleting a damaged key of a single node, and the advice works", () =>
  Effect.gen(function* () {
    const { place } = yield* single
    yield* fill([place])
    flip(place, "key-b")
    expect(yield* adviceAt(place)).toMatch(/the key key-b is damaged.*Delete the named keys/s)
    expect((yield* run(place, "kv", "put", "key-b", "1")).stderr).toContain("needs a damaged row")
    yield* run(place, "kv", "delete", "key-b")
    yield* ProcessCluster.put([place], "key-b", "value")
    yield* expectClean(place)
  })
)

it.live(
  "`check` advises `recover` if the watch history of a single node is damaged, and the advice works",
  () =>
    Effect.gen(function* () {
      const { node, place, recover } = yield* single
      yield* run(place, "kv", "history")
      yield* ProcessCluster.put([place], "key-b", "earlier")
      yield* fill([place])
      flip(place, "earlier", -1)
      const advice = yield* adviceAt(place)
      expect(advice).toMatch(/table history.*sealog recover/s)
      expect(advice).not.toContain("key-b")
      yield* recover(node)
      yield* expectClean(place)
    })
)

it.live(
  "`check` advises `recover` for a halted single node that still starts, and the advice works",
  () =>
    Effect.gen(function* () {
      const { node, place, recover } = yield* single
      yield* fill([place])
      flip(place, "key-b")
      const halt = node.said(/event=Halted.*sealog recover/)
      yield* Effect.raceFirst(
        Effect.andThen(run(place, "kv", "put", "key-b", "1"), Effect.never),
        halt
      )
      yield* Process.stop(node, "SIGTERM")
      const again = yield* ProcessCluster.serveAt(place, ["--metrics-listen", "127.0.0.1:0"])
      const { metrics } = JSON.parse(yield* again.firstLine) as { readonly metrics: string }
      for (const [path, isGood] of [
        ["healthz", true],
        ["readyz", false]
      ])
        expect((yield* Effect.promise(() => fetch(`http://${metrics}/${path}`))).ok).toBe(isGood)
      expect((yield* run(place, "kv", "get", "key-a", "--stale")).stdout).toContain("value")
      expect(yield* adviceAt(place)).toMatch(/stop nothing.*kv export --stale.*sealog recover/)
      yield* recover(again)
      yield* expectClean(place, ["key-a", "key-c"])
    })
)

it.live(
  "`check` advises waiting for the automatic rebuild if one member is damaged, and an export if all members are",
  () =>
    Effect.gen(function* () {
      const [next, ...places] = (yield* ProcessCluster.places(4)) as [Place, Place, Place, Place]
      const nodes = yield* ProcessCluster.bootstrap(places)
      const [first, , third] = places
      yield* fill(places)
      flip(third, "key-b")
      expect(yield* adviceAt(first)).toContain("rebuilds its state")
      yield* nodes[2]!.said(/StateRebuilt.*Opened/s)
      yield* expectClean(third)

      for (const [at, place] of places.entries()) flip(place, keys[at]!)
      expect(yield* adviceAt(first)).toMatch(/Do not write or delete.*kv export --skip-damaged/)
      const file = `${next.directory}.jsonl`
      yield* run(first, "kv", "export", "--skip-damaged", "--out", file)
      yield* ProcessCluster.serveAt(next)
      yield* run(next, "kv", "import", "--in", file)
      yield* expectClean(next)
    })
)

it.live(
  "`check` advises --rebuild-state if the watch histories of two members differ, and the advice works",
  () =>
    Effect.gen(function* () {
      const places = (yield* ProcessCluster.places(2)) as [Place, Place]
      const launch = atLevel(Level.rowChecksums - 1)
      const nodes = yield* ProcessCluster.bootstrap(places, launch)
      yield* run(places[0], "kv", "history")
      yield* ProcessCluster.put(places, "key-b", "earlier")
      yield* fill(places)
      flip(places[1], "earlier", -1)
      expect(yield* adviceAt(places[0])).toContain("Restart each wrong member with --rebuild-state")
      yield* Process.stop(nodes[1]!, "SIGTERM")
      yield* ProcessCluster.serveAt(places[1], ["--rebuild-state"], launch)
      yield* expectClean(places[1])
    })
)
