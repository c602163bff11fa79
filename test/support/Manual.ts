/** Reads the pages of `docs/`, for the tests that check them against the code. */
import { globSync, readFileSync } from "node:fs"
import { join } from "node:path"

const docs = join(import.meta.dirname, "../../docs")

/** `name` is a path below `docs/`, without `.md`. */
export const pathOf = (name: string): string => join(docs, `${name}.md`)

export const page = (name: string): string => readFileSync(pathOf(name), "utf8")

/** Returns all pages of a folder as one text, in the order of their names. */
export const folder = (name: string): string =>
  globSync(pathOf(`${name}/*`))
    .toSorted()
    .map((path) => readFileSync(path, "utf8"))
    .join("\n")

/** Returns the code blocks between a heading and the next heading, without the indentation of a list. */
export function blocksOf(name: string, heading: string): ReadonlyArray<string> {
  const section = page(name)
    .split(/^#+ /m)
    .find((text) => text.startsWith(`${heading}\n`))
  if (section === undefined) throw new Error(`${name} has no heading "${heading}"`)
  return Array.from(
    section.matchAll(/^( *)```(?:sh|sql|ts)\n(.*?)^ *```$/gms),
    ([, indent, text]) => text!.replaceAll(new RegExp(`^${indent}`, "gm"), "")
  )
}
