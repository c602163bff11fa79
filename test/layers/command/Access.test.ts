/** What `sealog access list` says of fingerprints in a cluster that does not record who uses which. */
import { join } from "node:path"
import { assert, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Process from "../../support/ProcessSealog.ts"
import { servedNode } from "../../support/ServedNode.ts"

it.live(
  "`access list` advises comparing fingerprints if the cluster does not know whether a client's access file is up to date",
  () =>
    Effect.gen(function* () {
      const directory = yield* Process.temporaryDirectory
      const { address } = yield* servedNode
      const run = Effect.fnUntraced(function* (...line: ReadonlyArray<string>) {
        const ended = yield* Process.sealog(...line)
        assert.strictEqual(ended.code, 0, ended.stderr)
        return ended.stdout
      })
      const admin = join(directory, "ops")
      yield* run("encryption", "enable-storage-envelope", "--endpoint", address)
      const add = ["access", "add", "ops", "--role", "admin", "--out", admin]
      yield* run(...add, "--endpoint", address)
      const list = ["access", "list", "--access", admin]
      expect(yield* run(...list)).toMatch(/^ops +admin +all keys +up to date$/m)

      yield* run("access", "renew-key", "--access", admin)
      const listed = yield* run(...list)
      expect(listed).toMatch(/^ops +admin +all keys +not known$/m)
      expect(listed).toMatch(
        /\n\nthe new fingerprint is [0-9a-f]{64}; for each client marked "not known", compare this fingerprint with the one in that client's access file\n$/
      )
    })
)
