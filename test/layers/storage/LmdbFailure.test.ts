/**
 * SPEC §8: a failed commit is final. The tests use a separate process for two reasons. A failing LMDB may
 * crash its process, and the file size limit that causes the failure applies to a whole process.
 */
import { spawnSync } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import * as BuiltPrograms from "../../support/BuiltPrograms.ts"

const program = BuiltPrograms.pathOf("test/support/ProcessFullDisk.ts")

describe("LMDB on a disk that refuses a write", () => {
  // The cases are one write, a few writes, and so many that lmdb-js starts before the turn ends.
  it.each([1, 3, 20, 2000])(
    "fails that write and every later write, and keeps the earlier data (entries in the failing write: %i)",
    (count) => {
      const directory = mkdtempSync(join(tmpdir(), "sealog-full-"))
      onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
      const limited = `ulimit -f 2000; exec "$0" "$@"`
      const ended = spawnSync("sh", [
        "-c",
        limited,
        process.execPath,
        program,
        directory,
        `${count}`
      ])
      expect(ended.status, ended.stderr.toString()).toBe(0)
      expect(JSON.parse(ended.stdout.toString())).toEqual({
        log: ["LogWriteFailure", "LogWriteFailure", "LogWriteFailure"],
        cause: "Error: Input/output error",
        lastIndex: 1,
        term: 0,
        // Commits are written in the background, so a failure shows a little later.
        state: ["none", "StateWriteFailure", "StateWriteFailure"],
        flush: "StateWriteFailure",
        rows: [1],
        reopened: { lastIndex: 1, rows: 1 }
      })
    }
  )
})
