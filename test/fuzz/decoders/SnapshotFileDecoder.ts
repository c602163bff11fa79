/** A snapshot file, both plaintext and encrypted (SPEC §16). */
import * as Result from "effect/Result"
import { DataKey, KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import type { ClusterId, KeyId, LogIndex, Revision } from "../../../src/domain/Ids.ts"
import * as NodeKey from "../../../src/domain/replication/peer/NodeKey.ts"
import {
  type Head,
  provable,
  SnapshotFileReader,
  SnapshotFileWriter
} from "../../../src/domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../../src/domain/replication/snapshot/SnapshotProof.ts"
import { type Decoder, piecesOf, refused, type Verdict } from "../Decoder.ts"

const clusterId = "c".repeat(32) as ClusterId
const kek = new KeyEncryptionKey(new Uint8Array(32).fill(5))
const clusterKey = NodeKey.ofSeed(new Uint8Array(32).fill(6))
const key = new DataKey(
  { id: 7 as KeyId, purpose: "storage", clusterId },
  new Uint8Array(32).fill(3)
)

function file(isSealed: boolean): Buffer {
  const slot = isSealed ? { keyId: key.id, wrapped: new Uint8Array(61).fill(1) } : undefined
  const [index, revision] = [9 as LogIndex, 4 as Revision]
  const savedAtMillis = 1_800_000_000_000
  const origin = SnapshotProof.unknown
  const head: Head = { level: 1, clusterId, savedAtMillis, index, revision, slot, origin }
  const signedBytes = provable(head)
  const proofs = [SnapshotProof.prove(SnapshotProof.keyOf(kek), signedBytes)]
  const provenOrigin = { proofs, signature: SnapshotProof.sign(clusterKey, signedBytes) }
  const writer = isSealed
    ? new SnapshotFileWriter({ ...head, origin: provenOrigin }, key)
    : new SnapshotFileWriter(head, undefined)
  const frames = ["some rows", "others", ""].map((text, at) =>
    writer.frame(Buffer.from(text), at === 2)
  )
  return Buffer.concat([writer.begin, ...frames])
}

function read(pieces: ReadonlyArray<Uint8Array>): Verdict {
  const reader = new SnapshotFileReader()
  const contents: Array<Buffer> = []
  let head: Head | undefined
  for (const piece of pieces) {
    reader.push(piece)
    if (head === undefined) {
      const headResult = reader.head()
      if (Result.isFailure(headResult)) return refused(headResult.failure)
      head = headResult.success
    }
    while (head !== undefined) {
      const next = reader.next(head.slot === undefined ? undefined : key)
      if (Result.isFailure(next)) return refused(next.failure)
      if (next.success === undefined) break
      contents.push(Buffer.from(next.success))
    }
  }
  const proofKey = SnapshotProof.keyOf(kek)
  const isProven = head && SnapshotProof.isProven(proofKey, provable(head), head.origin)
  const signer = head && SnapshotProof.signerOf(provable(head), head.origin)
  const kind = `${isProven} ${signer !== undefined} ${reader.isComplete} ${Math.min(5, contents.length)}`
  return { _tag: "Accepted", kind, spelling: undefined }
}

export const decoder: Decoder = {
  name: "snapshot-file",
  modules: ["domain/replication/snapshot/SnapshotFile.ts"],
  seeds: [file(false), file(true)],
  refusals: ["SnapshotCorrupted", "SnapshotVersionUnknown"],
  run: (bytes, random) => {
    const whole = read([bytes])
    const isSame = JSON.stringify(whole) === JSON.stringify(read(piecesOf(bytes, random)))
    return isSame
      ? whole
      : { _tag: "Contradiction", says: "the verdict changes when the input arrives in pieces" }
  }
}
