/** The thread of a campaign with operators. It loads the product from its sources, with a planted fault. */
import { registerHooks } from "node:module"
import { parentPort, workerData } from "node:worker_threads"
import type { Run } from "../Search.ts"
import type { Report } from "./OperatorRun.ts"
import type { Edit } from "./PlantedFaults.ts"

export interface Finding extends Report, Run {
  readonly isMismatch: boolean
}

/** One seed in this many runs twice, to show that runs repeat. */
const replayedOnceIn = 11

const edits = new Set(workerData.edits as ReadonlyArray<Edit>)
registerHooks({
  load: (url, context, next) => {
    const module = next(url, context)
    for (const edit of edits) {
      if (!url.endsWith(`/src/${edit.file}`) || !String(module.source).includes(edit.from)) continue
      module.source = String(module.source).replace(edit.from, edit.to)
      edits.delete(edit)
    }
    return module
  }
})
const runs = {
  operators: () => import("./OperatorRun.ts"),
  damage: () => import("../damage/DamageRun.ts"),
  expiry: () => import("../expiry/ExpiryRun.ts")
}
const { simulate } = await runs[workerData.mode as keyof typeof runs]()
for (const { file, from } of edits)
  throw new Error(`cannot plant the fault: ${file} lacks "${from}"`)

parentPort?.on("message", (task: number | Run) => {
  const run = typeof task === "number" ? { seed: task, schedule: 0 } : task
  const report = simulate(run)
  const isMismatch =
    run.schedule === 0 &&
    run.seed % replayedOnceIn === 0 &&
    simulate(run).traceHash !== report.traceHash
  parentPort?.postMessage({ ...report, ...run, isMismatch } satisfies Finding)
})
