/** Counts the cache flushes of the disk that holds the temporary directory, as Linux reports them. */
import { existsSync, readFileSync, statSync } from "node:fs"
import { tmpdir } from "node:os"

/** The position of "flush requests completed" in a block device's `stat` file. */
const flushField = 15

function statPath(): string | undefined {
  const { dev } = statSync(tmpdir(), { bigint: true })
  const [major, minor] = [(dev >> 8n) & 0xfffn, (dev & 0xffn) | ((dev >> 12n) & 0xfff00n)]
  const device = `/sys/dev/block/${major}:${minor}`
  // Linux counts flushes only for a whole disk, which is the parent directory of a partition.
  const path = existsSync(`${device}/partition`) ? `${device}/../stat` : `${device}/stat`
  return existsSync(path) ? path : undefined
}

const path = statPath()

/** Returns the flushes since the machine started, or `NaN` if the directory is on no block device. */
export const count = (): number =>
  path === undefined
    ? Number.NaN
    : Number(readFileSync(path, "utf8").trim().split(/\s+/)[flushField])
