/** SPEC §16: of three nodes two are lost, and the third one's directory goes on as a cluster of its own. */
import { createHash } from "node:crypto"
import { globSync, readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import {
  assertRefused,
  fresh,
  json,
  sealog,
  succeed,
  temporaryDirectory
} from "../support/ProcessSealog.ts"

/** Of every file that says something. */
const contentOf = (directory: string) =>
  globSync("**/*.{mdb,KEY}", { cwd: directory })
    .filter((path) => !path.endsWith("lock.mdb") && statSync(join(directory, path)).isFile())
    .map((path) => [
      path,
      createHash("sha256")
        .update(readFileSync(join(directory, path)))
        .digest("hex")
    ])

it.live(
  "`recover` makes a new cluster with all data of a surviving member, and leaves its directory intact",
  () =>
    Effect.gen(function* () {
      const all = yield* ProcessCluster.places(3)
      const { kekFile } = yield* fresh
      const kek = ["--kek-file", kekFile]
      const { nodes } = yield* ProcessCluster.founded(all, () => kek)
      const [one, two, three] = all as [
        ProcessCluster.Place,
        ProcessCluster.Place,
        ProcessCluster.Place
      ]
      const at = (place: ProcessCluster.Place) => ["--endpoint", join(place.directory, "SOCKET")]
      for (let key = 0; key < 5; key++)
        yield* succeed("kv", "put", `k${key}`, `v${key}`, ...at(one))
      // It has them all, and has not heard of each that it counts.
      yield* succeed("kv", "get", "k4", ...at(three))
      const into = join(yield* temporaryDirectory, "new")
      const recover = ["recover", "--data-dir", three.directory, "--into", into]
      assertRefused(yield* sealog(...recover, ...kek), /DataDirectoryLocked/)
      for (const node of nodes) node.kill("SIGKILL")
      for (const node of nodes) yield* node.end
      const before = contentOf(three.directory)
      expect(before.length).toBeGreaterThanOrEqual(2)

      assertRefused(yield* sealog(...recover), /KekUnavailable/)
      const recovered = json(yield* sealog(...recover, "--json", ...kek))
      expect(recovered).toMatchObject({ directory: into, keyCount: 5, nodeName: "n3" })
      expect(contentOf(three.directory)).toEqual(before)
      assertRefused(yield* sealog(...recover, ...kek), /is not empty/)

      const [place] = (yield* ProcessCluster.places(1)) as [ProcessCluster.Place]
      const again = { ...place, nodeName: "n3", directory: into }
      yield* ProcessCluster.serveAt(again, [...kek, "--peer-listen", three.peer])
      // An old member that comes back finds another cluster at the address.
      const old = yield* ProcessCluster.startAt(two, kek)
      yield* old.said(/event=PeerRefused/)
      for (let key = 0; key < 5; key++) {
        expect(yield* succeed("kv", "get", `k${key}`, ...at(again))).toBe(`v${key}\n`)
      }
      yield* succeed("kv", "put", "k5", "v5", ...at(again))
    })
)
