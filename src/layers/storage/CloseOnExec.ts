/**
 * Keeps an LMDB data file from child processes (SPEC §8).
 *
 * LMDB opens that file without close-on-exec, and neither lmdb-js nor Node.js can set the flag. Every other
 * file of a node has the flag from its opening. Only this module may use `koffi`.
 * Proof: `test/layers/storage/CloseOnExec.test.ts`.
 */
import { type BigIntStats, fstatSync, statSync } from "node:fs"
import koffi from "koffi"
import { orUndefined } from "./Attempt.ts"

/** `F_GETFD`, `F_SETFD` and `FD_CLOEXEC` have these values on Linux and on macOS. */
const getFlags = 1
const setFlags = 2
const closeOnExec = 1

/** The default ceiling of Linux (`fs.nr_open`). */
const descriptorsMax = 2 ** 20

/** Bound at the first use, because Windows has no `fcntl`, and runs nodes in memory. */
let fcntl: ((descriptor: number, command: number, type: "int", flags: number) => number) | undefined

/**
 * Sets the flag on the descriptor of a file that LMDB has just opened. Call it in the same synchronous step,
 * so that this thread starts no child in between.
 *
 * lmdb-js does not reveal the descriptor. The kernel assigns the lowest free number, so the search is short.
 */
export function mark(file: string): void {
  fcntl ??= koffi.load(null).func("int fcntl(int, int, ...)")
  const { dev, ino } = statSync(file, { bigint: true })
  let isFound = false
  for (let descriptor = 0; descriptor < descriptorsMax; descriptor++) {
    const flags = fcntl(descriptor, getFlags, "int", 0)
    // The first match may be a descriptor that this process has inherited, so go on to a free number.
    if (flags < 0 && isFound) return
    // Check the flags first, because `fstat` can hang on an unrelated file of a network disk.
    if (flags < 0 || (flags & closeOnExec) !== 0) continue
    const open = statOf(descriptor)
    if (open?.dev !== dev || open.ino !== ino) continue
    fcntl(descriptor, setFlags, "int", flags | closeOnExec)
    isFound = true
  }
}

/** Deno's `fstat` rejects the descriptors of addons. Another thread may also have closed the descriptor. */
const statOf = (descriptor: number): BigIntStats | undefined =>
  orUndefined(() => fstatSync(descriptor, { bigint: true })) ??
  orUndefined(() => statSync(`/dev/fd/${descriptor}`, { bigint: true }))
