/** SPEC §16: a snapshot file is read back exactly as it was written, or is rejected. */
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { DataKey, KeyEncryptionKey } from "../../../../src/domain/encryption/DataKey.ts"
import * as WrappedDek from "../../../../src/domain/encryption/WrappedDek.ts"
import type { ClusterId, KeyId, LogIndex, Revision } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import {
  type Head,
  SnapshotFileReader,
  SnapshotFileWriter
} from "../../../../src/domain/replication/snapshot/SnapshotFile.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const clusterId = "0123456789abcdef".repeat(2) as ClusterId
const keyOf = (fill: number) =>
  new DataKey({ id: 5 as KeyId, purpose: "storage", clusterId }, new Uint8Array(32).fill(fill))
const kek = new KeyEncryptionKey(new Uint8Array(32).fill(9))

const headOf = (key: DataKey | undefined, savedAtMillis = 1_797_739_495_904): Head => ({
  clusterId,
  level: 1,
  savedAtMillis,
  index: 12 as LogIndex,
  revision: 7 as Revision,
  slot: key && { keyId: key.id, wrapped: WrappedDek.wrap(kek, key) },
  origin: key
    ? { proofs: [new Uint8Array(32).fill(2)], signature: new Uint8Array(96).fill(3) }
    : { proofs: [] }
})

const contents = ["first", "", "x".repeat(70_000), "last"].map((text) => Buffer.from(text))

/** The parts of a file: its head, then its frames. */
const written = (key: DataKey | undefined, head = headOf(key)): ReadonlyArray<Buffer> => {
  const writer = new SnapshotFileWriter(head, key)
  const frames = contents.map((content, at) => writer.frame(content, at === contents.length - 1))
  return [writer.begin, ...frames]
}

/** Reads a file in pieces of `size` bytes. Returns its content, or the reason why it cannot be read. */
const read = (bytes: Buffer, key: DataKey | undefined, size = 1000) => {
  const reader = new SnapshotFileReader()
  const found: Array<Buffer> = []
  let head: Head | undefined
  for (let at = 0; at < bytes.length; at += size) {
    reader.push(bytes.subarray(at, at + size))
    if (head === undefined) {
      const next = reader.head()
      if (Result.isFailure(next)) return next.failure
      head = next.success
    }
    while (head !== undefined) {
      const next = reader.next(key)
      if (Result.isFailure(next)) return next.failure
      if (next.success === undefined) break
      found.push(Buffer.from(next.success))
    }
  }
  return reader.isComplete ? { head, found } : "truncated"
}

describe("a snapshot file", () => {
  it.each([undefined, keyOf(1)])(
    "is read back as it was written, whatever the size of the chunks that it is read in (0 is plaintext, 1 is encrypted): %#",
    (key) => {
      const bytes = Buffer.concat(written(key))
      for (const size of [1, 13, 1000, 1_000_000]) {
        expect(read(bytes, key, size)).toEqual({ head: headOf(key), found: contents })
      }
      expect(bytes.includes("last")).toBe(key === undefined)
    }
  )

  it("that is encrypted cannot be read with another key, with a changed byte, or with a part missing or repeated", () => {
    const key = keyOf(1)
    const parts = written(key)
    const bytes = Buffer.concat(parts)
    expect(read(bytes, keyOf(2))).toMatchObject({ reason: "altered" })
    const whole = { head: headOf(key), found: contents }
    const random = seededNumbers(5)
    const places = [
      ...Array(parts[0]!.length + 60).keys(),
      ...Array(200)
        .fill(0)
        .map(() => random.below(bytes.length))
    ]
    for (const at of places) {
      const changed = Buffer.from(bytes)
      changed[at]! ^= 1 + random.below(255)
      expect(read(changed, key), `byte ${at}`).not.toMatchObject({ found: contents })
    }
    for (let at = 0; at < parts.length; at++) {
      const missing = Buffer.concat(parts.filter((_, other) => other !== at))
      expect(read(missing, key), `part ${at}`).not.toMatchObject({ found: expect.anything() })
      const twice = Buffer.concat([...parts.slice(0, at + 1), ...parts.slice(at)])
      expect(read(twice, key), `part ${at} twice`).not.toMatchObject({ found: expect.anything() })
    }
    // Mix two files that use the same key, as a cloned machine could write them.
    const other = written(key, headOf(key, 1))
    const mixed = Buffer.concat([...parts.slice(0, 2), ...other.slice(2)])
    expect(read(mixed, key)).toMatchObject({ reason: "altered" })
    expect(read(bytes, key)).toEqual(whole)
  })

  it("is refused as SnapshotVersionUnknown, not as damaged, if this release does not know its version", () => {
    for (const [level, version] of [
      [Level.sealedNodeKeys - 1, 1],
      [Level.newest, Level.newest]
    ] as const) {
      const head = { ...headOf(undefined), level }
      expect(written(undefined, head)[0]![7]).toBe(version)
      const known = { ...head, level: version }
      expect(read(Buffer.concat(written(undefined, head)), undefined)).toMatchObject({
        head: known
      })
    }
    const bytes = Buffer.concat(written(undefined))
    for (const version of [0, 2, Level.newest + 1]) {
      bytes[7] = version
      expect(read(bytes, undefined)).toMatchObject({ _tag: "SnapshotVersionUnknown", version })
    }
    expect(read(Buffer.from("{}"), undefined)).toMatchObject({ reason: "notASnapshot" })
    expect(read(Buffer.alloc(0), undefined)).toBe("truncated")
  })
})

it("a snapshot file takes a chunk that is larger than a frame", () => {
  const writer = new SnapshotFileWriter(headOf(undefined), undefined)
  const [reader, chunk] = [new SnapshotFileReader(), Buffer.alloc(10 * 2 ** 20, "odd")]
  reader.push(Buffer.concat([writer.begin, writer.frame(chunk, true)]))
  reader.head()
  const pieces = Array.from({ length: 3 }, () => Result.getOrThrow(reader.next(undefined))!)
  expect([Buffer.concat(pieces).equals(chunk), reader.isComplete]).toEqual([true, true])
})
