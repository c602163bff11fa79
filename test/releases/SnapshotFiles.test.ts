/**
 * SPEC §16: this release restores backups of earlier releases, and an earlier release restores new backups.
 */

import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, json, sealog, succeed } from "../support/ProcessSealog.ts"

/** The last release whose backups have no proof. */
const commit = "cb64c79"
const program = await ReleasedPrograms.commandOf(commit)
const missing = `no history here, reason: ${commit} is not in it`

const released = (...line: ReadonlyArray<string>) =>
  Effect.map(NodeProcess.runReleased(program!, ...line), (ended) =>
    assert.strictEqual(ended.code, 0, ended.stderr)
  )

describe("a backup", () => {
  it.live(
    "from release cb64c79 can be restored, but with several KEK slots it needs --allow-unauthenticated until `rewrap` authenticates it",
    (context) =>
      Effect.gen(function* () {
        if (program === undefined) return context.skip(missing)
        const { all, fileOf: at, kek } = yield* ProcessCluster.setUp(2)
        const [place, restored] = all as [ProcessCluster.Place, ProcessCluster.Place]
        const cluster = ["--endpoint", place.listen]
        const before = yield* ProcessCluster.serveAt(place, kek, { program })
        yield* released("kv", "put", "k", "v", ...cluster)
        yield* released("encryption", "enable-storage-envelope", ...cluster)
        yield* released("kv", "put", "sealed", "too", ...cluster)
        yield* released("snapshot", "save", "--out", at("one-kek"), ...cluster)
        yield* released("encryption", "slot", "add", "safe", "--recovery", ...cluster)
        yield* released("snapshot", "save", "--out", at("old"), ...cluster)
        before.kill("SIGTERM")
        yield* before.end
        yield* ProcessCluster.serveAt(place, kek)

        const restore = (
          name: string,
          into: ProcessCluster.Place,
          ...more: ReadonlyArray<string>
        ) => [
          ...["snapshot", "restore", at(name), "--data-dir", into.directory],
          ...["--name", into.nodeName, ...kek, ...more]
        ]
        // This file's key is wrapped by the KEK itself, so only a holder of the KEK can have made it.
        const verify = ["snapshot", "verify", at("one-kek"), ...kek, "--json"]
        expect(json(yield* sealog(...verify))).toMatchObject({ authenticated: true })
        assertRefused(yield* sealog(...restore("old", restored)), /--allow-unauthenticated/)
        const rewrap = ["snapshot", "rewrap", at("old"), "--out", at("proven"), ...kek, ...cluster]
        assertRefused(yield* sealog(...rewrap), /--allow-unauthenticated/)
        const rewrapped = yield* succeed(...rewrap, "--allow-unauthenticated")
        assert.match(rewrapped, /the origin of the snapshot is not verified/)
        const verified = yield* sealog("snapshot", "verify", at("proven"), ...kek, "--json")
        expect(json(verified)).toMatchObject({ keyCount: 2, sealedCount: 1, authenticated: true })

        yield* succeed(...restore("old", restored, "--allow-unauthenticated"))
        yield* ProcessCluster.serveAt(restored, kek)
        assert.strictEqual(yield* ProcessCluster.get(restored, "k"), "v")
        assert.strictEqual(yield* ProcessCluster.get(restored, "sealed"), "too")
      })
  )

  it.live(
    "of a newer format level is reported as too new, not as damaged, by release cb64c79",
    (context) =>
      Effect.gen(function* () {
        if (program === undefined) return context.skip(missing)
        const { all, fileOf, kek } = yield* ProcessCluster.setUp(1)
        const [place] = all as [ProcessCluster.Place]
        yield* ProcessCluster.serveAt(place, kek)
        yield* succeed("snapshot", "save", "--out", fileOf("new"), "--endpoint", place.listen)
        yield* succeed("snapshot", "verify", fileOf("new"), ...kek)
        const earlier = yield* NodeProcess.runReleased(
          program,
          ...["snapshot", "verify", fileOf("new"), ...kek]
        )
        assertRefused(earlier, /has version .*, which this release does not know; upgrade/)
      })
  )

  it.live(
    "of a cluster at format level 9 can be verified and restored by release cb64c79",
    (context) =>
      Effect.gen(function* () {
        if (program === undefined) return context.skip(missing)
        const { all, fileOf, kek } = yield* ProcessCluster.setUp(2)
        const [place, restored] = all as [ProcessCluster.Place, ProcessCluster.Place]
        const file = fileOf("new")
        const cluster = ["--endpoint", place.listen]
        yield* ProcessCluster.serveAt(place, kek, NodeProcess.atLevel(Level.commonToPinned))
        yield* succeed("kv", "put", "k", "v", ...cluster)
        yield* succeed("snapshot", "save", "--out", file, ...cluster)
        yield* released("snapshot", "verify", file, ...kek)
        const into = ["--data-dir", restored.directory, "--name", restored.nodeName]
        yield* released("snapshot", "restore", file, ...into, ...kek)
        yield* ProcessCluster.serveAt(restored, kek, { program })
        const get = ["kv", "get", "k", "--endpoint", restored.listen]
        assert.strictEqual((yield* NodeProcess.runReleased(program, ...get)).stdout.trim(), "v")
      })
  )
})
