/** SPEC §18: `status --check` fails while encryption is half done, and only then. */

import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as SkippingClock from "../support/SkippingClock.ts"

/** Returns the steps that `status --check` reports, and checks that its exit code agrees. */
const missingSteps = Effect.fnUntraced(function* (place: ProcessCluster.Place) {
  const ended = yield* Process.sealog(
    "status",
    "--check",
    "--json",
    ...ProcessCluster.socketOf(place)
  )
  const { error, unfinished } = JSON.parse(ended.stdout) as {
    error?: string
    unfinished: ReadonlyArray<{ step: string; command: string }>
  }
  const expected = unfinished.length === 0 ? [0, undefined] : [1, "ProcedureUnfinished"]
  assert.deepStrictEqual([ended.code, error], expected, ended.stderr)
  for (const { command } of unfinished) assert.strictEqual(command, "sealog encryption enable")
  return unfinished.map(({ step }) => step)
})

it.live(
  "the status lists each encryption step that is still missing, and none for a new member or a restored node",
  () =>
    Effect.gen(function* () {
      const places = yield* ProcessCluster.places(4)
      const [first, newcomer, restored] = [places[0]!, places[2]!, places[3]!]
      const founders = places.slice(0, 2)
      const kek = ["--kek-file", (yield* Process.fresh).kekFile]
      const flags = [...ProcessCluster.bootstrapFlags(founders), ...kek]
      yield* Effect.forEach(
        founders,
        (place) => ProcessCluster.serveAt(place, flags, inPlaintext),
        {
          concurrency: "unbounded"
        }
      )
      const run = (...line: ReadonlyArray<string>) =>
        Process.succeed(...line, ...ProcessCluster.socketOf(first))
      yield* ProcessCluster.put(founders, "k", "written in plaintext")
      assert.deepStrictEqual(yield* missingSteps(first), [])

      yield* run("encryption", "enable-storage-envelope")
      assert.deepStrictEqual(yield* missingSteps(first), ["cutover"])
      yield* run("encryption", "enable-raft-envelope")
      assert.deepStrictEqual(yield* missingSteps(first), ["rewrite"])
      yield* (yield* PlainClient.connect(Endpoint.parse(first.listen)!)).call("RewriteByCopy")
      assert.include(yield* missingSteps(first), "scrub")
      yield* run("encryption", "enable", "--yes")
      assert.deepStrictEqual(yield* missingSteps(first), [])

      const joinFlags = [...ProcessCluster.joinFlags(newcomer, first), ...kek]
      const joining = yield* ProcessCluster.startAt(newcomer, joinFlags)
      yield* ProcessCluster.addMember(first, newcomer)
      yield* joining.firstLine
      assert.deepStrictEqual(yield* missingSteps(newcomer), [])
      yield* run("encryption", "audit")

      const backup = join(yield* Process.temporaryDirectory, "backup")
      yield* run("snapshot", "save", "--out", backup)
      const into = ["--data-dir", restored.directory, "--name", restored.nodeName]
      yield* Process.succeed("snapshot", "restore", backup, ...into, ...kek)
      yield* ProcessCluster.serveAt(restored, kek)
      assert.deepStrictEqual(yield* missingSteps(restored), [])

      // A program carries on while a member is down, but the command must not report success.
      yield* Process.stop(joining, "SIGKILL")
      const { services, skip } = SkippingClock.make()
      const line = ["encryption", "enable", "--yes", ...ProcessCluster.socketOf(first)]
      const again = yield* CommandInProcess.start(line, { services })
      const isWaiting = Effect.sync(() => /waiting for an answer/.test(again.stderr()) || undefined)
      yield* Effect.raceFirst(answered(isWaiting), again.end)
      const { code, stderr } = yield* Effect.andThen(skip(60_000), again.end)
      assert.strictEqual(code, 1)
      assert.match(stderr, /n3 does not answer.*\(ScrubHeldUp\)$/m)
    })
)
