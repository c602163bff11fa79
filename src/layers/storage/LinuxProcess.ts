/**
 * Asks `/proc` whether another process has a file open (SPEC §8).
 *
 * Nothing here throws. The answer is no wherever it cannot be known: on another system, from another
 * container, or for the process of another user. Proof: `test/layers/storage/DataDirectoryLock.test.ts`.
 */
import { existsSync, readdirSync, readFileSync, readlinkSync, statSync } from "node:fs"
import { basename, join } from "node:path"
import { orUndefined } from "./Attempt.ts"

/** The position of the start time in `/proc/PID/stat`, among the fields that follow the program's name. */
const startField = 19

/** Returns `PID-START`. The start time tells apart two processes that had the same process id. */
function identityOf(pid: string): string {
  const stat = readFileSync(`/proc/${pid}/stat`, "latin1")
  return `${pid}-${stat.slice(stat.lastIndexOf(")") + 2).split(" ")[startField]}`
}

/** The identity of this process. In a container, `/proc` may know it by another id than `process.pid`. */
export const own: string | undefined = orUndefined(() => identityOf(readlinkSync("/proc/self")))

/** Returns whether the process with this identity is another one, and has this very file open. */
export const isOpenInOther = (path: string, identity: string): boolean =>
  orUndefined(() => {
    const pid = /^\d+/.exec(identity)?.[0]
    // The id of one of this process's threads would show this process's own files.
    if (pid === undefined || existsSync(`/proc/self/task/${pid}`)) return false
    if (identityOf(pid) !== identity) return false
    const descriptors = `/proc/${pid}/fd`
    return readdirSync(descriptors).some((name) => leadsTo(join(descriptors, name), path))
  }) === true

/** Compares the names first, because `stat` can hang on an unrelated file of a network disk. */
const leadsTo = (descriptor: string, path: string): boolean =>
  orUndefined(() => {
    if (basename(readlinkSync(descriptor)) !== basename(path)) return false
    const open = statSync(descriptor, { bigint: true })
    const file = statSync(path, { bigint: true })
    return open.dev === file.dev && open.ino === file.ino
  }) === true
