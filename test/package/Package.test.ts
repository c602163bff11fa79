/**
 * The package as it would be published: built, packed, installed beside another program, which is
 * type-checked against the `.d.ts` files and run by plain Node. No network: what it depends on is
 * linked, and only what package.json declares. One build and one pack serve all tests of this file.
 * `npm install git+…` is compared with that package.
 */

import { existsSync, globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { basename, dirname, join } from "node:path"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import * as LoadWarnings from "../support/LoadWarnings.ts"
import * as Manual from "../support/Manual.ts"
import * as Consumer from "./Consumer.ts"
import * as GitInstall from "./GitInstall.ts"
import * as ManualSuite from "./ManualSuite.ts"
import { releasedManualSuite } from "./ReleasedManualSuite.ts"
import * as Results from "./Results.ts"
import * as Tarball from "./Tarball.ts"
import { tarballSuite } from "./TarballSuite.ts"

const { root, run, tsc } = Consumer
const folder = mkdtempSync(join(tmpdir(), "sealog-package-"))
const source = join(folder, "source")
const consumer = join(folder, "consumer")
const installed = join(consumer, "node_modules/sealog")

const node = (...given: ReadonlyArray<string>) => run(consumer, process.execPath, ...given)
const manifestOf = (path: string) => JSON.parse(readFileSync(join(path, "package.json"), "utf8"))

const program = `
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { KekProviderMemory, KvStore, NodeName, Replica, Sealog } from "sealog"

const directory = process.argv[2]
const bytes = new TextEncoder().encode("kept")
const write = Effect.gen(function* () {
  const replica = yield* Replica
  const store = yield* KvStore
  yield* replica.caughtUp
  yield* store.put(bytes, bytes)
  const found = yield* store.get(bytes)
  return Buffer.from(found.value).toString()
})
const node = Sealog.layerKv({ directory, nodeName: NodeName.make("n1"), beginSealed: false }).pipe(
  Layer.provide(KekProviderMemory.layer({ bytes: new Uint8Array(32).fill(1) }))
)
process.stdout.write(await Effect.runPromise(Effect.provide(write, node)) + "\\n")
`

/** Stores 10,000 keys in plaintext, encrypts its node while it writes, and searches the node's files. */
const selfEncrypting = `
import { readdirSync, readFileSync } from "node:fs"
import { Effect, Fiber } from "effect"
import { KekProviderMemory, Kv, NodeName, NodeProcedures, runProcedure, Sealog } from "sealog"

const directory = "self-encrypting"
const search = () => {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((file) => file.isFile())
  const contents = files.map((file) => readFileSync(file.parentPath + "/" + file.name))
  return ["canary-name", "canary-value"].filter((text) => contents.some((bytes) => bytes.includes(text)))
}
const put = (at) => Kv.put("canary-name/" + at, "canary-value " + at)
const upTo = (count) => Array.from({ length: count }, (_, at) => at)
const result = await Effect.gen(function* () {
  let count = 10_000
  yield* Effect.forEach(upTo(count), put, { concurrency: 100 })
  const before = search()
  const encrypting = yield* Effect.forkChild(runProcedure(NodeProcedures.encryptEverything()))
  while (encrypting.pollUnsafe() === undefined) yield* put(count++)
  const { isClean } = yield* Fiber.join(encrypting)
  const values = yield* Effect.forEach(upTo(count), (at) => Kv.getText("canary-name/" + at), { concurrency: 100 })
  const lost = upTo(count).filter((at) => values[at] !== "canary-value " + at)
  return { before, isClean, after: search(), lost, count }
}).pipe(
  Effect.provide(Sealog.layerKv({ directory, nodeName: NodeName.make("n1"), beginSealed: false })),
  Effect.provide(KekProviderMemory.layer({ bytes: new Uint8Array(32).fill(1) })),
  Effect.runPromise
)
console.log(JSON.stringify(result))
`

const manual = ManualSuite.read(root)

const chunkPath = /^dist\/library\/[\w-]+-[\w-]{8}\.js$/

let tarballs: Tarball.Tarballs
let packed: ReadonlyArray<string> = []
/** The packages that the consumer has besides. */
let needed: ReadonlyArray<string> = []

beforeAll(async () => {
  tarballs = await Tarball.buildBoth(source)
  packed = tarballs.sealog.files
  await Tarball.unpack(tarballs.sealog, installed)
  const { dependencies, peerDependencies } = manifestOf(installed)
  needed = Object.keys({ ...dependencies, ...peerDependencies }).filter(
    // Only programs with a token or a database install these.
    (name) => name !== "pkcs11js" && name !== "@effect/sql-pg"
  )
  for (const name of needed) Tarball.link(consumer, name)
  writeFileSync(join(consumer, "package.json"), JSON.stringify({ type: "module" }))
  writeFileSync(join(consumer, "program.js"), program)
  Consumer.writeProject(consumer, ManualSuite.write(consumer, manual))
})

afterAll(() => rmSync(folder, { recursive: true }))

describe("the npm package", () => {
  it("is public, has a version, and contains only the files that its users need", () => {
    const manifest = manifestOf(installed)
    expect(manifest).not.toHaveProperty("private")
    expect(manifest.version).toMatch(/^[1-9]\d*\.\d+\.\d+$/)
    // The manual tells operators to load these; an image is made in a checkout.
    const units = ["sealog-backup.service", "sealog-backup.timer", "sealog.service"]
    const configurations = [
      "alerts.yaml",
      "grafana.json",
      "kubernetes-database.yaml",
      "kubernetes-restore.yaml",
      "kubernetes.yaml"
    ]
    const deploy = [...units, ...configurations].map((name) => `deploy/${name}`)
    const pages = [
      "CHANGELOG.md",
      "CONTRIBUTING.md",
      "README.md",
      "SECURITY.md",
      ...globSync("docs/**/*.*", { cwd: root })
    ]
    const expected = ["LICENSE", ...pages, ...deploy, "package.json"].toSorted()
    expect(packed.filter((path) => !path.startsWith("dist/")).toSorted()).toEqual(expected)
    const modules = packed.flatMap((path) => /^dist\/(.*)\.d\.ts$/.exec(path)?.[1] ?? [])
    const others = packed.filter((path) => /^dist\/(?!command\/|examples\/|.*\.d\.ts$)/.test(path))
    const entries = ["client", "cluster", "extend", "index", "shared"].map(
      (name) => `dist/${name}.js`
    )
    const isLibrary = (path: string) => entries.includes(path) || chunkPath.test(path)
    expect(others.filter((path) => !isLibrary(path.replace(/\.map$/, ""))).toSorted()).toEqual([
      "dist/main.js",
      "dist/sbom.cdx.json"
    ])
    expect(modules.filter((module) => !existsSync(join(source, `src/${module}.ts`)))).toEqual([])
  })

  it("contains every entry point that it declares, with type declarations and source maps", () => {
    const { exports } = manifestOf(installed)
    const { "./package.json": _, ...entries } = exports
    expect(Object.keys(entries)).toEqual([".", "./client", "./extend", "./cluster", "./shared"])
    for (const files of Object.values<Record<string, string>>(entries)) {
      for (const file of Object.values(files)) expect(packed).toContain(file.slice(2))
    }
    const mapped = packed
      .filter((path) => path.endsWith(".js.map"))
      .flatMap((path) => {
        const { sources, sourcesContent } = JSON.parse(readFileSync(join(installed, path), "utf8"))
        return (sources as ReadonlyArray<string>).map((name, at) => {
          const sourcePath = join(dirname(path), name)
          expect(sourcesContent[at]).toBe(readFileSync(join(source, sourcePath), "utf8"))
          return sourcePath
        })
      })
    expect(mapped).toContain("src/layers/node/Node.ts")
    // A second copy of a module would break `instanceof` between the entry points.
    expect(new Set(mapped).size).toBe(mapped.length)
  })

  it("has a source map for each file of the library, and no bundle chunk that is never imported", () => {
    const textOf = (path: string) => readFileSync(join(installed, path), "utf8")
    const { "./package.json": _, ...entries } = manifestOf(installed).exports
    const reached = new Set(
      Object.values<{ default: string }>(entries).map((files) => join(files.default))
    )
    for (const path of reached) {
      for (const [, name] of textOf(path).matchAll(/\b(?:from |import[ (])"(\.[^"]*\.js)"/g)) {
        reached.add(join(dirname(path), name!))
      }
    }
    const chunks = packed.filter((path) => chunkPath.test(path))
    expect(chunks.length).toBeGreaterThan(0)
    expect(chunks.filter((path) => !reached.has(path))).toEqual([])
    // An entry point that only passes exports on has no code to map.
    const hasCode = (path: string) => /^(?!import |export \{|$)/m.test(textOf(path))
    const withSources = [...reached].filter((path) => chunks.includes(path) || hasCode(path))
    const maps = packed.filter((path) => path.endsWith(".map"))
    expect(maps.toSorted()).toEqual(withSources.map((path) => `${path}.map`).toSorted())
    for (const path of withSources) {
      expect(textOf(path).trimEnd().split("\n").at(-1)).toBe(
        `//# sourceMappingURL=${basename(path)}.map`
      )
    }
  })

  it("bundles the library into fewer than 20 files, and does not load LMDB for `sealog/client`", async () => {
    expect(packed.filter((path) => /^dist\/library\/.*\.js$/.test(path)).length).toBeLessThan(20)
    const loadsLmdb = async (entry: string) => {
      const addons = "process.report.getReport().sharedObjects"
      const { stdout } = await node(
        "-e",
        `await import("${entry}"); console.log(/koffi|lmdb/.test(${addons}))`
      )
      return stdout
    }
    expect(await loadsLmdb("sealog")).toBe("true\n")
    expect(await loadsLmdb("sealog/client")).toBe("false\n")
  })

  it("ships no example that this test file does not run", () => {
    expect(Consumer.examplesIn(consumer).toSorted()).toEqual(Object.keys(Consumer.examples))
  })

  it("documents the output of every program in docs/embed, except the program that needs several machines, and the code that KvValuesChanges.test.ts and OwnProbe.test.ts run", () => {
    const { embed, printing } = manual
    expect(embed).toHaveLength(Manual.folder("embed").match(/^```ts/gm)!.length)
    expect(printing).toHaveLength(embed.length - 3)
    expect(printing.filter(ManualSuite.isClient)).toHaveLength(5)
  })

  it("refuses imports of its internal files", async () => {
    const { code, stderr } = await node("-e", 'await import("sealog/dist/index.js")')
    expect(code).toBe(1)
    expect(stderr).toContain("ERR_PACKAGE_PATH_NOT_EXPORTED")
  })

  it("includes a working `sealog` command", async () => {
    const { bin, version } = manifestOf(installed)
    const { code, stdout } = await node(join(installed, bin.sealog), "--version")
    expect({ code, stdout: stdout.trim() }).toEqual({ code: 0, stdout: `sealog v${version}` })
    expect(readFileSync(join(installed, bin.sealog), "utf8")).toMatch(/^#!\/usr\/bin\/env node\n/)
  })

  it("leaves the compile cache out of the tarball, and a secret out of the cache", async () => {
    const kekFile = join(folder, "kek")
    // `node` would move the cache elsewhere, with NODE_COMPILE_CACHE.
    const sealog = (...words: ReadonlyArray<string>) =>
      ProgramRun.run(process.execPath, [join(source, "dist/main.js"), ...words])
    expect((await sealog("kek", "generate", "--out", kekFile)).code).toBe(0)
    const line = ["kv", "put", "canary-name", "canary-value", "--endpoint", join(folder, "SOCKET")]
    expect((await sealog(...line)).stderr).toContain("EndpointUnreachable")
    const cached = globSync("dist/command/cache/*/*", { cwd: source })
    const bytes = Buffer.concat(cached.map((path) => readFileSync(join(source, path))))
    const texts = ["EndpointUnreachable", "canary-", readFileSync(kekFile)]
    expect(texts.map((text) => bytes.includes(text))).toEqual([true, false, false])
    const again = await run(source, "npm", "pack", "--dry-run", "--ignore-scripts", "--json")
    const [{ files }] = JSON.parse(again.stdout)
    expect(files.map(({ path }: { readonly path: string }) => path)).toEqual(packed)
  })

  it("names the required Node version when the command runs on an older version", async () => {
    const path = join(installed, "package.json")
    const manifest = readFileSync(path, "utf8")
    writeFileSync(path, manifest.replace(/(?<="node": ">=)[\d.]+/, "99.1"))
    const { code, stderr, stdout } = await node(join(installed, "dist/main.js"), "--version")
    writeFileSync(path, manifest)
    const said = `sealog: needs Node 99.1 or later, and this is Node ${process.versions.node}\n`
    expect({ code, stderr, stdout }).toEqual({ code: 1, stderr: said, stdout: "" })
  })

  it("includes the licences of the bundled dependencies, and no node_modules", () => {
    const licences = readFileSync(join(installed, "dist/command/LICENSES"), "utf8")
    expect(licences).toMatch(/^effect \d.*\(MIT\)\n\n.*Permission is hereby granted/ms)
    expect(packed.filter((path) => path.includes("node_modules"))).toEqual([])
  })
})

describe("the two tarballs:", () => tarballSuite(() => tarballs))

describe("the npm package, installed in another project,", () => {
  // npm builds the whole package in one call. Beside the examples, that can take as long as the hang limit.
  it("has the same files when installed from git as from the tarball, and works with the dependency versions that npm picks", async (context) => {
    const isReached = await GitInstall.reachesRegistry()
    context.skip(!isReached, "the registry of npm cannot be reached")
    const project = await GitInstall.install(folder)
    const command = join(project, "node_modules/.bin/sealog")
    const version = await run(project, process.execPath, command, "--version")
    expect(version.stdout).toMatch(/^sealog v\d/)
    const program = 'console.log(typeof (await import("sealog")).Sealog.layer)'
    expect((await run(project, process.execPath, "-e", program)).stdout).toBe("function\n")

    Consumer.writeProject(project, [])
    for (const { module } of Consumer.resolutions) {
      expect(await tsc(project, `tsconfig.${module}.json`), module).toEqual(Consumer.clean)
    }
    expect(Consumer.digestsOf(project)).toEqual(Consumer.digestsOf(consumer))
    // The other tests run these files with these packages. One example shows that npm has installed LMDB; all
    // of them run if npm has found another version of a package.
    const hasSamePackages = needed.every(
      (name) =>
        name === "@types/node" ||
        Consumer.versionOf(project, name) === Consumer.versionOf(consumer, name)
    )
    for (const [name, says] of Object.entries(Consumer.examples)) {
      if (hasSamePackages && name !== "embedded") continue
      const { stderr, stdout } = await Consumer.runExample(project, name)
      expect(stdout, stderr).toMatch(says)
    }
  })

  it.concurrent.each(Object.entries(Consumer.examples))(
    "runs a bundled example, which prints the expected output: %s",
    async (name, says) => {
      const { code, stderr, stdout } = await Consumer.runExample(consumer, name)
      expect(code, stderr).toBe(0)
      expect(stdout).toMatch(says)
    }
  )

  it.each(Consumer.resolutions)(
    "passes that project's type check, including its own declarations, with the module resolution $moduleResolution",
    async ({ module }) => {
      expect(await tsc(consumer, `tsconfig.${module}.json`)).toEqual(Consumer.clean)
    }
  )

  it.each(Object.keys(Results.projects))(
    "lets a program that exports values returned by Sealog's API pass the type check: %s",
    async (project) => {
      expect(await tsc(consumer, Results.write(consumer, project))).toEqual(Consumer.clean)
    }
  )

  it("stores and reads a key on LMDB from a plain JavaScript program", async () => {
    const { code, stderr, stdout } = await node("program.js", join(folder, "data"))
    expect(code, stderr).toBe(0)
    expect(stdout).toMatch(/^kept$/m)
  })

  it("encrypts an embedded node while the program writes, and leaves no key name or value in plaintext on disk", async () => {
    writeFileSync(join(consumer, "self-encrypting.js"), selfEncrypting)
    const { code, stderr, stdout } = await node("self-encrypting.js")
    expect(code, stderr).toBe(0)
    const { count, ...result } = JSON.parse(
      LoadWarnings.without(stdout).trimEnd().split("\n").at(-1)!
    )
    expect(result).toEqual({
      before: ["canary-name", "canary-value"],
      isClean: true,
      after: [],
      lost: []
    })
    expect(count).toBeGreaterThan(10_001)
  })
})

describe("the manual:", () => {
  ManualSuite.readmeSuite(consumer)
  ManualSuite.developSuite(consumer, manual)
  ManualSuite.openSuite(consumer, Manual.page("embed/open"))
  ManualSuite.embedSuite(consumer, manual.printing)

  it("runs the README's cluster program, which confirms full encryption with all three members up, but not with only two", async ({
    signal
  }) => {
    const start = await ManualSuite.readmeClusterOf(consumer, manual, signal)
    expect(await start("n1", "n2", "n3")).toEqual(["true", "true", "true"])
    expect(await start("n1", "n2")).toEqual(["false", "false"])
  })
})

describe("the manual of the last release:", () => releasedManualSuite(() => tarballs, manual))
