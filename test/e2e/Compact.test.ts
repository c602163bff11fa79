/** SPEC §8, §18: `serve --store-bytes-max`, `sealog compact`, and the sizes in `sealog status`. */
import { existsSync, mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

it.live(
  "`sealog compact` works on a store that has reached its quota, and reports that it deletes state/damaged",
  () =>
    Effect.gen(function* () {
      const place = (yield* ProcessCluster.places(1))[0]!
      yield* ProcessCluster.serveAt(place, ["--store-bytes-max", "1"])
      const run = (...line: ReadonlyArray<string>) =>
        Process.sealog(...line, ...ProcessCluster.socketOf(place))
      const aside = join(place.directory, "state", "damaged")
      mkdirSync(aside)
      writeFileSync(join(aside, "data.mdb"), Buffer.alloc(2 ** 22))
      expect((yield* run("status")).stdout).toMatch(/files: +4\.\d MiB, for 0\.\d MiB of data/)
      expect(yield* run("compact")).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(/from 4\.\d MiB to 0\.\d MiB/),
        stderr: expect.stringContaining("deleted state/damaged")
      })
      expect(existsSync(aside)).toBe(false)
      expect((yield* run("kv", "put", "a", "1")).stderr).toContain("reached its quota")
    })
)
