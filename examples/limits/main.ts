/**
 * Three processes share a limit of 30 calls an hour, and the leader is killed after the tenth call:
 * `npm run example -- limits [PORT PORT PORT]`.
 *
 * No token is given twice, and the restarted process gets no new allowance. A call that is under way during
 * the kill may take a token without passing. So fewer than 30 calls may pass, but never more.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { randomBytes } from "node:crypto"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { createInterface } from "node:readline"

const limit = 30
const names = ["n1", "n2", "n3"]
const directory = mkdtempSync(join(tmpdir(), "limits-"))
const callers = new Map<string, ChildProcess>()
const refusedCallers = new Set<ChildProcess>()
const tokens: Array<number> = []
let leader: string | undefined
let isStopping = false

function start(name: string) {
  const program = join(import.meta.dirname, "caller.ts")
  const caller = spawn(process.execPath, [program, name, directory], {
    stdio: ["ignore", "pipe", "inherit"]
  })
  // "close" comes after the last line, so every call that passed is counted.
  caller.once("close", (code) => onClose(name, code))
  callers.set(name, caller)
  createInterface(caller.stdout).on("line", (line) => onLine(name, caller, line))
}

function onLine(name: string, caller: ChildProcess, line: string) {
  console.log(line)
  if (line.endsWith(" leads")) leader = name
  const [, token] = / passes with token (\d+)$/.exec(line) ?? []
  if (token !== undefined) {
    tokens.push(Number(token))
    if (tokens.length === 10) kill(leader ?? name)
  }
  if (line.includes(" is refused: ")) refusedCallers.add(caller)
  if ([...callers.values()].every((each) => refusedCallers.has(each) && !each.killed)) stop()
}

function kill(name: string) {
  callers.get(name)?.kill("SIGKILL")
  console.log(`${name} is killed, and starts again`)
}

/** `code` is null if the caller was killed. A caller that exits by itself has already printed why. */
function onClose(name: string, code: number | null) {
  callers.delete(name)
  if (!isStopping && code === null) return start(name)
  if (!isStopping) {
    process.exitCode = 1
    stop()
  }
  if (callers.size > 0) return
  rmSync(directory, { recursive: true })
  if (process.exitCode === 1) return
  const hasHeld = tokens.length <= limit && new Set(tokens).size === tokens.length
  console.log(`${tokens.length} calls passed; the limit of ${limit} ${hasHeld ? "held" : "broke"}`)
  if (!hasHeld) process.exitCode = 1
}

function stop() {
  isStopping = true
  for (const caller of callers.values()) caller.kill("SIGTERM")
}

/** The defaults are below the ephemeral port range, so a restarted process finds its port free. */
const ports = process.argv.length > 2 ? process.argv.slice(2) : ["7541", "7542", "7543"]
const bootstrap = Object.fromEntries(names.map((name, at) => [name, `127.0.0.1:${ports[at]}`]))
writeFileSync(join(directory, "cluster.json"), JSON.stringify({ bootstrap, limit }))
writeFileSync(join(directory, "kek"), randomBytes(32), { mode: 0o600 })
for (const name of names) start(name)
