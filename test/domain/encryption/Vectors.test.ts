/**
 * SPEC §5: the test vectors follow from the specification's rules, and the code writes exactly these bytes.
 */

import { createDecipheriv, createHmac, hkdfSync } from "node:crypto"
import { expect, it } from "vitest"
import {
  DataKey,
  KeyEncryptionKey,
  type KeyPurpose
} from "../../../src/domain/encryption/DataKey.ts"
import * as NameKeys from "../../../src/domain/encryption/names/NameKeys.ts"
import * as WrappedDek from "../../../src/domain/encryption/WrappedDek.ts"
import type {
  ClusterId,
  GroupId,
  KeyId,
  LogIndex,
  Revision,
  Term
} from "../../../src/domain/Ids.ts"
import type { SessionId } from "../../../src/domain/replication/log/Request.ts"
import * as NodeKey from "../../../src/domain/replication/peer/NodeKey.ts"
import * as SealedNodeKey from "../../../src/domain/replication/peer/SealedNodeKey.ts"
import { SnapshotFileWriter } from "../../../src/domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../../src/domain/replication/snapshot/SnapshotProof.ts"
import * as ResultEnvelope from "../../../src/domain/store/session/ResultEnvelope.ts"
import * as Encoders from "../../support/Encoders.ts"
import * as Manual from "../../support/Manual.ts"

const hex = (digits: string | undefined) => Buffer.from(digits!, "hex")
const vectors = Array.from(
  Manual.page("spec/05-envelopes").matchAll(
    /^name +(.+)\nkey +(\w+)\naad +(\w+)\nplaintext +(\w+)\nsealed +(\w+)$/gm
  ),
  ([, name, key, aad, plaintext, sealed]) => ({
    name: name!,
    key: hex(key),
    aad: hex(aad),
    plaintext: hex(plaintext),
    sealed: hex(sealed)
  })
)

const clusterId = "cc".repeat(16) as ClusterId
const groupId = 0 as GroupId
const index = 7 as LogIndex
const revision = 5 as Revision
const dataKey = (purpose: KeyPurpose, id = 1, byte = 0x11) =>
  new DataKey({ clusterId, id: id as KeyId, purpose }, new Uint8Array(32).fill(byte))
const key = dataKey("storage")
const wrapped = WrappedDek.wrap(new KeyEncryptionKey(new Uint8Array(32).fill(0x22)), key)
const names = NameKeys.make(groupId, { salt: Buffer.alloc(16, 0x55), plaintextUntil: index }, key)

/** Each function seals as the code does, and cuts off the bytes that are stored around the envelope. */
const sealers: Record<string, (plaintext: Buffer) => Uint8Array> = {
  "wrapped DEK": () => wrapped,
  raft: (body) =>
    Encoders.sealEntry({ key: dataKey("raft"), groupId, term: 3 as Term, index }, body),
  storage: (value) =>
    Encoders.sealValue({ key, groupId, revision, storeKey: Buffer.from("a") }, value),
  result: (result) => {
    const sessionId = "44".repeat(16) as SessionId
    return ResultEnvelope.seal(key, { groupId, index, position: 2, sessionId, sequence: 9 }, result)
  },
  node: (node) => names.sealNode(0, node).subarray(2),
  "private record": (record) =>
    names.sealRecord("members", Buffer.from("\x02shop"), record).subarray(1),
  "carried keys": () =>
    new NameKeys.NameKeys({ ...names, carried: [dataKey("storage", 2, 0x33)] })
      .record()
      .subarray(25, -4),
  frame: (content) => {
    const slot = { keyId: key.id, wrapped }
    const head = {
      level: 11,
      clusterId,
      savedAtMillis: 0,
      index,
      revision,
      slot,
      origin: SnapshotProof.unknown
    }
    return new SnapshotFileWriter(head, key).frame(content, false).subarray(5)
  },
  "previous node key": (seed) =>
    SealedNodeKey.seal(key, wrapped, NodeKey.ofSeed(Buffer.from(seed))).previous
}

it("the specification has a test vector for every kind of envelope that it lists", () => {
  const kinds = Array.from(
    Manual.page("spec/05-envelopes").matchAll(/^\| (.+?) \| `[A-Z]` \|/gm),
    ([, kind]) => kind
  )
  expect(vectors.map(({ name }) => name)).toEqual(["wrapped DEK", ...kinds])
})

it.each(vectors)(
  "the code encrypts the specification's test vector to the specified bytes, for the envelope kind $name",
  ({ name, plaintext, sealed }) => {
    expect(Buffer.from(sealers[name]!(plaintext)).toString("hex")).toBe(sealed.toString("hex"))
  }
)

it.each(vectors)(
  "node:crypto alone derives the nonce of the specification's test vector and decrypts it, for the envelope kind $name",
  ({ aad, key, name, plaintext, sealed }) => {
    const body = sealed.subarray(name === "wrapped DEK" ? 1 : 6)
    const length = Buffer.alloc(4)
    length.writeUInt32BE(aad.length)
    const nonce = createHmac("sha256", Buffer.from(hkdfSync("sha256", key, "", "sealog/nonce", 32)))
      .update(Buffer.concat([length, aad, plaintext]))
      .digest()
      .subarray(0, 12)
    expect(body.subarray(0, 12)).toEqual(nonce)
    const decipher = createDecipheriv("aes-256-gcm", key, nonce)
      .setAAD(aad)
      .setAuthTag(body.subarray(-16))
    expect(Buffer.concat([decipher.update(body.subarray(12, -16)), decipher.final()])).toEqual(
      plaintext
    )
  }
)
