/** Lists the scripts in a folder and its subfolders: every file except the documentation. */
import { existsSync, readdirSync, readFileSync } from "node:fs"
import { join, relative } from "node:path"
import * as Script from "./Script.ts"

export interface ScriptFile {
  /** Relative to the folder. */
  readonly name: string
  readonly path: string
}

const isDescription = (name: string): boolean => /^(README|LICENSE|NOTICE|\.)/i.test(name)

/** Returns the scripts in alphabetical order, or an empty list if the folder does not exist. */
export function filesOf(folder: string): ReadonlyArray<ScriptFile> {
  if (!existsSync(folder)) return []
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !isDescription(entry.name))
    .map((entry) => join(entry.parentPath, entry.name))
    .sort()
    .map((path) => ({ name: relative(folder, path), path }))
}

export const run = ({ path }: ScriptFile): ReadonlyArray<Script.Stanza> =>
  Script.run(readFileSync(path, "utf8"))
