/**
 * Runs a workflow on three processes. In each of its five steps, the process that runs it is killed:
 * `npm run example -- workflow [PORT …]`, with six ports.
 *
 * A step whose result was stored never runs again, and all processes receive the same final result. A step
 * that ran but whose result was not yet stored does run again, because the storage has no record of it.
 *
 * The payload has a secret token. At the end, the same order runs on Effect's SQL storage, and the raw files
 * of both storages are searched for the token.
 */
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import { randomBytes } from "node:crypto"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { createInterface } from "node:readline"
import * as RawFiles from "./RawFiles.ts"
import * as StepCounts from "./StepCounts.ts"

const names = ["n1", "n2", "n3"]
const directory = mkdtempSync(join(tmpdir(), "workflow-"))
const token = `tok_${randomBytes(16).toString("hex")}`
const env = { ...process.env, CARD_TOKEN: token }
const runners = new Map<string, ChildProcess>()
const interruptedSteps = new Set<string>()
const steps = ["payment", "pause", "packing", "approval", "dispatch"]
/** The index of the furthest step that has begun. The results of all earlier steps are stored. */
let furthest = 0
const lines: Array<string> = []
/** The steps that ran again although their result was stored. This must never happen. */
const repeatedSteps = new Set<string>()
const finishedSteps = new Set<string>()
const results = new Map<string, string>()
let isStopping = false

function start(name: string) {
  const program = join(import.meta.dirname, "runner.ts")
  const runner = spawn(process.execPath, [program, name, directory], {
    env,
    stdio: ["pipe", "pipe", "inherit"]
  })
  // Unlike "exit", "close" comes after the last line, so every line is counted.
  runner.once("close", (code) => onExit(name, code))
  runners.set(name, runner)
  createInterface(runner.stdout!).on("line", (line) => onLine(name, line))
}

function onLine(name: string, line: string) {
  console.log(line)
  lines.push(line)
  const [, step = ""] = / begins (\w+)$/.exec(line) ?? []
  const at = steps.indexOf(step)
  furthest = Math.max(furthest, at)
  // The process that resumes the workflow passes through the waiting steps again. That is not a repeat.
  const isWait = step === "pause" || step === "approval"
  if (at >= 0 && at < furthest && !isWait) repeatedSteps.add(step)
  if (at >= 0 && !interruptedSteps.has(step)) {
    interruptedSteps.add(step)
    runners.get(name)?.kill("SIGKILL")
    console.log(`${name} is killed in its ${step}, and starts again`)
  } else if (step === "approval") {
    runners.get(name)?.stdin?.write("ada\n")
  }
  const [, finishedStep] = / has done (\w+)$/.exec(line) ?? []
  if (finishedStep !== undefined) finishedSteps.add(finishedStep)
  const [, answer] = / is told: (.*)$/.exec(line) ?? []
  if (answer !== undefined) results.set(name, answer)
  if (results.size === names.length) stop()
}

/** `code` is null if the runner was killed. A runner that exits by itself has already printed why. */
function onExit(name: string, code: number | null) {
  runners.delete(name)
  if (!isStopping && code === null) return start(name)
  if (!isStopping) {
    process.exitCode = 1
    stop()
  }
  if (runners.size > 0) return
  const inSealog = RawFiles.search(directory, token)
  rmSync(directory, { recursive: true })
  const isDone =
    finishedSteps.size === 3 &&
    results.size === names.length &&
    new Set(results.values()).size === 1
  for (const line of StepCounts.report(lines)) console.log(line)
  for (const step of repeatedSteps) console.log(`${step} ran again after its result was stored`)
  console.log(isDone ? "all steps are done" : "the processes did not all receive the same result")
  if (!isDone || repeatedSteps.size > 0) process.exitCode = 1
  else compare(inSealog)
}

function compare(inSealog: RawFiles.Search) {
  const sqlDirectory = mkdtempSync(join(tmpdir(), "workflow-sql-"))
  const program = join(import.meta.dirname, "sql.ts")
  const line = ["--disable-warning=ExperimentalWarning", program, sqlDirectory]
  const sql = spawnSync(process.execPath, line, { env, encoding: "utf8" })
  const inSql = RawFiles.search(sqlDirectory, token)
  rmSync(sqlDirectory, { recursive: true })
  if (sql.status !== 0) throw new Error(`the order failed on SQL:\n${sql.stdout}${sql.stderr}`)
  console.log("the payload has a secret token; the raw files are searched for it")
  console.log(`Effect's SQL storage: ${describe(inSql)}`)
  console.log(`Sealog: ${describe(inSealog)}`)
  if (inSql.matches.length === 0 || inSealog.matches.length > 0) process.exitCode = 1
}

const describe = ({ fileCount, matches }: RawFiles.Search) =>
  matches.length > 0 ? `found in ${matches.join(", ")}` : `not found in ${fileCount} files`

function stop() {
  isStopping = true
  for (const runner of runners.values()) runner.kill("SIGTERM")
}

/** The defaults are below the ephemeral port range, so a restarted process finds its ports free. */
const ports =
  process.argv.length > 2 ? process.argv.slice(2).map(Number) : [7511, 7512, 7513, 7521, 7522, 7523]
const settings = {
  beginSealed: true,
  bootstrap: Object.fromEntries(names.map((name, at) => [name, `127.0.0.1:${ports[at]}`])),
  runners: Object.fromEntries(names.map((name, at) => [name, ports[names.length + at]]))
}
writeFileSync(join(directory, "cluster.json"), JSON.stringify(settings))
writeFileSync(join(directory, "kek"), randomBytes(32), { mode: 0o600 })
for (const name of names) start(name)
