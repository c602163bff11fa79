/** The build that `deploy/Containerfile` runs needs only the files that `.dockerignore` lets through. */
import { execFile } from "node:child_process"
import { cpSync, globSync, readFileSync, symlinkSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"

const root = join(import.meta.dirname, "../..")

it.live("the files that .dockerignore allows are enough to build a working `sealog` command", () =>
  Effect.gen(function* () {
    const context = yield* TemporaryDirectory.make("image")
    const rules = readFileSync(join(root, ".dockerignore"), "utf8").match(/^[^#\n].*/gm) ?? []
    // The copy below is faithful only for a list of exceptions to `*`.
    expect(rules.filter((rule) => !rule.startsWith("!"))).toEqual(["*"])
    const patterns = rules.slice(1).map((rule) => rule.slice(1))
    for (const name of globSync(patterns, { cwd: root })) {
      cpSync(join(root, name), join(context, name), { recursive: true })
    }
    symlinkSync(join(root, "node_modules"), join(context, "node_modules"))
    const node = (...line: ReadonlyArray<string>) =>
      Effect.promise((signal) =>
        promisify(execFile)(process.execPath, line, { cwd: context, signal })
      )
    yield* node("scripts/build.ts")
    expect((yield* node("dist/main.js", "--version")).stdout).toMatch(/^sealog v\d/)
  })
)
