/** SPEC §26: `sealog check` and `status --check` on real files. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { atLevel } from "../../scripts/processes/NodeProcess.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

it.live("`check` names the key on which two members differ, until the key is overwritten", () =>
  Effect.gen(function* () {
    const places = yield* ProcessCluster.places(2)
    // Without checksums, neither member knows which copy is the damaged one.
    yield* ProcessCluster.bootstrap(places, atLevel(Level.rowChecksums - 1))
    const run = (...line: Array<string>) =>
      Process.sealog(...line, ...ProcessCluster.socketOf(places[0]!))
    yield* ProcessCluster.put(places, "token", "the original value")
    // The comparison waits for the other member, and the scan of the second check flushes its state.
    for (const _ of places) {
      expect(yield* run("check")).toMatchObject({
        code: 0,
        stdout: expect.stringContaining("equal on all members")
      })
    }

    const path = join(places[1]!.directory, "state/0/data.mdb")
    const damaged = readFileSync(path, "latin1").replaceAll("the original", "the originaL")
    writeFileSync(path, damaged, { encoding: "latin1", flag: "r+" })
    expect(yield* run("check")).toMatchObject({
      code: 1,
      stdout: expect.stringContaining("the key token differs")
    })
    expect(JSON.parse((yield* run("check", "--json")).stdout).members[1]).toMatchObject({
      result: "differs",
      findings: [{ table: "kv", key: "token" }]
    })
    const status = yield* run("status", "--check", "--json")
    expect([status.code, JSON.parse(status.stdout).error]).toEqual([1, "MemberDamaged"])

    yield* ProcessCluster.put(places, "token", "a new value")
    expect([(yield* run("check")).code, (yield* run("status", "--check")).code]).toEqual([0, 0])
  })
)
