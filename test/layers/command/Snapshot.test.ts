/** What `sealog snapshot …` says of a file that it cannot use, and of a rewrapped copy. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as KekProviderFile from "../../../src/layers/encryption/keys/KekProviderFile.ts"
import * as KekProviderNone from "../../../src/layers/encryption/keys/KekProviderNone.ts"
import { run } from "../../support/CommandInProcess.ts"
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
          `sealog: the KEK cannot decrypt the snapshot ${path}: either the KEK is wrong, or the file was changed. The KEKs of these slots open it: kek. Pass the KEK that the snapshot was saved with, or use another copy of the file. With the original KEK, \`sealog snapshot rewrap\` can make a copy that the current KEKs can decrypt (KekMismatch)\n`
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

it.live("`snapshot inspect` and a wrong KEK name the slots that open a backup", () =>
  Effect.gen(function* () {
    const { address } = yield* servedNode
    const ask = (...line: ReadonlyArray<string>) => Process.succeed(...line, "--endpoint", address)
    yield* ask("encryption", "enable-storage-envelope")
    const first = yield* savedAt(address)
    yield* ask("encryption", "slot", "add", "paper", "--recovery")
    const at = yield* savedAt(address)
    const inspect = (file: string, ...flags: ReadonlyArray<string>) =>
      run(["snapshot", "inspect", file, ...flags])
    expect(Process.json(yield* inspect(first("saved"), "--json")).slots).toEqual(["kek"])
    expect(Process.json(yield* inspect(at("saved"), "--json")).slots).toEqual(["kek", "paper"])
    const slots = "these slots open it: kek, paper (recovery key)"
    expect((yield* inspect(at("saved"))).stdout).toContain(slots)
    for (const line of [["verify"], ["restore", "--name", "n1", "--data-dir", at("new")]]) {
      const refused = yield* run(["snapshot", ...line, at("saved"), "--kek-file", at("other")])
      expect(refused.stderr).toContain(slots)
    }
  })
)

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

describe("`snapshot rewrap` of an encrypted snapshot file", () => {
  /** An encrypted node with a backup. The node reads its KEK from `live`, which is a copy of `kek`. */
  const setUp = Effect.fnUntraced(function* (kekByte: number) {
    const directory = yield* Process.temporaryDirectory
    const at = (name: string) => join(directory, name)
    const writeKek = (name: string, byte: number) =>
      writeFileSync(at(name), Buffer.alloc(32, byte), { mode: 0o600 })
    for (const name of ["kek", "live"]) writeKek(name, kekByte)
    const { address } = yield* servedNodeAt({
      kek: KekProviderFile.layer({ path: at("live") }),
      seed: kekByte
    })
    const ask = (...line: ReadonlyArray<string>) => Process.succeed(...line, "--endpoint", address)
    yield* ask("upgrade", "finish")
    yield* ask("encryption", "enable-storage-envelope")
    const saved = JSON.parse(yield* ask("snapshot", "save", "--out", at("saved"), "--json"))
    const rewrap = (out: string, ...flags: ReadonlyArray<string>) =>
      run(
        ["snapshot", "rewrap", at("saved"), "--out", at(out), "--kek-file", at("kek"), ...flags],
        {
          environment: { SEALOG_ENDPOINT: address }
        }
      )
    return { address, ask, at, clusterId: saved.clusterId as string, rewrap, writeKek }
  })

  it.live("advises a verification before any deletion, and warns only at another cluster", () =>
    Effect.gen(function* () {
      const { clusterId, rewrap } = yield* setUp(1)
      const staging = yield* setUp(2)
      expect(yield* rewrap("here")).toMatchObject({
        stdout: expect.stringMatching(/keep the old file .* until `sealog snapshot verify`/),
        stderr: ""
      })
      const elsewhere = yield* rewrap("there", "--json", "--endpoint", staging.address)
      expect(Process.json(elsewhere)).toMatchObject({
        clusterId,
        kekClusterId: staging.clusterId,
        unprovenSlots: []
      })
      expect(elsewhere.stderr).toMatch(new RegExp(`warning: .*${clusterId}.*${staging.clusterId}`))
    })
  )

  it.live("names the slots whose KEK refuses the copy, until the node has loaded those KEKs", () =>
    Effect.gen(function* () {
      const { ask, at, rewrap, writeKek } = yield* setUp(1)
      const names = ["second", "third"]
      yield* ask("encryption", "slot", "add", "paper", "--recovery")
      for (const [index, name] of names.entries()) {
        writeKek(name, index + 2)
        yield* ask("encryption", "slot", "add", name, "--kek-file", at(name))
      }
      for (const loadedCount of [0, 1, 2]) {
        writeKek("live", loadedCount + 1)
        const [out, unprovenSlots] = [`copy-${loadedCount}`, names.slice(loadedCount)]
        const result = yield* rewrap(out, "--json")
        expect(Process.json(result)).toMatchObject({ proven: true, unprovenSlots })
        expect(result.stderr).toMatch(/still decrypts the new file.*rotate-kek/)
        for (const name of names) {
          const { code } = yield* run(["snapshot", "verify", at(out), "--kek-file", at(name)])
          const isUnproven = unprovenSlots.includes(name)
          expect([code === 1, result.stderr.includes(name)]).toEqual([isUnproven, isUnproven])
        }
      }
    })
  )
})
