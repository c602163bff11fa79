/** SPEC §9, §18: after a KEK change, every member starts with the new KEK, which also opens its node key. */
import { copyFileSync, renameSync } from "node:fs"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, fresh, sealog, stop } from "../support/ProcessSealog.ts"

it.live("members that are killed right after `rotate-kek` start with the new KEK", () =>
  Effect.gen(function* () {
    const all = yield* ProcessCluster.places(3)
    const { kekFile } = yield* fresh
    const { flags, nodes } = yield* ProcessCluster.founded(all, () => ["--kek-file", kekFile])
    const at = ["--endpoint", all.map(({ listen }) => listen).join()]
    const runOk = (...line: ReadonlyArray<string>) =>
      Effect.map(sealog(...line, ...at), (result) =>
        assert.strictEqual(result.code, 0, result.stderr)
      )
    yield* runOk("kv", "put", "k", "v")
    const [oldFile, newFile] = [`${kekFile}.old`, `${kekFile}.new`]
    copyFileSync(kekFile, oldFile)
    assert.strictEqual((yield* sealog("kek", "generate", "--out", newFile)).code, 0)
    yield* runOk("encryption", "slot", "add", "2027", "--kek-file", newFile)
    renameSync(newFile, kekFile)
    yield* runOk("encryption", "rotate-kek", "2027", "--kek-file", kekFile)
    yield* Effect.forEach(nodes, (node) => stop(node, "SIGKILL"))

    const withOld = [...flags, "--kek-file", oldFile]
    const oldKekNode = yield* ProcessCluster.startAt(all[0]!, withOld)
    assertRefused(yield* oldKekNode.end, /KekMismatch/)
    yield* Effect.forEach(
      all,
      (place) => ProcessCluster.serveAt(place, [...flags, "--kek-file", kekFile]),
      { concurrency: "unbounded" }
    )
    assert.strictEqual(yield* ProcessCluster.get(all[2]!, "k"), "v")
  })
)
