/**
 * An empty file in an LMDB environment says that some work has begun there and has not ended (SPEC §26).
 * It outlives a crash, and needs no sound database. Its suffix makes earlier releases remove it.
 *
 * Proof: `test/e2e/LastCopy.test.ts`, `test/layers/operations/Rescue.test.ts`.
 */
import { existsSync, rmSync } from "node:fs"
import { join } from "node:path"
import * as Result from "effect/Result"
import * as OwnerOnly from "./OwnerOnly.ts"

export type Work = "opening" | "scan" | "staging"

const nameOf = (work: Work): string => `${work}.unfinished`

/** The files that opening an environment keeps. An environment that a node opens is no longer staged. */
export const keptNames: ReadonlyArray<string> = [nameOf("opening"), nameOf("scan")]

export const has = (path: string, work: Work): boolean => existsSync(join(path, nameOf(work)))

/** Never throws, because the work must also run on a full disk. */
export function begin(path: string, work: Work): void {
  Result.try(() => OwnerOnly.makeFile(join(path, nameOf(work))))
}

export function end(path: string, work: Work): void {
  Result.try(() => rmSync(join(path, nameOf(work))))
}
