/** Starts three runner processes on one of the storages under comparison. */
import { join } from "node:path"
import * as Effect from "effect/Effect"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as AskedProcess from "../AskedProcess.ts"
import type { Stretch } from "../cluster/Callers.ts"

const names = ["n1", "n2", "n3"]

/** A runner's settings. Exactly one of `postgres` and `sealog` is set. */
export interface Settings {
  readonly runners: Readonly<Record<string, number>>
  readonly postgres?: string
  readonly sealog?: {
    readonly bootstrap: Readonly<Record<string, string>>
    readonly directory: string
    readonly kekFile: string
  }
}

const program = join(import.meta.dirname, "runner.ts")

const start = (name: string, settings: Settings) =>
  Effect.map(AskedProcess.start<Stretch>(program, name, JSON.stringify(settings)), ({ ask }) => ({
    /** Runs the callers in that process for `seconds`, and returns their measurements. */
    run: (callers: number, seconds: number) => ask(callers, seconds)
  }))

export const startAll = Effect.fnUntraced(function* (postgres?: string) {
  const directory = yield* TemporaryDirectory.make("messages-bench")
  const kekFile = join(directory, "kek")
  yield* NodeProcess.mustRun("kek", "generate", "--out", kekFile)
  const ports = yield* keptPorts(2 * names.length)
  const runners = Object.fromEntries(names.map((name, at) => [name, ports[at]!]))
  const bootstrap = Object.fromEntries(
    names.map((name, at) => [name, `127.0.0.1:${ports[names.length + at]}`])
  )
  const settings: Settings =
    postgres === undefined
      ? { runners, sealog: { bootstrap, directory, kekFile } }
      : { runners, postgres }
  return yield* Effect.forEach(names, (name) => start(name, settings))
})
