/** The completion script offers file names exactly where a command takes a path. */
import { execFileSync } from "node:child_process"
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { succeed, temporaryDirectory } from "../support/ProcessSealog.ts"

/** Calls the completion function as bash does when the user presses Tab after the arguments. */
const pressTab = `source ./script
COMP_WORDS=(sealog "$@"); COMP_CWORD=$#; COMP_LINE="sealog $*"
_sealog sealog "\${COMP_WORDS[COMP_CWORD]}"
echo "\${COMPREPLY[@]}"`

it.live("the bash completion script completes files, directories, commands and choices", () =>
  Effect.gen(function* () {
    const cwd = yield* temporaryDirectory
    writeFileSync(join(cwd, "script"), yield* succeed("--completions", "bash"))
    writeFileSync(join(cwd, "data.csv"), "")
    mkdirSync(join(cwd, "database"))
    writeFileSync(join(cwd, "database/SOCKET"), "")
    const offered = (line: string) =>
      execFileSync("bash", ["-c", pressTab, "bash", ...line.split(" ")], { cwd, encoding: "utf8" })
    for (const [line, expected] of [
      ["kv import data.", "data.csv"],
      ["kv import --in data.", "data.csv"],
      ["snapshot verify data.", "data.csv"],
      ["serve --kek-file data.", "data.csv"],
      ["status --config data.", "data.csv"],
      ["serve --data-dir da", "database"],
      ["status --endpoint database/S", "database/SOCKET"],
      ["kv get da", ""],
      ["kv import --format c", "csv consul"],
      ["kv imp", "import"]
    ] as const) {
      expect(offered(line).trim(), line).toBe(expected)
    }
  })
)

it.live("the completion scripts for zsh, fish and PowerShell complete paths", () =>
  Effect.gen(function* () {
    expect(yield* succeed("--completions", "zsh")).toMatch(/--kek-file.*:file:_files/)
    expect(yield* succeed("--completions", "fish")).toMatch(/kek-file.* -r -F/)
    expect(yield* succeed("--completions", "pwsh")).toMatch(/pathType = 'directory'/)
  })
)
