/** The client reaches no LMDB and no native code: by its imports, and where both are refused. */
import { spawnSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, posix } from "node:path"
import { pathToFileURL } from "node:url"
import { describe, expect, it, onTestFinished } from "vitest"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import { importsOf } from "../support/ImportRules.ts"

const root = join(import.meta.dirname, "../..")

/** The packages that a file imports, and all that it imports itself. */
function packagesOf(entry: string): ReadonlyArray<string> {
  const packages = new Set<string>()
  const files = new Set([entry])
  for (const path of files) {
    for (const { specifier } of importsOf(readFileSync(join(root, path), "utf8"))) {
      if (specifier.startsWith(".")) files.add(posix.join(posix.dirname(path), specifier))
      else if (!specifier.startsWith("node:")) packages.add(packageOf(specifier))
    }
  }
  return [...packages].toSorted()
}

const packageOf = (specifier: string): string =>
  specifier
    .split("/")
    .slice(0, specifier.startsWith("@") ? 2 : 1)
    .join("/")

/** Refuses LMDB by its name, and whatever else is native when it is loaded. */
const hook = `
import { registerHooks } from "node:module"
registerHooks({
  resolve: (specifier, context, next) => {
    if (/^(koffi|lmdb|msgpackr|msgpackr-extract)(\\/|$)/.test(specifier)) {
      throw new Error("refused: " + specifier)
    }
    return next(specifier, context)
  }
})
process.dlopen = (_, file) => { throw new Error("refused: " + file) }
`

/** How a program ends that imports this file. */
function imported(entry: string) {
  const folder = mkdtempSync(join(tmpdir(), "sealog-client-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, "hook.mjs"), hook)
  const address = pathToFileURL(join(root, entry)).href
  writeFileSync(
    join(folder, "program.mjs"),
    `const { connect } = await import(${JSON.stringify(address)})
    const failure = await connect?.({ endpoints: ["127.0.0.1:1"] }).catch((error) => error)
    process.stdout.write(String(failure?._tag))`
  )
  const given = ["--import", pathToFileURL(join(folder, "hook.mjs")).href]
  return spawnSync(process.execPath, [...given, join(folder, "program.mjs")], {
    encoding: "utf8",
    timeout: hangMillis
  })
}

describe("the entry point `sealog/client`", () => {
  it("imports only Effect packages, while the main entry point also imports LMDB", () => {
    expect(packagesOf("src/client.ts")).toEqual(["@effect/platform-node", "effect"])
    expect(packagesOf("src/index.ts")).toContain("lmdb")
  })

  it("and the UI server import the same packages, so the UI server does not need LMDB", () => {
    expect(packagesOf("src/layers/http/UiServer.ts")).toEqual(["@effect/platform-node", "effect"])
  })

  it("runs where LMDB and native code cannot be loaded, unlike the main entry point", () => {
    const { status, stderr, stdout } = imported("src/client.ts")
    expect([status, stdout], stderr).toEqual([0, "EndpointUnreachable"])
    const node = imported("src/index.ts")
    expect(node.status).toBe(1)
    expect(node.stderr).toMatch(/refused: (koffi|lmdb)/)
  })

  it("and the main entry point load without Effect's CircuitBreaker module, which only SealogCircuitBreakerStore needs", () => {
    const program = `
      import { registerHooks } from "node:module"
      registerHooks({
        load: (url, context, next) => {
          if (url.endsWith("/CircuitBreaker.js")) throw new Error("refused: " + url)
          return next(url, context)
        }
      })
      const Effect = await import("effect/Effect")
      for (const entry of ["./src/client.ts", "./src/index.ts"]) {
        const layer = (await import(entry)).SealogCircuitBreakerStore.layer()
        await Effect.runPromise(Effect.provide(Effect.void, layer)).catch(({ message }) => console.log(message))
      }`
    const { status, stderr, stdout } = spawnSync(
      process.execPath,
      ["--input-type=module", "--eval", program],
      { cwd: root, encoding: "utf8", timeout: hangMillis }
    )
    expect(status, stderr).toBe(0)
    expect(stdout).toMatch(/^(SealogCircuitBreakerStore cannot load .*\n){2}$/)
  })
})
