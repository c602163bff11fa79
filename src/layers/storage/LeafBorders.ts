/**
 * Collects the keys in the branch pages of an LMDB file. Each leaf page, except the first of its table,
 * begins at such a key, so these keys lead to the sound leaves between damaged ones (SPEC §26).
 *
 * The file is read from front to back, not along its trees, so damage cannot lead the search astray. Some
 * keys therefore come from other tables or from older commits, which costs only a needless walk.
 * Proof: `test/layers/node/restore/RescueBasics.test.ts`, `test/layers/node/restore/Rescue.test.ts`.
 */
import { createReadStream } from "node:fs"
import * as Limits from "../../domain/Limits.ts"
import { keyBytesMax } from "../../domain/storage/StateTransaction.ts"

/** The offsets in a page's header. The offsets of its nodes follow the header, and count from its end. */
const page = { numberAt: 0, flagsAt: 18, offsetBytesAt: 20, headerBytes: 24, branchFlag: 1 }
const node = { keyBytesAt: 6, headerBytes: 8 }
const pagesPerRead = 128
/** The search ends once it holds this many bytes of keys. */
const heldBytesMax = 128 * Limits.mebibyte

/** Returns the wanted keys in hex, sorted. */
export async function read(
  file: string,
  isWanted: (key: string) => boolean
): Promise<ReadonlyArray<string>> {
  const keys = new Set<string>()
  let heldBytes = 0
  let pageNumber = 0
  const highWaterMark = pagesPerRead * Limits.lmdbPageBytes
  for await (const pages of createReadStream(file, { highWaterMark }) as AsyncIterable<Buffer>) {
    for (let at = 0; at + Limits.lmdbPageBytes <= pages.length; at += Limits.lmdbPageBytes) {
      for (const key of keysOf(pages.subarray(at, at + Limits.lmdbPageBytes), pageNumber++)) {
        if (keys.has(key) || !isWanted(key)) continue
        keys.add(key)
        heldBytes += key.length
      }
    }
    if (heldBytes >= heldBytesMax) break
  }
  return [...keys].sort()
}

/** Returns nothing unless the bytes are a branch page. They can be damaged in any way. */
function* keysOf(bytes: Buffer, pageNumber: number): Generator<string> {
  if (bytes.readBigUInt64LE(page.numberAt) !== BigInt(pageNumber)) return
  if ((bytes.readUInt16LE(page.flagsAt) & page.branchFlag) === 0) return
  const until = Math.min(page.headerBytes + bytes.readUInt16LE(page.offsetBytesAt), bytes.length)
  for (let slot = page.headerBytes; slot < until; slot += 2) {
    const nodeAt = page.headerBytes + bytes.readUInt16LE(slot)
    const keyAt = nodeAt + node.headerBytes
    if (keyAt > bytes.length) continue
    const keyBytes = bytes.readUInt16LE(nodeAt + node.keyBytesAt)
    if (keyBytes <= keyBytesMax) yield bytes.toString("hex", keyAt, keyAt + keyBytes)
  }
}
