/**
 * Searches the raw files of a data directory for bytes, as a thief with the disk would.
 *
 * The search knows nothing of the file formats. Callers prove that it works by also searching for a value
 * that is known to be stored in plaintext.
 */
import { createReadStream } from "node:fs"
import { readdir } from "node:fs/promises"
import { join, relative, sep } from "node:path"

/** Every file outside `state/` counts as part of the log. */
export interface Found {
  readonly inLog: boolean
  readonly inState: boolean
}

/** Returns, for each needle, whether it occurs in a log file and whether it occurs in a state file. */
export async function scan(
  directory: string,
  needles: ReadonlyArray<string>
): Promise<ReadonlyArray<Found>> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await scanOnce(directory, needles)
    } catch (error) {
      // A running node has renamed a file. Its content must be searched under the new name.
      if ((error as NodeJS.ErrnoException).code !== "ENOENT" || attempt === 10) throw error
    }
  }
}

async function scanOnce(directory: string, needles: ReadonlyArray<string>) {
  const entries = await readdir(directory, { recursive: true, withFileTypes: true })
  const files = entries.filter((entry) => entry.isFile())
  const results = await Promise.all(
    files.map(async (file) => {
      const path = join(file.parentPath, file.name)
      const isState = relative(directory, path).split(sep)[0] === "state"
      return { isState, found: await scanFile(path, needles) }
    })
  )
  return needles.map((_, at) => ({
    inLog: results.some(({ found, isState }) => !isState && found[at]),
    inState: results.some(({ found, isState }) => isState && found[at])
  }))
}

/** Reads the file in overlapping pieces, so that it also finds a needle that spans two pieces. */
export async function scanFile(
  path: string,
  needles: ReadonlyArray<string>
): Promise<ReadonlyArray<boolean>> {
  const matches = needles.map(() => false)
  const overlap = Math.max(...needles.map((needle) => Buffer.byteLength(needle))) - 1
  let tail = Buffer.alloc(0)
  for await (const piece of createReadStream(path, { highWaterMark: 4 << 20 })) {
    const bytes = Buffer.concat([tail, piece])
    for (const [at, needle] of needles.entries()) matches[at] ||= bytes.includes(needle)
    tail = bytes.subarray(Math.max(0, bytes.length - overlap))
  }
  return matches
}
