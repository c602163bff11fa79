/** The first table of `README.md` lists exactly the tests of this folder, with the same links. */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"

const read = (name: string) => readFileSync(join(import.meta.dirname, name), "utf8")

const linksOf = (text: string) => text.match(/https:\/\/[^\s)]+/g) ?? []

/** Matches a test and the comment lines above it. A test that is written differently has no title. */
const testPattern = /((?:^\/\/ .*\n)*)^ *it\b(?:(?:\.effect)?\("([^"]+)")?/gm

const rowPattern = /^\| (.+?) \| .+ \| \[\w+\]\((\w+\.test\.ts)\): (.+) \| .+ \|$/gm

it("every known-bug test links to a bug report and has a row in the README, and every row has a test", () => {
  const tests = readdirSync(import.meta.dirname)
    .filter((file) => file.endsWith(".test.ts") && file !== "Readme.test.ts")
    .flatMap((file) =>
      [...read(file).matchAll(testPattern)].map(([, comment, title]) => ({
        name: `${file}: ${title}`,
        links: linksOf(comment!)
      }))
    )
  const rows = [...read("README.md").matchAll(rowPattern)].map(([, reports, file, title]) => ({
    name: `${file}: ${title}`,
    links: linksOf(reports!)
  }))
  const byName = (a: { name: string }, b: { name: string }) => a.name.localeCompare(b.name)
  expect(tests.length).toBeGreaterThan(0)
  expect(tests.filter(({ links }) => links.length === 0)).toEqual([])
  expect(rows.toSorted(byName)).toEqual(tests.toSorted(byName))
})
