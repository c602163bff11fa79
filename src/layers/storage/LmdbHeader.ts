/**
 * Validates the two headers of an LMDB file before LMDB opens it (SPEC §26).
 *
 * LMDB validates only the first header, and not its page size. A bad size makes LMDB divide by zero (SIGFPE)
 * or report that it is out of memory. Damaged records are detected separately, by their checksums.
 * Proof: `test/layers/storage/LmdbHeader.test.ts`.
 */
import { existsSync, readSync, statSync, writeSync } from "node:fs"
import * as Limits from "../../domain/Limits.ts"
import { damaged, withFile } from "./LmdbFile.ts"

/** How many bytes to read from each of the first two pages: the page header, and LMDB's meta record. */
const headerBytes = 160
const magicAt = 24
const magic = 0xbeefc0de
const pageBytesAt = 48
/** The free list's depth and counts, which its root follows. */
const freeList = { depthAt: 54, rootAt: 88 }
const lastPageAt = 144
const transactionAt = 152

const pageBytesMin = 256
const pageBytesMax = 65536

/**
 * Throws if the file has an invalid page size, or if a log may have lost its newest commit. A state may lose
 * that commit, because the log repeats it. LMDB itself refuses a file with a truncated header.
 */
export function check(path: string, environment: "log" | "state"): void {
  const problem = withFile(path, "r", (descriptor) => problemOf(descriptor, environment === "log"))
  if (problem !== undefined) throw damaged(path, problem)
}

/** Returns the headers that LMDB could use, the newest first. */
export const soundOnesIn = (path: string): ReadonlyArray<Buffer> =>
  (existsSync(path) ? [0, Limits.lmdbPageBytes] : [])
    .flatMap((position) => withFile(path, "r", (file) => headerAt(file, position)) ?? [])
    .filter(isSound)
    .toSorted((a, b) => Number(idOf(b) - idOf(a)))

/** Returns the size that the file has if it reaches to the last page of this header's commit. */
export const fileBytesOf = (header: Buffer): number =>
  (Number(header.readBigUInt64LE(lastPageAt)) + 1) * Limits.lmdbPageBytes

/**
 * True if the file ends before its last page. So can a sound file, because LMDB skips free pages. Never
 * throws, because the opening reports a file that cannot be read.
 */
export function isShort(path: string): boolean {
  try {
    const [newest] = soundOnesIn(path)
    return newest !== undefined && statSync(path).size < fileBytesOf(newest)
  } catch {
    return false
  }
}

/** Makes LMDB open the commit of this header. Use it only on a copy. */
export const impose = (path: string, header: Buffer): void =>
  withFile(path, "r+", (descriptor) => {
    for (const at of [0, Limits.lmdbPageBytes]) writeSync(descriptor, header, 0, headerBytes, at)
  })

/**
 * Empties the list of free pages, which holds no data, so that damage to it cannot harm a write. The file
 * never uses those pages again, so use this only on a copy.
 */
export const forgetFreePages = (path: string): void =>
  withFile(path, "r+", (descriptor) => {
    for (const at of [0, Limits.lmdbPageBytes]) {
      const header = headerAt(descriptor, at)
      if (header === undefined || !isSound(header)) continue
      header.fill(0, freeList.depthAt, freeList.rootAt).writeBigInt64LE(-1n, freeList.rootAt)
      writeSync(descriptor, header, 0, headerBytes, at)
    }
  })

function problemOf(descriptor: number, isLog: boolean): string | undefined {
  const first = headerAt(descriptor, 0)
  if (first === undefined) return undefined
  const pageBytes = first.readUInt32LE(pageBytesAt)
  if (!isPageSize(pageBytes)) return `invalid page size ${pageBytes}`
  const second = headerAt(descriptor, pageBytes)
  if (second === undefined) return undefined
  if (isLog && !areConsecutive(idOf(first), idOf(second))) {
    const hint = idOf(first) === 0n ? compactionHint : ""
    return `its headers are of the commits ${idOf(first)} and ${idOf(second)}, so the latest write may be lost${hint}`
  }
  if (!isNewer(second, first)) return undefined
  const newerBytes = second.readUInt32LE(pageBytesAt)
  return newerBytes === pageBytes
    ? undefined
    : `conflicting page sizes ${pageBytes} and ${newerBytes}`
}

/** Such a copy has only its second header, and nothing shows that the first is not lost. */
const compactionHint =
  ". A compacting copy by an LMDB tool, such as `mdb_copy -c`, leaves such headers too: use the original file then"

/**
 * Both headers of a new file have the id 0. Commit N then writes header N mod 2, within one sector. An
 * interrupted or failed commit therefore leaves either the id N or the id N − 2 there.
 */
const areConsecutive = (first: bigint, second: bigint): boolean =>
  first % 2n === 0n && (second === first + 1n || second === first - 1n || first + second === 0n)

const idOf = (header: Buffer): bigint => header.readBigUInt64LE(transactionAt)

const isSound = (header: Buffer): boolean =>
  header.readUInt32LE(magicAt) === magic &&
  header.readUInt32LE(pageBytesAt) === Limits.lmdbPageBytes

const isPageSize = (bytes: number): boolean =>
  (bytes & (bytes - 1)) === 0 && bytes >= pageBytesMin && bytes <= pageBytesMax

/** Returns whether the second meta record is newer than the first. LMDB uses the newer record. */
const isNewer = (second: Buffer, first: Buffer): boolean => idOf(second) > idOf(first)

/** Reads the header at `position`. Returns `undefined` if the file ends before the header does. */
function headerAt(descriptor: number, position: number): Buffer | undefined {
  const header = Buffer.alloc(headerBytes)
  return readSync(descriptor, header, 0, headerBytes, position) < headerBytes ? undefined : header
}
