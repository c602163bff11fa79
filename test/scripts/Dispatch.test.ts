/** `npm run verify`, `npm run bench` and `npm run example` run a program by its name. */
import { globSync, readFileSync } from "node:fs"
import { describe, expect, it } from "vitest"
import * as Programs from "../../scripts/dispatch/Programs.ts"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"

const { scripts } = JSON.parse(readFileSync("package.json", "utf8"))
const dispatch = (...line: ReadonlyArray<string>) =>
  ProgramRun.runSource("scripts/dispatch.ts", ...line)

/** `bench/encrypt.ts` starts this program itself. */
const unlisted = ["bench/bare-encrypt.ts"]

it("package.json has at most 20 scripts", () => {
  expect(Object.keys(scripts).length).toBeLessThanOrEqual(20)
})

describe.each([...Programs.groups])("the script %s", (script, { pathOf, programs }) => {
  const names = Object.keys(programs)
  const namesIn = (text: string) => text.match(/(?<=^ {2})\S+(?= {2,}\S)/gm)

  it("has a file for each name, and a name for each program in its folder", () => {
    expect(scripts[script]).toMatch(new RegExp(` scripts/dispatch.ts ${script}$`))
    // A file whose name begins with a capital is a module.
    const files = globSync(pathOf("*")).filter((path) => !/\/[A-Z]/.test(path))
    const listed = files.filter((path) => !unlisted.includes(path))
    expect(names.map(pathOf).sort()).toEqual(listed.sort())
  })

  it("lists its names with --help", async () => {
    const { code, stderr, stdout } = await dispatch(script, "--help")
    expect({ code, stderr, names: namesIn(stdout) }).toEqual({ code: 0, stderr: "", names })
  })

  it("refuses an unknown name, and lists the names", async () => {
    const { code, stderr, stdout } = await dispatch(script, "constructor")
    expect(stderr.split("\n")[0]).toBe(`${script}: unknown name "constructor"`)
    expect({ code, stdout, names: namesIn(stderr) }).toEqual({ code: 1, stdout: "", names })
  })
})

it("a script without a default asks for a name", async () => {
  const { code, stderr } = await dispatch("verify", "--seed", "1")
  expect(stderr).toMatch(/^verify: give a name first\n/)
  expect(code).toBe(1)
})

it("a program gets the arguments after its name, and sets the exit code", async () => {
  const { code, stderr } = await dispatch("example", "ledgers", "mysql://host")
  expect(stderr).toMatch(/^usage: .* ledgers postgres:/)
  expect(code).toBe(2)
})

it("the help of an example is its first comment", async () => {
  const { code, stdout } = await dispatch("example", "limits", "--help")
  expect(stdout).toMatch(/^Three processes .*\n`npm run example -- limits \[PORT[^*]*\.\n$/)
  expect(code).toBe(0)
})
