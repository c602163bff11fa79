/**
 * `node scripts/dispatch.ts SCRIPT NAME [arguments…]`: runs a program of `dispatch/Programs.ts`.
 *
 * The program runs in this process, so it gets the signals and sets the exit code itself.
 * Proof: `test/scripts/Dispatch.test.ts`.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import * as Programs from "./dispatch/Programs.ts"

const [script = "", ...line] = process.argv.slice(2)
const group = Programs.groups.get(script)
if (group === undefined) throw new Error(`dispatch/Programs.ts has no group "${script}"`)

const isHelp = (word: string | undefined): boolean => word === "--help" || word === "-h"

const isNamed = line[0] !== undefined && !line[0].startsWith("-")
const name = isNamed ? line[0] : group.defaultName
const programArguments = isNamed ? line.slice(1) : line

if (isHelp(line[0])) {
  console.log(helpOf(group))
} else if (name === undefined || !Programs.hasProgram(group, name)) {
  const problem = isNamed ? `unknown name ${JSON.stringify(name)}` : "give a name first"
  console.error(`${script}: ${problem}\n\n${helpOf(group)}`)
  process.exitCode = 1
} else {
  const path = join(import.meta.dirname, "..", group.pathOf(name))
  if (group.isHelpInComment && programArguments.some(isHelp)) {
    console.log(firstCommentOf(path))
  } else {
    process.argv.splice(1, Infinity, path, ...programArguments)
    await import(pathToFileURL(path).href)
  }
}

function helpOf({ programs }: Programs.Group): string {
  const width = Math.max(...Object.keys(programs).map(({ length }) => length))
  return [
    `usage: npm run ${script} -- NAME [arguments…]\n`,
    ...Object.entries(programs).map(([name, summary]) => `  ${name.padEnd(width)}  ${summary}`),
    `\nFor the arguments of a program, run: npm run ${script} -- NAME --help`
  ].join("\n")
}

function firstCommentOf(path: string): string {
  const [comment = ""] = readFileSync(path, "utf8").split("*/", 1)
  return comment.replace(/^(\/\*\*| \*) ?/gm, "").trim()
}
