/**
 * An empty file in an LMDB environment says that some work has begun there and has not ended (SPEC §26).
 * It outlives a crash, and needs no sound database. Its suffix makes earlier releases remove it.
 * The work `node` is a running node. Its file is named after the node's process (`DataDirectoryLock`).
 *
 * Proof: `test/layers/storage/Underway.test.ts`, `test/e2e/LastCopy.test.ts`,
 * `test/layers/node/restore/Rescue.test.ts`.
 */
import { existsSync, rmSync } from "node:fs"
import { join } from "node:path"
import * as Result from "effect/Result"
import * as LinuxProcess from "./LinuxProcess.ts"
import * as OwnerOnly from "./OwnerOnly.ts"
import * as OwnFiles from "./OwnFiles.ts"

export type Work = "node" | "opening" | "scan" | "staging"

const nameOf = (work: Work): string =>
  work === "node" ? `node-${LinuxProcess.own ?? "unknown"}.unfinished` : `${work}.unfinished`

/**
 * The files that opening an environment keeps. An environment that a node opens is no longer staged, and the
 * node of any other process has ended.
 */
export const keptNames: ReadonlyArray<string> = [nameOf("node"), nameOf("opening"), nameOf("scan")]

export const has = (path: string, work: Work): boolean => existsSync(join(path, nameOf(work)))

/** Returns the identity of each process whose node has begun here and has not ended. Never throws. */
export const nodesIn = (path: string): ReadonlyArray<string> =>
  OwnFiles.namesIn(path).flatMap((name) => /^node-(.+)\.unfinished$/.exec(name)?.[1] ?? [])

/** Never throws, because the work must also run on a full disk. */
export function begin(path: string, work: Work): void {
  Result.try(() => OwnerOnly.makeFile(join(path, nameOf(work))))
}

export function end(path: string, work: Work): void {
  Result.try(() => rmSync(join(path, nameOf(work))))
}
