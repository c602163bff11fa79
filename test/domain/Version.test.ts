import { readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { version } from "../../src/domain/Version.ts"

it("the version constant equals the version in package.json", () => {
  const manifest = readFileSync(join(import.meta.dirname, "../../package.json"), "utf8")
  expect(version).toBe(JSON.parse(manifest).version)
})

it("the manual names the version of Effect that the tests use", () => {
  const read = (path: string) => readFileSync(join(import.meta.dirname, "../..", path), "utf8")
  const { effect } = JSON.parse(read("package.json")).devDependencies
  expect(read("docs/internals/proof.md")).toContain(`| Runtimes | Effect ${effect},`)
})
