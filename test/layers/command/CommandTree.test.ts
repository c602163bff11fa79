/** A command line loads only its own command, and behaves as it would with the whole tree. */
import { readFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { expect, it } from "@effect/vitest"
import type * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as CommandTree from "../../../src/layers/command/CommandTree.ts"
import * as Flags from "../../../src/layers/command/Flags.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { commandsAt } from "../../support/GeneratedReference.ts"

/** Returns the path of each command that has no subcommands. */
function leavesOf({ name, subcommands }: Command.Command.Any): ReadonlyArray<string> {
  const leaves = subcommands.flatMap(({ commands }) => commands).flatMap(leavesOf)
  return leaves.length === 0 ? [name] : leaves.map((leaf) => `${name} ${leaf}`)
}

const loadedBy = async (line: string) => leavesOf(await CommandTree.load(line.split(" ")))
const all = await loadedBy("")
const below = (path: string) => all.filter((leaf) => `${leaf} `.startsWith(`sealog ${path} `))

it("each command loads nothing outside its group, and a `kv` command loads only itself", async () => {
  expect(all).toContain("sealog kv get")
  for (const leaf of all) {
    const line = leaf.replace("sealog ", "")
    const group = line.startsWith("kv ") ? line : line.split(" ")[0]!
    expect(await loadedBy(`${line} status`)).toEqual(below(group))
  }
})

it.each(["--help", "stauts", "constructor", "--config kv status", "kv get --completions=sh"])(
  "a line that may list or suggest any command loads them all: `%s`",
  async (line) => expect(await loadedBy(line)).toEqual(all)
)

it.each(["kv", "kv gte k", "kv --json get k"])(
  "a line whose second word is no `kv` command loads all `kv` commands: `%s`",
  async (line) => expect(await loadedBy(line)).toEqual(below("kv"))
)

it.live("the completions are the same after a command's name", () =>
  Effect.gen(function* () {
    const whole = yield* CommandInProcess.run(["--completions", "bash"])
    expect(whole.stdout).toContain("snapshot")
    expect(yield* CommandInProcess.run(["kv", "get", "--completions", "bash"])).toEqual(whole)
  })
)

it("the entry point imports no command before it has read the line", () => {
  const source = join(import.meta.dirname, "../../../src")
  const files = new Set([join(source, "main.ts")])
  for (const file of files) {
    const imports = readFileSync(file, "utf8").matchAll(/^import (?!type )[^"]*"(\.[^"]+)"/gm)
    for (const [, path] of imports) files.add(join(dirname(file), path!))
  }
  const makers = [...files].filter((file) => readFileSync(file, "utf8").includes("Command.make("))
  expect(makers).toEqual([join(source, "layers/command/CommandTree.ts")])
})

it("each known variable belongs to a flag", () => {
  const flags = commandsAt([]).flatMap((command) => command.flags)
  const possible = new Set(flags.map(({ name }) => Flags.variableNameOf(name)))
  // The parser itself declares `--log-level`.
  expect([...Flags.variables].filter((name) => !possible.has(name))).toEqual([
    Flags.logLevelVariable
  ])
})
