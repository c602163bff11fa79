/**
 * Programs written for earlier releases compile against the current public module and keep working.
 *
 * Each folder `programs-COMMIT` holds the programs that README.md, the manual and examples/embedded
 * showed at that commit. Only their import path and the formatting of that line have changed. The client
 * program is not included, because it imported internal modules.
 */
import { spawnSync } from "node:child_process"
import { globSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import { keepsCompiled } from "../../scripts/processes/ProgramRun.ts"

const root = join(import.meta.dirname, "../..")

interface Released {
  readonly program: string
  readonly prints: RegExp
  readonly exitCode?: number
}

/** These programs give a KEK to a new node, which therefore begins encrypted (see `CHANGELOG.md`). */
const ledger = /^phase 2 since index 15: .* is sealed\n400 transfers by 4 clients, .* 8000 in all$/m

const released: ReadonlyArray<Released> = [
  { program: "programs-952e246/Counter.ts", prints: /^the counter is at 42$/m },
  {
    program: "programs-952e246/Crash.ts",
    prints: /^what was acknowledged is there after a power/m
  },
  { program: "programs-952e246/Greeting.ts", prints: /^hello at revision 1$/m },
  { program: "programs-952e246/Halted.ts", prints: /^the server has closed$/m, exitCode: 70 },
  { program: "programs-952e246/Sealed.ts", prints: /^phase 2: every entry above 15 is sealed$/m },
  { program: "programs-952e246/Session.ts", prints: /^revision 1, and again 1$/m },
  { program: "programs-952e246/embedded/main.ts", prints: ledger },
  { program: "programs-e4d73ba/embedded/main.ts", prints: ledger }
]

const temporary = () => {
  const path = mkdtempSync(join(tmpdir(), "sealog-released-"))
  onTestFinished(() => rmSync(path, { recursive: true }))
  return path
}

const node = (cwd: string, ...given: ReadonlyArray<string>) =>
  spawnSync(process.execPath, given, {
    cwd,
    encoding: "utf8",
    env: { ...process.env, ...keepsCompiled },
    timeout: hangMillis
  })

describe("the stored programs that were written for earlier releases", () => {
  it("are all listed in this file's table of programs to run", () => {
    const programs = globSync("programs-*/{*,embedded/main}.ts", { cwd: import.meta.dirname })
    expect(programs.toSorted()).toEqual(released.map(({ program }) => program).toSorted())
  })

  it("compile against the current release", () => {
    const project = join(temporary(), "tsconfig.json")
    const compilerOptions = { typeRoots: [join(root, "node_modules/@types")] }
    const files = released.map(({ program }) => join(import.meta.dirname, program))
    const shape = { extends: join(root, "tsconfig.json"), compilerOptions, include: [], files }
    writeFileSync(project, JSON.stringify(shape))
    const compiler = join(root, "node_modules/typescript/bin/tsc")
    const { status, stdout } = node(root, compiler, "--noEmit", "-p", project)
    expect({ status, stdout }).toEqual({ status: 0, stdout: "" })
  })

  it.each(released)(
    "run against the current release with the expected output and exit code: $program",
    ({ exitCode = 0, prints, program }) => {
      const { status, stderr, stdout } = node(temporary(), join(import.meta.dirname, program))
      expect(status, stderr).toBe(exitCode)
      expect(stdout).toMatch(prints)
    }
  )
})
