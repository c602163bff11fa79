/** The formats that identify or locate a KEK: key slots, recovery keys and PKCS #11 URIs. */
import { DataKey, KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import * as Pkcs11Uri from "../../../src/domain/encryption/Pkcs11Uri.ts"
import * as RecoveryKey from "../../../src/domain/encryption/RecoveryKey.ts"
import * as SlottedDek from "../../../src/domain/encryption/SlottedDek.ts"
import type { ClusterId, KeyId } from "../../../src/domain/Ids.ts"
import { type Decoder, refused } from "../Decoder.ts"
import { codec } from "./Codec.ts"

const identity = {
  id: 1 as KeyId,
  purpose: "storage",
  clusterId: "ab".repeat(16) as ClusterId
} as const
const dek = new DataKey(identity, new Uint8Array(32).fill(1))
const kek = new KeyEncryptionKey(new Uint8Array(32).fill(9))
const slot = { name: "kek", kind: "node", publicKey: kek.slotKey } as const
const slots = [slot, { ...slot, name: "safe", kind: "recovery" } as const]

export const decoders: ReadonlyArray<Decoder> = [
  codec({
    name: "slotted-dek",
    modules: ["domain/encryption/SlottedDek.ts"],
    seeds: [
      SlottedDek.seal({ slots: [slot], isExposed: true }, dek),
      SlottedDek.seal({ slots, isExposed: false }, dek)
    ],
    refusals: ["EnvelopeRefused"],
    decode: (bytes) => SlottedDek.unwrap({ kek, identity }, bytes)
  }),
  {
    name: "recovery-key",
    modules: ["domain/encryption/RecoveryKey.ts"],
    seeds: [Buffer.from(RecoveryKey.textOf(new Uint8Array(16).fill(7)))],
    refusals: ["undefined", "Mistyped"],
    run: (bytes) => {
      const result = RecoveryKey.read(bytes)
      if (result?._tag !== "Kek") return refused(result ?? "undefined")
      return { _tag: "Accepted", kind: "key", spelling: undefined }
    }
  },
  {
    name: "pkcs11-uri",
    modules: ["domain/encryption/Pkcs11Uri.ts"],
    seeds: [Buffer.from("pkcs11:token=T;object=kek?module-path=/m.so&pin-source=file:/p")],
    refusals: ["undefined"],
    run: (bytes) =>
      Pkcs11Uri.parse(Buffer.from(bytes).toString()) === undefined
        ? refused("undefined")
        : { _tag: "Accepted", kind: "uri", spelling: undefined }
  }
]
