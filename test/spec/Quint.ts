/**
 * Runs Quint on the model of the cutover, and returns its output.
 *
 * The first run installs Quint next to the model, from the lock file there. This keeps the project's own
 * `npm ci` small.
 */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as LockedTool from "../support/LockedTool.ts"

const directory = join(import.meta.dirname, "model")
const quint = { directory, command: "quint" }
export const model = join(directory, "cutover.qnt")

export const install = (): void => LockedTool.install(quint)

export interface Options {
  /** The variant of the model. */
  readonly main: string
  readonly samples: number
  readonly steps: string
  readonly seed: string
  readonly rest: ReadonlyArray<string>
}

export interface Said {
  readonly text: string
  readonly verdict: "holds" | "breaks" | "failed"
}

/** The output goes to a file: Quint exits without flushing a pipe, so a reader would miss the end. */
export async function run({ main, rest, samples, seed, steps }: Options): Promise<Said> {
  const options = ["--backend=typescript", "--verbosity=2", `--main=${main}`]
  const bounds = [`--max-samples=${samples}`, `--max-steps=${steps}`, `--seed=${farApart(seed)}`]
  const directory = mkdtempSync(join(tmpdir(), "sealog-quint-"))
  try {
    const path = join(directory, "said")
    const output = openSync(path, "w")
    const arguments_ = ["run", model, ...options, ...bounds, ...rest]
    await once(
      spawn(LockedTool.pathOf(quint), arguments_, { stdio: ["ignore", output, output] }),
      "close"
    )
    closeSync(output)
    const text = readFileSync(path, "utf8")
    return { text, verdict: verdictOf(text) }
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/**
 * Spreads seeds far apart. Quint's random generator is a counter that starts at the seed, and each trace
 * continues where the previous one ended. So runs with nearby seeds would share nearly all of their traces.
 */
export const farApart = (seed: string): bigint => 1n + (BigInt(seed) - 1n) * 2n ** 32n

/** Returns `holds` if the run found no violation, `breaks` if it found one, `failed` if it did not finish. */
function verdictOf(text: string): Said["verdict"] {
  if (text.includes("[ok]")) return "holds"
  return text.includes("[violation]") ? "breaks" : "failed"
}
