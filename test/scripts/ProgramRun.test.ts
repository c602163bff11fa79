/** How a program that hangs is reported. */
import { expect, it } from "vitest"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"

it("reports a program that hangs as such, even if it exits with 0 when it is stopped", async () => {
  const program = `
    import { run } from "./scripts/processes/ProgramRun.ts"
    const { code } = await run("sh", ["-c", "trap 'exit 0' TERM; while :; do sleep 0.1; done"])
    console.log(code)`
  const { stdout } = await ProgramRun.run(process.execPath, ["-e", program], {
    variables: { SEALOG_TEST_HANG_SECONDS: "1" }
  })
  expect(stdout).toBe("sh has not ended within 1000 ms\n")
})
