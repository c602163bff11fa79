/**
 * Starts a child process that opens an LMDB file, so that a damaged page kills only that child (SPEC §26).
 *
 * Proof: `test/layers/storage/CrashProbe.test.ts`.
 */
import { type ChildProcessByStdio, spawn } from "node:child_process"
import { createRequire } from "node:module"
import { basename } from "node:path"
import type { Readable, Writable } from "node:stream"

export type Child = ChildProcessByStdio<Writable, Readable, null>

const crashSignals: ReadonlySet<unknown> = new Set([
  "SIGABRT",
  "SIGBUS",
  "SIGFPE",
  "SIGILL",
  "SIGSEGV"
])

export const isCrash = (signal: string | null): signal is string => crashSignals.has(signal)

/** The map reaches beyond any damaged length, so that a copy cannot succeed by reading other memory. */
const prelude = `
const [, lmdb, path] = process.argv
const fs = require("node:fs")
const { ABORT, open } = require(lmdb)
const options = { keyEncoding: "binary", encoding: "binary" }
const mapSize = fs.statSync(path + "/data.mdb").size + 2 ** 33
const openRoot = () =>
  open({ path, mapSize, noSubdir: false, maxDbs: 64, overlappingSync: false, ...options })
`

/** The program is text, so that it needs no file of its own in a bundle. Throws if no child can run. */
export function start(program: string, path: string): Child {
  // In a packaged application, the executable would start the application instead of the walk.
  if (!basename(process.execPath).startsWith("node"))
    throw new Error("reading a damaged file needs an executable named node")
  const lmdb = createRequire(import.meta.url).resolve("lmdb")
  // On Linux without `/proc`, `execPath` can be a bare name, which is found through PATH.
  const env = { LD_LIBRARY_PATH: process.env.LD_LIBRARY_PATH, PATH: process.env.PATH }
  const child = spawn(process.execPath, ["-e", prelude + program, lmdb, path], {
    env,
    stdio: ["pipe", "pipe", "ignore"]
  })
  // The event `close` reports every failure.
  child.on("error", () => {}).stdin.on("error", () => {})
  return child
}
