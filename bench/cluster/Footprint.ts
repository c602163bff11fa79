/** Measures a node's disk and memory usage. */
import { lstatSync, readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"

export interface Footprint {
  readonly logBytes: number
  readonly stateBytes: number
  readonly residentBytes: number
}

/** Counts allocated blocks instead of file sizes, because a file may be sparse. */
const bytesUnder = (folder: string): number =>
  readdirSync(folder, { recursive: true, encoding: "utf8" })
    // A file that was removed since the listing counts as 0.
    .map((name) => lstatSync(join(folder, name), { throwIfNoEntry: false })?.blocks ?? 0)
    .reduce((sum, blocks) => sum + 512 * blocks, 0)

const memoryBytesOf = (pid: number, field: RegExp): number =>
  1_024 * Number(field.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1])

export const residentBytesOf = (pid: number): number => memoryBytesOf(pid, /^VmRSS:\s+(\d+) kB$/m)

/** The resident memory without mapped files. */
export const anonymousBytesOf = (pid: number): number =>
  memoryBytesOf(pid, /^RssAnon:\s+(\d+) kB$/m)

/** `directory` is the node's data directory. */
export const of = (directory: string, pid: number): Footprint => ({
  logBytes: bytesUnder(join(directory, "log")),
  stateBytes: bytesUnder(join(directory, "state")),
  residentBytes: residentBytesOf(pid)
})
