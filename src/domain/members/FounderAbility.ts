/**
 * What a founder can do, as it says when it introduces itself: the newest level that it reads, and which KEK
 * it has (SPEC §15).
 *
 * It stands behind the `+` of the software version, where founders of earlier releases ignore it. The id of a
 * KEK is made of its public half, so it reveals nothing. Proof: `test/domain/members/Founding.test.ts`.
 *
 * Shape: `VERSION+LEVEL` or `VERSION+LEVEL.KEK`, `KEK` being 16 hexadecimal digits.
 */
import { createHash } from "node:crypto"
import * as Level from "../level/Level.ts"

export interface FounderAbility {
  readonly level: number
  /** `undefined` without a KEK, and of an earlier release. */
  readonly kekId: string | undefined
}

/** Of a node that says nothing. */
export const unsaid: FounderAbility = { level: Level.watchable, kekId: undefined }

const shape = /\+(\d{1,3})(?:\.([0-9a-f]{16}))?$/

/** `publicKey`: the public half of a KEK, as its slot has it. */
export const kekIdOf = (publicKey: string): string =>
  createHash("sha256").update("sealog/kek").update(publicKey).digest("hex").slice(0, 16)

export const format = (version: string, { kekId, level }: FounderAbility): string =>
  `${version}+${level}${kekId === undefined ? "" : `.${kekId}`}`

/** `undefined` of a node that has no key to show, and of an earlier release. */
export function parse(softwareVersion: string): FounderAbility | undefined {
  const [, level, kekId] = shape.exec(softwareVersion) ?? []
  return level === undefined ? undefined : { level: Number(level), kekId }
}
