/** SPEC §14: `sealog encryption enable` checks every member's KEK before it writes anything. */

import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const enableAt = (place: ProcessCluster.Place, backup: string) =>
  Process.sealog(
    "encryption",
    "enable",
    "--yes",
    "--backup",
    backup,
    ...ProcessCluster.socketOf(place)
  )

/** Runs the command at each node, so at the leader and at the followers. */
const assertRefusedAt = Effect.fnUntraced(function* (
  places: ReadonlyArray<ProcessCluster.Place>,
  reason: RegExp
) {
  const backup = join(yield* Process.temporaryDirectory, "backup")
  for (const place of places) {
    const { code, stderr } = yield* enableAt(place, backup)
    assert.notStrictEqual(code, 0)
    assert.match(stderr, reason)
    assert.isFalse(existsSync(backup))
  }
})

describe("sealog encryption enable", () => {
  it.live("saves no plaintext backup if a node has no KEK", () =>
    Effect.gen(function* () {
      const all = yield* ProcessCluster.places(1)
      yield* ProcessCluster.serveAt(all[0]!)
      yield* assertRefusedAt(all, /it has no key-encryption key/)
    })
  )

  it.live(
    "is refused while a member's KEK file is replaced, deleted or copied into its data directory",
    () =>
      Effect.gen(function* () {
        const all = yield* ProcessCluster.places(3)
        const folder = yield* Process.temporaryDirectory
        const [oldKek, newKek] = [(yield* Process.fresh).kekFile, (yield* Process.fresh).kekFile]
        const files = all.map(({ nodeName }) => join(folder, nodeName))
        const serve = (at: number) =>
          ProcessCluster.serveAt(
            all[at]!,
            [...ProcessCluster.bootstrapFlags(all), "--kek-file", files[at]!],
            inPlaintext
          )
        for (const file of files) copyFileSync(oldKek, file)
        const nodes = yield* Effect.forEach([0, 1, 2], serve, { concurrency: "unbounded" })
        const restart = (at: number) =>
          Effect.andThen(Process.stop(nodes[at]!, "SIGTERM"), serve(at))
        yield* ProcessCluster.put(all, "k", "v")

        copyFileSync(newKek, files[2]!)
        yield* assertRefusedAt(all, /\(n3: its KEK source now returns another key[^:]*\)/)
        // The members that still run can load the new KEK, but would wrap new keys with the old one.
        for (const file of files) copyFileSync(newKek, file)
        yield* restart(0)
        yield* assertRefusedAt(all, /CapabilityCheckFailed/)

        yield* Effect.forEach([1, 2], restart)
        rmSync(files[1]!)
        yield* assertRefusedAt(all, /\(n2: its KEK source fails/)
        copyFileSync(newKek, files[1]!)

        const copies = all.map(({ directory }) => join(directory, "kek"))
        for (const copy of copies) copyFileSync(newKek, copy)
        yield* assertRefusedAt(all, /n1: its data directory holds.*n2: its data.*n3: its data/)
        for (const copy of copies) rmSync(copy)

        const backup = join(folder, "backup")
        const { code, stderr } = yield* enableAt(all[0]!, backup)
        assert.strictEqual(code, 0, stderr)
        yield* Process.succeed("snapshot", "verify", backup, "--kek-file", newKek)
      })
  )

  it.live(
    "tries a rejected PIN once on each member and refuses, also as a single step through a follower",
    () =>
      Effect.gen(function* () {
        const all = yield* ProcessCluster.places(3)
        const folder = yield* Process.temporaryDirectory
        const { kekFile } = yield* Process.fresh
        const at = (name: string) => join(folder, name)
        writeFileSync(
          at("token"),
          `#!/bin/sh\nprintf x >>"$1"\n[ ! -e "$1.rejects" ] || exit 77\nbase64 <"${kekFile}"\n`,
          { mode: 0o700 }
        )
        yield* ProcessCluster.founded(
          all,
          ({ nodeName }) => ["--kek-command", `${at("token")} ${at(nodeName)}`],
          inPlaintext
        )
        yield* ProcessCluster.put(all, "k", "v")
        yield* Process.succeed("leader", "transfer", "n1", ...ProcessCluster.socketOf(all[0]!))
        for (const name of ["n1", "n2", "n3", "n1.rejects", "n2.rejects"])
          writeFileSync(at(name), "")
        const attemptCounts = () => all.map(({ nodeName }) => readFileSync(at(nodeName)).length)
        const refusal = /\(n1: its KEK source fails.*n2: its KEK source fails/
        yield* assertRefusedAt([all[1]!], refusal)
        assert.deepStrictEqual(attemptCounts(), [1, 1, 1])
        const step = ["encryption", "enable-storage-envelope", ...ProcessCluster.socketOf(all[1]!)]
        assert.match((yield* Process.sealog(...step)).stderr, refusal)
        assert.deepStrictEqual(attemptCounts(), [2, 2, 2])
      })
  )
})

it.live(
  "a new node that would found a cluster with others refuses a KEK in its data directory",
  () =>
    Effect.gen(function* () {
      const { all, kekFile } = yield* ProcessCluster.setUp(2)
      for (const place of all) {
        const inside = join(place.directory, "kek")
        mkdirSync(place.directory, { mode: 0o700 })
        copyFileSync(kekFile, inside)
        const flags = [...ProcessCluster.bootstrapFlags(all), "--kek-file", inside]
        const { code, stderr } = yield* (yield* ProcessCluster.startAt(place, flags)).end
        assert.notStrictEqual(code, 0)
        assert.match(stderr, /data directory holds the KEK/)
      }
    })
)
