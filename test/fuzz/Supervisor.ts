/**
 * Runs a decoder in its own process, and checks that each input gets a verdict. A process that hangs is
 * killed, and a process that exits on its own has crashed. In both cases the run restarts without that input.
 */
import { fork } from "node:child_process"
import { once } from "node:events"
import { closeSync } from "node:fs"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import type * as Campaign from "./Campaign.ts"
import * as CurrentInput from "./CurrentInput.ts"

export interface Assignment {
  readonly decoder: string
  readonly seed: number
  readonly inputs: number
  readonly skip: ReadonlyArray<number>
}

export interface Options {
  readonly seed: number
  /** The number of inputs for each decoder. */
  readonly inputs: number
  /** An input that has no verdict after this long counts as a hang. */
  readonly hangMillis: number
}

const memoryMebibytesMax = 1024
const stderrLengthMax = 2_000
/** The run of a decoder stops after this many hangs or process deaths. */
const fatalFindingsMax = 3

export async function run(decoder: string, options: Options): Promise<Campaign.Outcome> {
  const fatalFindings: Array<Campaign.Finding> = []
  for (;;) {
    const skip = fatalFindings.map(({ number }) => number)
    const result = await runOnce({ decoder, skip, ...options })
    if ("findings" in result) return { ...result, findings: [...fatalFindings, ...result.findings] }
    fatalFindings.push(result)
    if (fatalFindings.length === fatalFindingsMax) {
      return {
        decoder,
        inputs: result.number + 1,
        accepted: 0,
        reached: 0,
        findings: fatalFindings
      }
    }
  }
}

/** Runs one process until it finishes, or until an input gets no verdict. */
async function runOnce({
  hangMillis,
  ...assignment
}: Options & Assignment): Promise<Campaign.Outcome | Campaign.Finding> {
  const descriptor = CurrentInput.open()
  const child = fork(
    BuiltPrograms.pathOf("test/fuzz/FuzzProcess.ts"),
    [JSON.stringify(assignment satisfies Assignment)],
    {
      execArgv: [`--max-old-space-size=${memoryMebibytesMax}`],
      // Descriptor 3 is `CurrentInput.inherited`.
      stdio: ["ignore", "ignore", "pipe", descriptor, "ipc"]
    }
  )
  let outcome: Campaign.Outcome | undefined
  let isHanging = false
  let stderr = ""
  let lastCount = 0
  child.once("message", (message) => (outcome = message as Campaign.Outcome))
  child.stderr!.setEncoding("utf8").on("data", (text) => {
    stderr = `${stderr}${text}`.slice(0, stderrLengthMax)
  })
  const watch = setInterval(() => {
    const { count } = CurrentInput.read(descriptor)
    // Time spent before the first input is start-up, not a hang of the decoder.
    isHanging = outcome === undefined && count > 0 && count === lastCount
    if (isHanging) child.kill("SIGKILL")
    lastCount = count
  }, hangMillis)
  try {
    // Unlike `exit`, `close` comes after the last message.
    const [code, signal] = (await once(child, "close")) as [number | null, string | null]
    if (outcome !== undefined) return outcome
    const how = `${signal ?? `exit code ${code}`} ${stderr.trim()}`.trim()
    const { bytes, count, number } = CurrentInput.read(descriptor)
    if (count === 0) throw new Error(`a decoder's process ended before its first input: ${how}`)
    const hex = Buffer.from(bytes).toString("hex")
    const finding = { decoder: assignment.decoder, number, hex }
    return isHanging
      ? { ...finding, kind: "hang", says: `no verdict in ${hangMillis} ms` }
      : { ...finding, kind: "crash", says: `ended the process: ${how}` }
  } finally {
    clearInterval(watch)
    closeSync(descriptor)
  }
}
