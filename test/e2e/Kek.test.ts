/** Tests `sealog kek generate`. */
import { spawnSync } from "node:child_process"
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as Process from "../support/ProcessSealog.ts"

const { assertRefused, json, sealog } = Process

describe("sealog kek generate", () => {
  it.live("writes 32 bytes with mode 0600, never overwrites a file, and explains a failure", () =>
    Effect.gen(function* () {
      const out = join(yield* Process.temporaryDirectory, "kek")
      const generate = sealog("kek", "generate", "--out", out, "--json")
      assert.deepStrictEqual(json(yield* generate), { out, bytes: 32 })
      assert.strictEqual(statSync(out).mode & 0o777, 0o600)
      const bytes = readFileSync(out)
      assert.strictEqual(bytes.length, 32)
      assert.isFalse(bytes.equals(Buffer.alloc(32)))

      const nowhere = join(out, "..", "no-such-directory", "kek")
      const [again, elsewhere] = yield* Effect.all(
        [generate, sealog("kek", "generate", "--out", nowhere)],
        { concurrency: 2 }
      )
      assertRefused(again, /never overwritten/)
      assertRefused(elsewhere, /could not be written/)
      assert.isTrue(readFileSync(out).equals(bytes))
    })
  )

  it.live("explains how to compile the pkcs11js package if its native addon is missing", () =>
    Effect.gen(function* () {
      const modules = yield* Process.temporaryDirectory
      mkdirSync(join(modules, "pkcs11js"))
      writeFileSync(join(modules, "pkcs11js/index.js"), 'require("./build/Release/pkcs11.node")')
      const uri = `pkcs11:token=t;object=k?module-path=${modules}/none.so`
      const { stderr } = spawnSync(
        process.execPath,
        [BuiltPrograms.pathOf("src/main.ts"), "kek", "generate", "--kek-pkcs11", uri],
        { encoding: "utf8", env: { ...process.env, NODE_PATH: modules } }
      )
      assert.match(stderr, /is installed, but does not load.+npm rebuild pkcs11js/)
    })
  )

  it.live("leaves no partial file when the write fails, so that a retry succeeds", () =>
    Effect.gen(function* () {
      const out = join(yield* Process.temporaryDirectory, "kek")
      const program = BuiltPrograms.pathOf("src/main.ts")
      // Node.js ignores the signal for this limit, so a write beyond it fails as it would on a full disk.
      const ended = spawnSync(
        "bash",
        [
          "-c",
          'ulimit -f 0; exec "$0" "$1" kek generate --out "$2"',
          process.execPath,
          program,
          out
        ],
        { encoding: "utf8" }
      )
      assert.match(ended.stderr, /^sealog: .*could not be written: .*EFBIG.*\(KekFileFailure\)\n$/)
      assert.strictEqual(ended.status, 1)
      assert.isFalse(existsSync(out))
      assert.strictEqual((yield* sealog("kek", "generate", "--out", out)).code, 0)
    })
  )
})
