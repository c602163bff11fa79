/**
 * Each node of a bootstrap list announces two things to the founder: the newest level that the node supports,
 * and the id of the node's KEK (SPEC §15). The founder uses them to choose the cluster's level and to check
 * that the KEKs match.
 *
 * The two values are appended to the node's software version after a `+`.
 * The id of a KEK is derived from the KEK's public key, so the id reveals no secret.
 * Proof: `test/domain/membership/members/Founding.test.ts`.
 *
 * Shape: `VERSION+LEVEL` or `VERSION+LEVEL.KEK`, `KEK` being 16 hexadecimal digits.
 */
import { createHash } from "node:crypto"
import * as Level from "../level/Level.ts"

export interface FounderCapabilities {
  readonly level: number
  /** The id of the node's KEK, or `undefined` if the node has no KEK. */
  readonly kekId: string | undefined
}

/** The defaults for a node whose version string has no level and no KEK id. */
export const defaults: FounderCapabilities = { level: Level.watchesAndLeases, kekId: undefined }

const shape = /\+(\d{1,3})(?:\.([0-9a-f]{16}))?$/

/** Returns the id of a KEK. The id is a hash of the KEK's public key, cut to 16 hex digits. */
export const kekIdOf = (publicKey: string): string =>
  createHash("sha256").update("sealog/kek").update(publicKey).digest("hex").slice(0, 16)

export const format = (version: string, { kekId, level }: FounderCapabilities): string =>
  `${version}+${level}${kekId === undefined ? "" : `.${kekId}`}`

/**
 * Reads the level and KEK id from a node's version string. Returns `undefined` if the string has neither.
 * That happens if the node has no key pair of its own.
 */
export function parse(softwareVersion: string): FounderCapabilities | undefined {
  const [, level, kekId] = shape.exec(softwareVersion) ?? []
  return level === undefined ? undefined : { level: Number(level), kekId }
}
