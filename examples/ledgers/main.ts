/**
 * Spreads a thousand ledgers over three processes, encrypts them all, and kills one process:
 * `npm run example -- ledgers DATABASE [COUNT [PORT PORT PORT]]`. DATABASE is a URL such as
 * `postgres://user@host/name`.
 *
 * Each ledger is a key-value store with its own log in that PostgreSQL database. The ledgers begin in
 * plaintext, and one loop encrypts them while entries are booked. The surviving processes take over the
 * ledgers of the killed process, and no booked entry is lost.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { randomBytes } from "node:crypto"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { createInterface } from "node:readline"

const [database = "", countArgument = "1000", ...ports] = process.argv.slice(2)
if (!database.startsWith("postgres")) {
  console.error(
    "usage: npm run example -- ledgers postgres://user@host/name [COUNT [PORT PORT PORT]]"
  )
  process.exit(2)
}
const count = Number(countArgument)
const [first = 7531, second = 7532, third = 7533] = ports.map(Number)
const directory = mkdtempSync(join(tmpdir(), "ledgers-"))
const kek = join(directory, "kek")
writeFileSync(kek, randomBytes(32), { mode: 0o600 })

class Runner {
  readonly process: ChildProcess
  private readonly answers: AsyncIterator<string>

  constructor(port: number) {
    const program = join(import.meta.dirname, "runner.ts")
    this.process = spawn(process.execPath, [program, database, String(port), kek], {
      stdio: ["pipe", "pipe", "inherit"]
    })
    this.answers = createInterface(this.process.stdout!)[Symbol.asyncIterator]()
  }

  async answer(): Promise<string> {
    const { done, value } = await this.answers.next()
    if (done === true) throw new Error("a process has ended")
    return value
  }

  ask(line: string): Promise<string> {
    this.process.stdin!.write(`${line}\n`)
    return this.answer()
  }
}

const runners = [first, second, third].map((port) => new Runner(port))
const [one, other, victim] = runners as [Runner, Runner, Runner]

const stop = () => {
  for (const runner of runners) runner.process.kill("SIGTERM")
}
process.once("SIGTERM", stop)

const report = async (label: string) => {
  const living = runners.filter((runner) => runner.process.signalCode === null)
  const answers = await Promise.all(living.map((runner) => runner.ask("open")))
  const usage = answers
    .map((answer) => answer.replace(" ", " ledgers open, heap of "))
    .join(" MB; ")
  console.log(`${label}: ${usage} MB`)
}

try {
  await Promise.all(runners.map((runner) => runner.answer()))
  const half = Math.ceil(count / 2)
  await report("before")
  await Promise.all([one.ask(`book 1 0 ${half}`), other.ask(`book 1 ${half} ${count}`)])
  await report(`an entry is booked in each of ${count} ledgers`)
  let isEncrypting = true
  const encrypting = one.ask("encrypt").finally(() => {
    isEncrypting = false
  })
  let entriesEach = 1
  const keepBooking = async () => {
    while (isEncrypting) await other.ask(`book ${++entriesEach} 0 ${count}`)
  }
  setTimeout(() => victim.process.kill("SIGKILL"), 1_000)
  const [answer] = await Promise.all([encrypting, keepBooking()])
  await report("all were encrypted under writes, and a process was killed meanwhile")
  const [cleanCount, logCount] = answer.split(" ").map(Number)
  console.log(`${cleanCount} of ${logCount} logs are clean`)
  const entryCount = Number(await one.ask(`count 0 ${count}`))
  const isComplete = entryCount === entriesEach * count
  console.log(
    isComplete
      ? `all ${entryCount} entries are there`
      : `${entryCount} of ${entriesEach * count} are there`
  )
  if (!isComplete || cleanCount !== count) process.exitCode = 1
} finally {
  stop()
  rmSync(directory, { recursive: true })
}
