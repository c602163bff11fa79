/** SPEC §18: what the single steps of an encryption advise, and what a restore says after each of them. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { Kv, NodeName, Sealog } from "../../../../src/index.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import { kek, kekValue } from "../../../support/MemoryNode.ts"
import { status } from "../../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"
import { servedNodeAt } from "../../../support/ServedNode.ts"

const steps = ["enable-storage-envelope", "enable-raft-envelope", "rewrite"]
const nodeName = NodeName.make("n1")

const serve = Effect.fnUntraced(function* (settings = {}) {
  const { address, node } = yield* servedNodeAt({ settings })
  const keys = Array.from({ length: 300 }, (_, at) => `token/${at}`)
  yield* Effect.provide(
    Effect.forEach(keys, (key) => Kv.put(key, "v"), { concurrency: 50 }),
    node
  )
  return (...line: Array<string>) => CommandInProcess.run([...line, "--endpoint", address])
})

/** Returns a function that names files in a new folder, which holds the file `kek`. */
const folder = Effect.map(temporaryDirectory, (directory) => {
  writeFileSync(join(directory, "kek"), Buffer.alloc(32, kekValue), { mode: 0o600 })
  return (name: string) => join(directory, name)
})

it.live.each([
  ["enable-raft-envelope --dry-run", "enable-storage-envelope"],
  ["rewrite", "enable-storage-envelope"],
  ["scrub", "enable-raft-envelope"]
])(
  "an early `%s` names the missing step `%s`, and the whole job as the alternative",
  ([step, missing]) =>
    Effect.gen(function* () {
      const { stderr } = yield* (yield* serve())("encryption", ...step.split(" "))
      expect(stderr).toContain(`${missing}\` for that step, or \`sealog encryption enable\``)
    })
)

it.live.each([
  [1.5, true],
  [1_000, false]
])(
  "the single steps succeed with a quota of %s times the data (they warn: %s)",
  ([factor, warns]) =>
    Effect.gen(function* () {
      const { dataBytes } = JSON.parse((yield* (yield* serve())("status", "--json")).stdout)
      const sealog = yield* serve({ storeBytesMax: Math.round(factor * dataBytes) })
      for (const step of steps) {
        const { code, stderr } = yield* sealog("encryption", step)
        expect([code, /warning: once encrypted.*quota/.test(stderr)], step).toEqual([0, warns])
      }
    })
)

it.live(
  "with `--begin-in-plaintext`, only a backup from after the rewrite is reported as encrypted",
  () =>
    Effect.gen(function* () {
      const [sealog, at] = [yield* serve(), yield* folder]
      for (const step of ["status", ...steps]) {
        yield* sealog("encryption", step)
        // From the first step on, the backup has encrypted rows beside its plaintext ones.
        expect(yield* sealog("kv", "put", `after/${step}`, "v")).toMatchObject({ code: 0 })
        yield* sealog("snapshot", "save", "--out", at(step))
        const { stdout } = yield* CommandInProcess.run([
          ...["snapshot", "restore", at(step), "--name", "n1", "--data-dir", at(`${step}.1`)],
          ...["--kek-file", at("kek"), "--begin-in-plaintext", "--json"]
        ])
        expect(JSON.parse(stdout).encrypted, step).toBe(step === "rewrite")
      }
    })
)

it.live("`recover` encrypts a plaintext store even if it is empty", () =>
  Effect.gen(function* () {
    const at = yield* folder
    const on = (name: string) =>
      Effect.provide(Sealog.layerKv({ directory: at(name), nodeName, beginSealed: false }))
    yield* on("old")(Kv.get("a"))
    for (const more of [[], ["--skip-damaged"]]) {
      const flags = ["--data-dir", at("old"), "--into", at(`new${more}`), "--kek-file", at("kek")]
      const { stdout } = yield* CommandInProcess.run(["recover", ...flags, ...more])
      expect(stdout).toContain("the new store is encrypted")
      expect((yield* on(`new${more}`)(status)).phase).toBe(2)
    }
  }).pipe(Effect.provide(kek()))
)
