/**
 * Checks a manifest against the Kubernetes schemas. The generated validators miss misspelt names and the
 * generated types miss invalid numbers, so both are used.
 */
import { spawnSync } from "node:child_process"
import { symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import type { Described } from "./Manifest.ts"

const modules = join(import.meta.dirname, "../../node_modules")

const moduleOf = ({ apiVersion }: Described) => `kubernetes-models/${apiVersion}`

const wrongValues = async (described: Described): Promise<ReadonlyArray<string>> => {
  const models = await import(moduleOf(described))
  try {
    new models[described.kind](described).validate()
    return []
  } catch (error) {
    return [(error as Error).message]
  }
}

/** Returns the problems found in the resources. */
export const complaints = Effect.fnUntraced(function* (all: ReadonlyArray<Described>) {
  const directory = yield* TemporaryDirectory.make("schemas")
  symlinkSync(modules, join(directory, "node_modules"))
  const files = all.map((described, at) => {
    const type = `import("${moduleOf(described)}").I${described.kind}`
    const text = `export const described: ${type} = ${JSON.stringify(described, null, 2)}\n`
    writeFileSync(join(directory, `${at}.mts`), text)
    return `${at}.mts`
  })
  const options = ["--noEmit", "--strict", "--module", "nodenext", "--skipLibCheck", "--types", ""]
  const compiler = join(modules, "typescript/bin/tsc")
  const { stdout } = spawnSync(process.execPath, [compiler, ...options, ...files], {
    cwd: directory,
    encoding: "utf8"
  })
  const lines = stdout.split("\n")
  const values = yield* Effect.promise(() => Promise.all(all.map(wrongValues)))
  return files.map((file, at) => [
    ...lines.filter((line) => line.startsWith(`${file}(`)),
    ...values[at]!
  ])
})
