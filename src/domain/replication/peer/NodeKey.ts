/**
 * The key pair that identifies a member to its peers, and the TLS certificate for that key pair (SPEC §9).
 *
 * A node has a certificate only because TLS needs one to carry the public key. The certificate is self-signed
 * and does not expire. Its subject, issuer and host name are derived from the key. Peers check only the
 * **pin**, which is the SHA-256 hash of the public key. The replicated member list holds each member's pin. A
 * pin is always computed from an Ed25519 key in its canonical encoding. Proof: `NodeKey.test.ts`.
 */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  sign,
  X509Certificate
} from "node:crypto"
import { Pin } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"

/** A node's private key. Printing it reveals no key material. */
export type PrivateKey = KeyObject

export const seedBytes = 32

/**
 * The DER bytes before the seed of a private key. The whole key has this structure:
 * `SEQUENCE { version 0, AlgorithmIdentifier Ed25519, OCTET STRING { OCTET STRING seed } }`.
 */
const privateHead = Buffer.from("302e020100300506032b657004220420", "hex")
/** The DER bytes before a raw public key: `SEQUENCE { AlgorithmIdentifier Ed25519, BIT STRING key }`. */
const publicHead = Buffer.from("302a300506032b6570032100", "hex")
const publicBytes = publicHead.length + 32

/** Derives the key from 32 random bytes. The caller must zero `seed` afterwards. */
export const ofSeed = (seed: Uint8Array): KeyObject => {
  invariant(seed.length === seedBytes, "an Ed25519 key is made of 32 bytes")
  const key = Buffer.concat([privateHead, seed])
  try {
    return createPrivateKey({ key, format: "der", type: "pkcs8" })
  } finally {
    key.fill(0)
  }
}

/** Returns the key's 32-byte seed. The caller must zero the seed after use. */
export const seedOf = (privateKey: KeyObject): Buffer => {
  const der = privateKey.export({ format: "der", type: "pkcs8" })
  invariant(der.length === privateHead.length + seedBytes, "a node's key is an Ed25519 key")
  const seed = Buffer.alloc(seedBytes)
  der.copy(seed, 0, privateHead.length)
  der.fill(0)
  return seed
}

/** Returns the pin of a public key, or `undefined` if the key is not a canonically encoded Ed25519 key. */
const pinOfPublic = (key: KeyObject): Pin | undefined => {
  const der = key.export({ format: "der", type: "spki" })
  const isEd25519 =
    der.length === publicBytes && der.subarray(0, publicHead.length).equals(publicHead)
  return isEd25519 ? Pin.make(createHash("sha256").update(der).digest("hex")) : undefined
}

export const pinOf = (privateKey: KeyObject): Pin => {
  const pin = pinOfPublic(createPublicKey(privateKey))
  invariant(pin !== undefined, "a node's key is an Ed25519 key")
  return pin
}

/** Returns the raw 32-byte public key. */
export const publicOf = (privateKey: KeyObject): Buffer =>
  createPublicKey(privateKey).export({ format: "der", type: "spki" }).subarray(publicHead.length)

/** Builds a key object from a raw 32-byte public key. */
export const publicKeyOf = (bytes: Uint8Array): KeyObject =>
  createPublicKey({ key: Buffer.concat([publicHead, bytes]), format: "der", type: "spki" })

export const pinOfBytes = (bytes: Uint8Array): Pin =>
  Pin.make(
    createHash("sha256")
      .update(Buffer.concat([publicHead, bytes]))
      .digest("hex")
  )

/** Returns the pin of a peer's certificate. The TLS handshake has proven that the peer holds the key. */
export const pinOfCertificate = (certificate: X509Certificate): Pin | undefined =>
  pinOfPublic(certificate.publicKey)

/**
 * Turns a pin into a host name, so that a TLS client can ask for that key with SNI. The pin is split in two,
 * because a DNS label has at most 63 characters.
 */
export const hostNameOf = (pin: Pin): string => `${pin.slice(0, 32)}.${pin.slice(32)}.sealog`

/** Whether the text has the form of a host name from {@link hostNameOf}, for any key. */
export const isHostName = (text: string): boolean =>
  /^[0-9a-f]{32}\.[0-9a-f]{32}\.sealog$/.test(text)

/**
 * Returns the key's certificate as DER. The same key always yields the same certificate.
 *
 * The certificate is a self-signed X.509 version 3 certificate for {@link hostNameOf}, valid from 1970 until
 * 9999. Its serial number comes from the key's digest. Its subject and issuer are the pin, because OpenSSL
 * looks up trusted certificates by name and so needs a unique name for each key.
 */
export function certificateOf(privateKey: KeyObject): Buffer {
  const key = createPublicKey(privateKey).export({ format: "der", type: "spki" })
  const serial = createHash("sha256").update(key).digest().subarray(0, 16)
  // Make the serial number positive and exactly 16 bytes long.
  serial[0] = (serial[0]! & 0x3f) | 0x40
  const pin = pinOf(privateKey)
  const name = Buffer.concat([nameHead, Buffer.from(pin)])
  const hostName = Buffer.from(hostNameOf(pin))
  const body = sequence(
    ...[serialHead, serial, algorithm, name, validity, name, key],
    ...[hostNameHead, hostName]
  )
  return sequence(body, algorithm, signatureHead, sign(null, body, privateKey))
}

/** Encodes a DER sequence with the shortest length field. The content must have at least 128 bytes. */
const sequence = (...parts: ReadonlyArray<Uint8Array>): Buffer => {
  const content = Buffer.concat(parts)
  const { length } = content
  const head = length < 0x100 ? [0x30, 0x81, length] : [0x30, 0x82, length >> 8, length & 0xff]
  return Buffer.concat([Buffer.from(head), content])
}

/**
 * The DER bytes before the serial number: the version field `[0] { INTEGER 2 }`, then the header of a 16-byte
 * INTEGER.
 */
const serialHead = Buffer.from("a0030201020210", "hex")
const algorithm = Buffer.from("300506032b6570", "hex")
/** The DER header of the signature, which is a `BIT STRING` of 64 bytes. */
const signatureHead = Buffer.from("034100", "hex")
/** The DER bytes before a 64-byte name: `SEQUENCE { SET { SEQUENCE { commonName, UTF8String … } } }`. */
const nameHead = Buffer.from("304b3149304706035504030c40", "hex")
/** The validity period in DER: `SEQUENCE { UTCTime 700101000000Z, GeneralizedTime 99991231235959Z }`. */
const validity = Buffer.concat([
  Buffer.from("3020170d", "hex"),
  Buffer.from("700101000000Z"),
  Buffer.from("180f", "hex"),
  Buffer.from("99991231235959Z")
])
/**
 * The DER bytes before the 72-byte host name:
 * `[3] { SEQUENCE { SEQUENCE { subjectAltName, OCTET STRING { SEQUENCE { [2] … } } } } }`.
 */
const hostNameHead = Buffer.from("a357305530530603551d11044c304a8248", "hex")

/** Converts a DER certificate to PEM, which OpenSSL and Node expect. */
export const pemOf = (certificate: Uint8Array): string =>
  new X509Certificate(certificate).toString()
