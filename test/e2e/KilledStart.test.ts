/**
 * A start that encrypts its store is killed at each step, and at each stage of the copy that seals it.
 * The next start finishes with every value.
 */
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
    `import fs from "node:fs"
    import { syncBuiltinESMExports } from "node:module"
    import { open } from ${JSON.stringify(join(import.meta.dirname, "../../src/index.ts"))}
    const [directory, moment] = process.argv.slice(2)
    const reach = (name) => {
      if (!name.endsWith(moment)) return
      console.log("killed")
      process.kill(process.pid, "SIGKILL")
    }
    console.error = (...line) => reach(line.join(" "))
    for (const [owner, call] of [[fs, "renameSync"], [fs, "rmSync"], [fs.promises, "rm"]]) {
      const original = owner[call]
      owner[call] = (path, ...rest) => (reach(path + " " + call), original(path, ...rest))
    }
    syncBuiltinESMExports()
    let emptyBytes
    const watchCopy = () => {
      const bytes = fs.statSync(directory + "/state/1/data.mdb", { throwIfNoEntry: false })?.size
      if (bytes > (emptyBytes ??= bytes)) reach("rows")
      setImmediate(watchCopy).unref()
    }
    if (moment === "rows") watchCopy()
    await open({ directory, kekFile: ${JSON.stringify(kekFile)} })`
  )
  await using store = await open({ directory: original, plaintext: true })
  await Promise.all(pairs.map(([name, value]) => store.put(name, value)))
})

it.each([
  ...steps.map((step) => [`at the step ${step}`, `, ${step}`]),
  ["before its copy has a name", "state/1.unfinished renameSync"],
  ["after the first rows of its copy", "rows"],
  ["after the last row of its copy", "state/1/staging.unfinished rmSync"],
  ["before it removes the plaintext state", "state/0/data.mdb rm"],
  ["before it replaces the plaintext log", "log/successor.unfinished/data.mdb renameSync"]
])("a start that is killed %s loses nothing", async (_, moment) => {
  const directory = mkdtempSync(join(folder, "killed-"))
  cpSync(original, directory, { recursive: true })
  const { stderr, stdout } = await ProgramRun.run(process.execPath, [program, directory, moment], {
    variables: ProgramRun.keepsCompiled
  })
  expect(stdout, stderr).toBe("killed\n")
  await using store = await open({ directory, kekFile })
  expect(new Scanner(["secret-name", "secret-value"]).searchDirectory(directory)).toEqual([])
  expect(await store.status()).toMatchObject({ phase: 2, unfinished: [] })
  expect(await Array.fromAsync(store.entries())).toEqual(pairs)
  expect(await store.encryptEverything()).toMatchObject({ isClean: true })
})
