/** A program started with `Sealog.launch` exits when its embedded node halts. */
import { spawnSync } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it } from "vitest"
import * as HangGuard from "../../scripts/processes/HangGuard.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"

const program = BuiltPrograms.pathOf("test/support/ProcessEmbedded.ts")
/** The founding takes one entry for each level, and the leader's no-op follows. */
const index = Level.newest + 2

it("a program whose embedded node halts exits with 70 and names the entry, at every start", () => {
  const directory = mkdtempSync(join(tmpdir(), "sealog-embedded-halt-"))
  try {
    for (const openings of [1, 2]) {
      const { status, stdout } = spawnSync(process.execPath, [program, join(directory, "data")], {
        encoding: "utf8",
        timeout: HangGuard.hangMillis
      })
      expect(status, `${openings}: ${stdout}`).toBe(70)
      expect(stdout).toMatch(/event: 'Halted'/)
      expect(stdout).toContain(
        `entry ${index} of term 2 in group 0 cannot be applied (machineThrew)`
      )
      expect(stdout).toMatch(/TypeError: not a function\s+at .*apply/)
      expect(stdout).toContain("released\n")
    }
  } finally {
    rmSync(directory, { recursive: true })
  }
})
