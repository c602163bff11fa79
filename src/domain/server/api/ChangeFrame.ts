/**
 * Encodes a batch of changes as one message to a watcher (SPEC §22).
 *
 * Proof: `ChangeFrame.test.ts`, and the fuzz test of every decoder.
 *
 * Layout, with sizes in bytes in parentheses:
 * - The message starts with `version(1)`. The version is 1.
 * - Each request adds `revision(8) ‖ count(4)`, followed by the keys that the request changed.
 * - Each changed key is `tag(1) ‖ keyLength(2) ‖ key`. The tag is 1 for a put, and 2 for a delete.
 * - For a put, the key is followed by `createRevision(8) ‖ length(4) ‖ value`.
 */
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as UnpooledBytes from "../../base/bytes/UnpooledBytes.ts"
import type { Revision } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type { Change, ChangeSet } from "../../store/watch/Change.ts"

const version = 1
const tags = { Put: 1, Delete: 2 } as const
const setHeaderBytes = 12
const changeBytesMin = 4

const changeBytesOf = (change: Change): number =>
  3 + change.key.length + (change._tag === "Put" ? 12 + change.value.length : 0)

/** Returns the size of the message that holds `sets`. */
export function bytesOf(sets: ReadonlyArray<ChangeSet>): number {
  let size = 1
  for (const { changes } of sets) {
    size += setHeaderBytes
    for (const change of changes) size += changeBytesOf(change)
  }
  return size
}

export function encode(sets: ReadonlyArray<ChangeSet>): Buffer {
  const writer = ByteWriter.allocate(bytesOf(sets)).u8(version)
  for (const { changes, revision } of sets) {
    writer.u64(revision).u32(changes.length)
    for (const change of changes) {
      writer.u8(tags[change._tag]).u16(change.key.length).bytes(change.key)
      if (change._tag === "Delete") continue
      writer.u64(change.createRevision).u32(change.value.length).bytes(change.value)
    }
  }
  return writer.done()
}

/**
 * Decodes a message. Keys and values are copied, so a retained value does not keep the whole message in
 * memory.
 */
export function decode(bytes: Uint8Array): Decoded<ReadonlyArray<ChangeSet>> {
  const reader = new ByteReader("frame of changes", bytes)
  reader.version(version)
  const sets: Array<ChangeSet> = []
  while (reader.remaining > 0 && !reader.isRefused) {
    const revision = reader.within("u64", 0, Limits.revisionMax) as Revision
    const count = reader.count("u32", changeBytesMin)
    const changes: Array<Change> = []
    for (let read = 0; read < count && !reader.isRefused; read++) changes.push(readChange(reader))
    sets.push({ revision, changes })
  }
  return reader.end(sets)
}

function readChange(reader: ByteReader): Change {
  const tag = reader.choice(tags.Put, tags.Delete, "unknownTag")
  const key = UnpooledBytes.copyOf(reader.block("u16", 1, Limits.keyBytesMax))
  if (tag === tags.Delete) return { _tag: "Delete", key }
  const createRevision = reader.within("u64", 0, Limits.revisionMax) as Revision
  const value = UnpooledBytes.copyOf(reader.block("u32", 0, reader.remaining))
  return { _tag: "Put", key, value, createRevision }
}
