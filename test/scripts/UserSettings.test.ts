/** The settings of the user's shell reach no test and no script, except `npm start`. */
import { expect, it } from "@effect/vitest"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"

const settings = { SEALOG_ENDPOINT: "a", OTEL_TRACES_EXPORTER: "b", SEALOG_TEST_LEVEL: "9" }

/** Runs `code` in a process that has the settings, and returns those that remain. */
async function settingsAfter(code: string) {
  const print = `console.log(${JSON.stringify(Object.keys(settings))}.filter((name) => name in process.env).join())`
  const { stdout } = await ProgramRun.run(
    process.execPath,
    ["--input-type=module", "--eval", `${code}; ${print}`],
    { variables: { ...settings, ...ProgramRun.keepsCompiled } }
  )
  return stdout.trim().split(",")
}

const script = 'import * as Script from "./scripts/ScriptCommand.ts"'

it.each([
  ["a test run", 'import "./vitest.config.ts"'],
  ["a script that parses flags", `${script}; await Script.parse("x", {})`],
  [
    "a script that runs a command",
    `${script}; import { make } from "effect/cli/Command"; import { sleep } from "effect/Effect"; Script.runMain(make("x", {}, () => sleep(1)))`
  ]
])(
  "%s unsets the user's SEALOG_ and OTEL_ environment variables, but keeps SEALOG_TEST_LEVEL",
  async (_, code) => {
    expect(await settingsAfter(code)).toEqual(["SEALOG_TEST_LEVEL"])
  }
)

it("a script with `obeysUserSettings` keeps the user's SEALOG_ and OTEL_ environment variables", async () => {
  const code = `${script}; await Script.parse("x", {}, { obeysUserSettings: true })`
  expect(await settingsAfter(code)).toEqual(Object.keys(settings))
})
