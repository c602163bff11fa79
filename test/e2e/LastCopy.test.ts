/** SPEC §26 on real processes: a single node serves what it can read, and a damaged log ends with advice. */
import { statSync, truncateSync } from "node:fs"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as FileDamage from "../damage-rounds/FileDamage.ts"
import * as SingleRounds from "../damage-rounds/SingleRounds.ts"
import * as Process from "../support/ProcessSealog.ts"

const setUp = Effect.gen(function* () {
  const folder = yield* Process.temporaryDirectory
  const directory = yield* SingleRounds.prepare(folder, { isEncrypted: false, isKilled: false })
  const options = SingleRounds.optionsOf(folder, directory)
  const start = NodeProcess.start(NodeProcess.serveArguments(options), options.launch)
  return { directory, options, runToEnd: Effect.flatMap(start, ({ end }) => end) }
})

it.live(
  "`check` crashes a single node only the first time it meets a damaged LMDB page, and the restarted node keeps serving",
  () =>
    Effect.gen(function* () {
      const { directory, options } = yield* setUp
      FileDamage.zero(SingleRounds.fileOf(directory, "state"), "leaf of history", 3)
      const first = yield* Process.serve(options)
      yield* Effect.raceFirst(first.end, Process.sealog("check", "--endpoint", first.address))
      expect((yield* first.end).signal).toBe("SIGABRT")
      for (let starts = 0; starts < 2; starts++) {
        const node = yield* Process.serve(options)
        const at = ["--endpoint", node.address]
        expect((yield* Process.sealog("check", ...at)).stdout).toContain("sealog recover")
        expect(yield* Process.succeed("kv", "range", "--count", ...at)).toContain("600")
        expect((yield* Process.stop(node, "SIGTERM")).code).toBe(0)
      }
    })
)

it.live(
  "if a damaged LMDB page crashes a single node at start-up twice, the third start succeeds and serves undamaged keys",
  () =>
    Effect.gen(function* () {
      const { directory, options, runToEnd } = yield* setUp
      FileDamage.zero(SingleRounds.fileOf(directory, "state"), "leaf of kv", 3)
      for (let starts = 0; starts < 2; starts++) expect((yield* runToEnd).signal).toBe("SIGABRT")
      const { address } = yield* Process.serve(options)
      expect(yield* Process.succeed("kv", "get", "k/1500", "--endpoint", address)).toContain(
        "k/1500"
      )
    })
)

it.live(
  "a single node starts and serves other keys even if the first LMDB leaf page of its key-value table is zeroed",
  () =>
    Effect.gen(function* () {
      const { directory, options } = yield* setUp
      FileDamage.zero(SingleRounds.fileOf(directory, "state"), "leaf of kv", 0)
      const { address } = yield* Process.serve(options)
      expect(yield* Process.succeed("kv", "get", "k/1500", "--endpoint", address)).toContain(
        "k/1500"
      )
    })
)

it.live(
  "a single node with a truncated log file refuses to start, and advises replacing the node or `sealog recover`",
  () =>
    Effect.gen(function* () {
      const { directory, runToEnd } = yield* setUp
      const file = SingleRounds.fileOf(directory, "log")
      truncateSync(file, statSync(file).size / 2)
      Process.assertRefused(yield* runToEnd, /open log.*replace this node.*sealog recover/)
    })
)
