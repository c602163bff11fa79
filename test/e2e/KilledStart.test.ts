/** A start that encrypts its store is killed at each step, and the next start finishes with every value. */
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import { Scanner } from "../../scripts/processes/Scanner.ts"
import { open } from "../../src/index.ts"
import { steps } from "../../src/layers/procedures/EncryptEverything.ts"

const folder = mkdtempSync(join(tmpdir(), "sealog-killed-start-"))
afterAll(() => rmSync(folder, { recursive: true }))
const [kekFile, original, program] = ["kek", "original", "main.mjs"].map((name) =>
  join(folder, name)
)
const pairs = Array.from({ length: 3_000 }, (_, at) => [
  `secret-name/${1_000 + at}`,
  `secret-value ${at}`
])

beforeAll(async () => {
  writeFileSync(kekFile, Buffer.alloc(32, 1), { mode: 0o600 })
  writeFileSync(
    program,
    `import { open } from ${JSON.stringify(join(import.meta.dirname, "../../src/index.ts"))}
    const [directory, step, millis] = process.argv.slice(2)
    const kill = () => {
      console.log("killed")
      process.kill(process.pid, "SIGKILL")
    }
    console.error = (...line) => {
      if (line.join(" ").endsWith(", " + step)) millis === "0" ? kill() : setTimeout(kill, Number(millis))
    }
    await open({ directory, kekFile: ${JSON.stringify(kekFile)} })`
  )
  await using store = await open({ directory: original, plaintext: true })
  await Promise.all(pairs.map(([name, value]) => store.put(name, value)))
})

it.each([...steps.map((step) => [step, 0]), ["rewrite", 30], ["scrub", 30]])(
  "a start that is killed at the step %s, after %i ms, loses nothing",
  async (step, millis) => {
    const directory = join(folder, `${step}-${millis}`)
    cpSync(original, directory, { recursive: true })
    const line = [program, directory, `${step}`, `${millis}`]
    const { stderr, stdout } = await ProgramRun.run(process.execPath, line, {
      variables: ProgramRun.keepsCompiled
    })
    expect(stdout, stderr).toBe("killed\n")
    await using store = await open({ directory, kekFile })
    expect(new Scanner(["secret-name", "secret-value"]).searchDirectory(directory)).toEqual([])
    expect(await store.status()).toMatchObject({ phase: 2, unfinished: [] })
    expect(await Array.fromAsync(store.entries())).toEqual(pairs)
    expect(await store.encryptEverything()).toMatchObject({ isClean: true })
  }
)
