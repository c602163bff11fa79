/**
 * Walks the tables of a damaged LMDB file in a child process, and replaces each child that dies (SPEC §26).
 *
 * Proof: `test/layers/node/restore/RescueBasics.test.ts`, `test/layers/node/restore/Rescue.test.ts`.
 */
import { createInterface } from "node:readline"
import * as Limits from "../../domain/Limits.ts"
import { keyBytesMax } from "../../domain/storage/StateTransaction.ts"
import * as LmdbChild from "./LmdbChild.ts"

/** Keys are in hex, which sorts as their bytes do. */
export interface Walk {
  readonly table: string
  readonly reverse: boolean
  /** Without it, the walk starts at the table's edge. */
  readonly start?: string | undefined
  /** The walk ends before this key. */
  readonly end?: string | undefined
  /** The walk ends after this many rows. */
  readonly rowsMax?: number
  /** The walk only reads the table's count of rows. */
  readonly isCountOnly?: boolean
}

export interface WalkedRow {
  readonly key: string
  readonly value: Buffer
  /** True if a lookup of the key returns this value. A walk can stray into a page of an older commit. */
  readonly isConfirmed: boolean
}

/** A child that sends nothing for this long is stuck in a damaged tree. */
const silenceMillisMax = 60_000
/** No sound row comes near this size. */
const valueBytesMax = 64 * Limits.mebibyte

/**
 * Answers each walk with the table's count, a line for each row, and `end` or `broken`. It buffers
 * nothing, because it may die at the next row. The limit ends a walk in a tree that has a cycle.
 */
const program = `
const say = (line) => fs.writeFileSync(1, line + "\\n")
const bytesOf = (hex) => (hex === undefined ? undefined : Buffer.from(hex, "hex"))
const limit = fs.statSync(path + "/data.mdb").size / 8
const tables = {}
let root
require("node:readline").createInterface({ input: process.stdin }).on("line", (line) => {
  const { end, isCountOnly, reverse, rowsMax, start, table: name } = JSON.parse(line)
  let cursor
  let ending = "end"
  try {
    root ??= openRoot()
    const table = (tables[name] ??= root.openDB({ name, create: false, ...options }))
    say("count " + table.getStats().entryCount)
    if (isCountOnly) return say("end")
    const range = { start: bytesOf(start), end: bytesOf(end), reverse, limit: rowsMax ?? limit }
    cursor = table.getRange(range)[Symbol.iterator]()
    for (let next = cursor.next(); !next.done; next = cursor.next()) {
      const { key, value } = next.value
      if (key.length > ${keyBytesMax} || value.length > ${valueBytesMax}) break
      const row = Buffer.from(key).toString("hex") + " " + Buffer.from(value).toString("base64")
      const other = table.getBinary(key)
      say("row " + row + (other && Buffer.compare(other, value) === 0 ? " yes" : " no"))
    }
  } catch {
    ending = "broken"
  }
  cursor?.return()
  root?.resetReadTxn()
  say(ending)
})
`

interface Running {
  readonly child: LmdbChild.Child
  readonly lines: AsyncIterator<string>
  readonly closed: Promise<string | null>
}

/** Mutable. Walks must not overlap. */
export class ChildWalker {
  /** LMDB's own count of rows, for each table that a walk could open. */
  readonly rowCounts = new Map<string, number>()
  readonly path: string
  private running: Running | undefined
  private isClosed = false

  constructor(path: string) {
    this.path = path
  }

  /** Returns true at damage. Rejects if the child ends for another reason, because that proves no loss. */
  async walk(walk: Walk, visit: (row: WalkedRow) => void): Promise<boolean> {
    if (this.isClosed) throw new Error("the reading process was stopped")
    this.running ??= this.start()
    const { child, closed, lines } = this.running
    const timer = setTimeout(() => child.kill("SIGKILL"), silenceMillisMax)
    child.stdin.write(`${JSON.stringify(walk)}\n`)
    try {
      for (let line = await lines.next(); !line.done; line = await lines.next()) {
        const [word, key = "", value = "", verdict] = line.value.split(" ")
        if (word === "end" || word === "broken") return word === "broken"
        if (word === "count") this.rowCounts.set(walk.table, Number(key))
        if (word === "row" && verdict !== undefined)
          visit({ key, value: Buffer.from(value, "base64"), isConfirmed: verdict === "yes" })
        timer.refresh()
      }
      const signal = await closed
      this.running = undefined
      if (!LmdbChild.isCrash(signal))
        throw new Error(`the reading process ended with ${signal ?? child.exitCode}`)
      return true
    } finally {
      clearTimeout(timer)
    }
  }

  async close(): Promise<void> {
    this.isClosed = true
    this.running?.child.kill("SIGKILL")
    this.running?.child.stdout.resume()
    await this.running?.closed
  }

  private start(): Running {
    const child = LmdbChild.start(program, this.path)
    return {
      child,
      lines: createInterface({ input: child.stdout })[Symbol.asyncIterator](),
      closed: new Promise((resolve) => child.once("close", (_, signal) => resolve(signal)))
    }
  }
}
