/**
 * `npm run build`: builds `dist/`, which is what gets published.
 *
 * - The library is bundled into its entry points (`index.js`, `client.js`, `cluster.js`, `extend.js`,
 *   `shared.js`) and a few chunks that they share. It uses the importing program's own `effect`. Its types
 *   are compiled module by module.
 * - The command (`main.js`) is bundled into a few files, `effect` included, so that it starts fast. The
 *   licences of the bundled packages are written next to the bundle.
 * - `examples` holds the examples twice: as TypeScript to copy, and as JavaScript to run, because Node does
 *   not strip types under `node_modules`.
 * - `sbom.cdx.json` lists the packages that are bundled, installed or expected.
 * - `sealog-client` is a package of its own. Sealog's tarball leaves that folder out.
 *
 * The output depends only on the sources and `package-lock.json`, not on the time or the checkout's path.
 * Proof: `test/package/Package.test.ts`, `test/package/TarballSuite.ts`.
 */
import { spawnSync } from "node:child_process"
import {
  copyFileSync,
  cpSync,
  globSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync
} from "node:fs"
import { join } from "node:path"
import * as Bundle from "./build/Bundle.ts"
import * as ClientPackage from "./build/ClientPackage.ts"
import * as Packages from "./build/Packages.ts"
import * as RpcOrder from "./build/RpcOrder.ts"
import * as Sbom from "./build/Sbom.ts"

const root = join(import.meta.dirname, "..")
const dist = join(root, "dist")
const command = join(dist, "command")
const entries = ["index", "client", "cluster", "extend", "shared"]

/** Runs the repository's TypeScript compiler, and exits if it fails. */
function compile(...options: ReadonlyArray<string>): void {
  const compiler = join(root, "node_modules/typescript/bin/tsc")
  const { status } = spawnSync(process.execPath, [compiler, ...options], {
    cwd: root,
    stdio: ["ignore", 2, 2]
  })
  if (status !== 0) process.exit(1)
}

/** Rewrites an example to import the published package instead of `src/`. */
const asInstalled = (text: string): string =>
  text
    .replaceAll(/"\.\.\/\.\.\/src\/index\.[jt]s"/g, '"sealog"')
    .replaceAll(/"\.\.\/\.\.\/src\/(client|cluster|extend|shared)\.[jt]s"/g, '"sealog/$1"')
    .replaceAll(
      /\bnpm run example -- ([\w-]+)/g,
      "node node_modules/sealog/dist/examples/$1/main.js"
    )

/** These examples need a package that Sealog does not install. */
const notInstalled = /\bexamples\/ledgers\b/

const isInstalled = (path: string): boolean => !path.endsWith(".md") && !notInstalled.test(path)

/** The examples are type-checked with the repository, so this step only strips their types. */
function writeExamples(): void {
  const from = join(root, "examples")
  const to = join(dist, "examples")
  cpSync(from, to, { recursive: true, filter: isInstalled })
  const sources = globSync("examples/**/*.ts", { cwd: root }).filter(isInstalled)
  const stripOnlyFlags = [
    "--ignoreConfig",
    "--noCheck",
    "--noResolve",
    "--rewriteRelativeImportExtensions"
  ]
  const outputFlags = [
    "--module",
    "nodenext",
    "--target",
    "es2024",
    "--rootDir",
    from,
    "--outDir",
    to
  ]
  compile(...stripOnlyFlags, ...outputFlags, ...sources)
  for (const name of globSync("**/*.{js,ts}", { cwd: to })) {
    const path = join(to, name)
    const text = asInstalled(readFileSync(path, "utf8"))
    // Some examples spawn a sibling program by its file name.
    writeFileSync(path, name.endsWith(".js") ? text.replaceAll(/"(\w+)\.ts"/g, '"$1.js"') : text)
  }
}

/**
 * The declarations refer to `Buffer` and to Node's modules. The reference makes the compiler load those types
 * even if the consumer's project does not list them.
 */
function nameNodeTypes(): void {
  for (const entry of entries) {
    const path = join(dist, `${entry}.d.ts`)
    writeFileSync(path, `/// <reference types="node" />\n${readFileSync(path, "utf8")}`)
  }
}

function sortOperations(): void {
  for (const name of globSync("**/*.d.ts", { cwd: dist })) {
    const path = join(dist, name)
    writeFileSync(path, RpcOrder.sort(readFileSync(path, "utf8")))
  }
}

rmSync(dist, { recursive: true, force: true })
// With one thread, the compiler visits the files in a fixed order.
compile("-p", "tsconfig.build.json", "--singleThreaded")
sortOperations()
nameNodeTypes()
await Bundle.writeLibrary({
  programs: Object.fromEntries(entries.map((name) => [name, join(root, `src/${name}.ts`)])),
  directory: dist,
  root
})
writeExamples()
const programs = { main: join(root, "src/main.ts") }
const bundled = Packages.foldersOf(await Bundle.write({ programs, directory: command, root }))
writeFileSync(join(command, "LICENSES"), Packages.licencesOf(bundled))
Sbom.write({ root, manifest: Packages.manifestOf(root), bundled, directory: dist })
copyFileSync(join(root, "scripts/build/main.js"), join(dist, "main.js"))
const page = join(root, "src/layers/http/page")
const pageFiles = readdirSync(page).filter((name) => name !== "tsconfig.json")
for (const name of pageFiles) cpSync(join(page, name), join(command, "page", name))
await ClientPackage.write({ root, declarations: dist, directory: join(dist, "sealog-client") })
