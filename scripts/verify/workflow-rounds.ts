/**
 * `npm run -s verify -- workflow-rounds --rounds 100 --seed 1`: runs workflows on runners that are killed,
 * frozen and replaced (`test/workflow-rounds/WorkflowRounds.ts`).
 *
 * Progress goes to stderr, the counts to stdout. The exit code is 0 only if all rounds end and no step is
 * repeated, lost or wrong. A run that fails keeps its journal.
 */
import { mkdtempSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Console from "effect/Console"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import { RunFailure } from "../../test/workflow-rounds/Application.ts"
import * as WorkflowRounds from "../../test/workflow-rounds/WorkflowRounds.ts"
import { runMain, say } from "../ScriptCommand.ts"

const command = Command.make(
  "workflow-rounds",
  {
    rounds: Flag.Int("rounds").pipe(Flag.withDefault(100), Flag.withDescription("How many faults")),
    seed: Flag.Int("seed").pipe(
      Flag.withDefault(1),
      Flag.withDescription("Decides the faults and when they happen")
    ),
    isForgetful: Flag.Boolean("planted").pipe(
      Flag.withDefault(false),
      Flag.withDescription("Plants a bug that repeats steps, so that the run must fail")
    )
  },
  Effect.fnUntraced(function* (flags) {
    if (flags.rounds < 1) return yield* new RunFailure({ message: "--rounds must be at least 1" })
    const { counts, events, verdict, violations } = yield* WorkflowRounds.run({
      ...flags,
      expirationMillis: 2_000,
      say
    })
    yield* Effect.forEach(violations, say)
    const report = {
      ...counts,
      "steps stored": verdict.storedCount,
      "retried before stored": verdict.retriedCount,
      overtaken: verdict.overtakenCount,
      repeated: verdict.repeated.length,
      lost: verdict.lost.length,
      wrong: verdict.wrong.length
    }
    yield* Console.log(
      Object.entries(report)
        .map((entry) => entry.join(" "))
        .join(", ")
    )
    if (violations.length === 0) return
    const path = join(mkdtempSync(join(tmpdir(), "sealog-journal-")), "events.jsonl")
    writeFileSync(path, events.map((event) => `${JSON.stringify(event)}\n`).join(""))
    const again = `npm run -s verify -- workflow-rounds ${process.argv.slice(2).join(" ")}`
    return yield* new RunFailure({ message: `the run failed, see ${path}; to repeat it: ${again}` })
  })
)

runMain(command)
