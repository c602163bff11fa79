/** What `sealog snapshot …` says of a file that it cannot use. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as KekProviderNone from "../../../src/layers/encryption/KekProviderNone.ts"
import { kekValue } from "../../support/MemoryNode.ts"
import * as Process from "../../support/ProcessSealog.ts"
import { servedNode, servedNodeAt } from "../../support/ServedNode.ts"

const savedAt = Effect.fnUntraced(function* (address: string) {
  const directory = yield* Process.temporaryDirectory
  const at = (name: string) => join(directory, name)
  const saved = yield* Process.sealog(
    "snapshot",
    "save",
    "--out",
    at("saved"),
    "--endpoint",
    address
  )
  assert.strictEqual(saved.code, 0, saved.stderr)
  for (const [name, value] of [
    ["kek", kekValue],
    ["other", kekValue + 1]
  ] as const) {
    writeFileSync(at(name), Buffer.alloc(32, value), { mode: 0o600 })
  }
  return at
})

describe("`snapshot verify` of a file that the given KEK cannot decrypt", () => {
  it.live(
    "fails with an error that gives both possible causes, a wrong KEK or a changed file, and mentions `snapshot rewrap`",
    () =>
      Effect.gen(function* () {
        const { address } = yield* servedNode
        const at = yield* savedAt(address)
        const changed = readFileSync(at("saved"))
        changed[60]! ^= 1
        writeFileSync(at("changed"), changed)
        const sentenceOf = (path: string) =>
          `sealog: the KEK cannot decrypt the snapshot ${path}: either the KEK is wrong, or the file was changed. Pass the KEK that the snapshot was saved with, or use another copy of the file. With the original KEK, \`sealog snapshot rewrap\` can make a copy that the current KEKs can decrypt (KekMismatch)\n`
        for (const [file, kek] of [
          ["saved", "other"],
          ["changed", "kek"]
        ] as const) {
          const refused = yield* Process.sealog(
            "snapshot",
            "verify",
            at(file),
            "--kek-file",
            at(kek)
          )
          expect([refused.code, refused.stderr]).toEqual([1, sentenceOf(at(file))])
        }
        const whole = yield* Process.sealog(
          "snapshot",
          "verify",
          at("saved"),
          "--kek-file",
          at("kek")
        )
        assert.strictEqual(whole.code, 0, whole.stderr)
      })
  )
})

describe("`snapshot rewrap` of a plaintext snapshot file", () => {
  it.live("fails, and says that the file is not encrypted and so has no KEK to replace", () =>
    Effect.gen(function* () {
      const plain = yield* servedNodeAt({ kek: KekProviderNone.layer })
      const at = yield* savedAt(plain.address)
      const { address } = yield* servedNode
      const to = ["--endpoint", address]
      const enabled = yield* Process.sealog("encryption", "enable-storage-envelope", ...to)
      assert.strictEqual(enabled.code, 0, enabled.stderr)
      const kek = ["--kek-file", at("kek")]
      const line = ["snapshot", "rewrap", at("saved"), "--out", at("new"), ...kek, ...to]
      const refused = yield* Process.sealog(...line)
      expect([refused.code, refused.stderr]).toEqual([
        1,
        `sealog: the snapshot ${at("saved")} is not encrypted, so it has no KEK to replace. Restore it as it is, or save an encrypted one with \`sealog snapshot save\` (SnapshotInClear)\n`
      ])
      const unwritable = yield* Process.sealog(...line.with(4, ""))
      expect(unwritable.stderr).toMatch(/cannot create the snapshot file.*\(SnapshotNotWritten\)/)
    })
  )
})
