/** SPEC §15: `sealog secret generate`. */
import { readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as JoinSecret from "../../../src/domain/replication/peer/JoinSecret.ts"
import { succeed, temporaryDirectory } from "../../support/ProcessSealog.ts"

it.live("`secret generate` writes a new secret each time, which only its owner can read", () =>
  Effect.gen(function* () {
    const directory = yield* temporaryDirectory
    const [first, second] = [join(directory, "first"), join(directory, "second")]
    for (const path of [first, second]) {
      yield* succeed("secret", "generate", "--out", path)
      expect(JoinSecret.parseFile(readFileSync(path))).toBeDefined()
      expect(statSync(path).mode & 0o777).toBe(0o600)
    }
    expect(readFileSync(first)).not.toEqual(readFileSync(second))
  })
)
