/**
 * Runs the ledger on three members, each in its own process, and kills the leader halfway through:
 * `npm run example -- cluster [PORT PORT PORT]`.
 *
 * The killed member restarts from its directory and finishes its work. All three report the same total.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { randomBytes } from "node:crypto"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { createInterface } from "node:readline"

const names = ["n1", "n2", "n3"]
const directory = mkdtempSync(join(tmpdir(), "ledger-"))
const members = new Map<string, ChildProcess>()
const finishedMembers = new Set<string>()
let isKilled = false
let isStopping = false

/** The defaults are below the ephemeral port range, so a restarted member finds its port free. */
const ports = process.argv.length > 2 ? process.argv.slice(2) : ["7501", "7502", "7503"]

function start(name: string) {
  const program = join(import.meta.dirname, "member.ts")
  const member = spawn(process.execPath, [program, name, directory], {
    stdio: ["ignore", "pipe", "inherit"]
  })
  member.once("exit", (code) => onExit(name, code))
  members.set(name, member)
  createInterface(member.stdout).on("line", (line) => onLine(name, line))
}

let leader = ""
function onLine(name: string, line: string) {
  console.log(line)
  if (line.endsWith("leads")) leader = name
  if (line.endsWith("half done") && !isKilled) kill(leader)
  if (line.includes("is done")) finishedMembers.add(name)
  if (finishedMembers.size === names.length) stop()
}

function kill(name: string) {
  isKilled = true
  members.get(name)?.kill("SIGKILL")
  console.log(`${name} is killed, and starts again`)
}

/** `code` is null if the member was killed. A member that exits by itself has already printed why. */
function onExit(name: string, code: number | null) {
  members.delete(name)
  if (!isStopping && code === null) return start(name)
  if (!isStopping) {
    process.exitCode = 1
    stop()
  }
  if (members.size === 0) rmSync(directory, { recursive: true })
}

function stop() {
  isStopping = true
  for (const member of members.values()) member.kill("SIGTERM")
}

const addresses = names.map((name, at) => [name, `127.0.0.1:${ports[at]}`])
const settings = { bootstrap: Object.fromEntries(addresses), transfers: 60 }
writeFileSync(join(directory, "cluster.json"), JSON.stringify(settings))
writeFileSync(join(directory, "kek"), randomBytes(32), { mode: 0o600 })
for (const name of names) start(name)
