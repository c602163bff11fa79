/**
 * The secret for founding a cluster or joining by invitation. The secret authenticates nodes that do not know
 * each other's keys yet (SPEC §15).
 *
 * A key pair is derived from the secret. A node signs with the private key to prove that it has the secret.
 * The verifying node needs only the public key.
 *
 * Only secrets created by {@link make} are accepted. Passwords are not allowed, because an attacker could
 * guess a password from a single captured signature.
 * Proof: `JoinSecret.test.ts`.
 *
 * A secret is written as 48 base64url characters, which encode a 32-byte seed and then a checksum. The
 * checksum is the first 4 bytes of the SHA-256 of `"sealog/secret" ‖ seed`.
 */
import { createHash } from "node:crypto"
import { invariant } from "../../Invariant.ts"
import * as NodeKey from "./NodeKey.ts"

/** The signing key derived from a secret. Printing it does not reveal the secret. */
export type JoinKey = NodeKey.PrivateKey

const checkBytes = 4
const shape = /^[A-Za-z0-9_-]{48}$/

const checkOf = (seed: Uint8Array): Buffer =>
  createHash("sha256").update("sealog/secret").update(seed).digest().subarray(0, checkBytes)

/** Creates a secret from 32 random bytes, and zeroes `seed`. */
export function make(seed: Buffer): { readonly text: string; readonly key: JoinKey } {
  invariant(seed.length === NodeKey.seedBytes, "a secret is made of 32 bytes")
  const text = Buffer.concat([seed, checkOf(seed)]).toString("base64url")
  const key = NodeKey.ofSeed(seed)
  seed.fill(0)
  return { text, key }
}

/**
 * Returns the signing key of a secret, or `undefined` if {@link make} did not create the text. A checksum
 * detects missing or changed characters.
 */
export function parse(text: string): JoinKey | undefined {
  if (!shape.test(text)) return undefined
  const bytes = Buffer.from(text, "base64url")
  const seed = bytes.subarray(0, NodeKey.seedBytes)
  try {
    const isIntact = checkOf(seed).equals(bytes.subarray(NodeKey.seedBytes))
    return isIntact ? NodeKey.ofSeed(seed) : undefined
  } finally {
    bytes.fill(0)
  }
}

/** An upper bound on the size of a secret's file. */
export const fileBytesMax = 1024

/**
 * Parses a file that holds a secret. Drops all bytes that cannot be part of a secret, so quotes, line ends, a
 * byte-order mark and UTF-16 encoding do no harm.
 */
export const parseFile = (content: Buffer): JoinKey | undefined =>
  parse(content.toString("latin1").replace(/[^A-Za-z0-9_-]/g, ""))
