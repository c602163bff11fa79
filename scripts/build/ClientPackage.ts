/**
 * Writes the package `sealog-client`: the entry `sealog/client` without LMDB, the command and the examples.
 *
 * Its manifest is derived from Sealog's manifest, so the two packages have the same version and accept the
 * same versions of Node and Effect. Proof: `test/package/TarballSuite.ts`.
 */
import { cpSync, readFileSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import * as Bundle from "./Bundle.ts"
import * as Packages from "./Packages.ts"
import * as Sbom from "./Sbom.ts"

export interface Options {
  /** The checkout. */
  readonly root: string
  /** The folder that holds the compiled declarations of the whole library. */
  readonly declarations: string
  readonly directory: string
}

const peers = ["@effect/platform-node", "@types/node", "effect"]

const onlyPeers = <Value>(record: Readonly<Record<string, Value>> = {}) =>
  Object.fromEntries(Object.entries(record).filter(([name]) => peers.includes(name)))

const manifestFrom = (sealog: Packages.Manifest) => ({
  name: "sealog-client",
  version: sealog.version,
  description: "The client of Sealog, a replicated, encrypted key-value store, without native code",
  license: sealog.license,
  type: "module",
  main: "./dist/client.js",
  types: "./dist/client.d.ts",
  exports: {
    ".": { types: "./dist/client.d.ts", default: "./dist/client.js" },
    "./package.json": "./package.json"
  },
  files: ["dist"],
  sideEffects: false,
  engines: { ...sealog.engines },
  peerDependencies: onlyPeers(sealog.peerDependencies),
  peerDependenciesMeta: onlyPeers(sealog.peerDependenciesMeta)
})

/** Copies `client.d.ts`, and every declaration file that it imports, directly or not. */
function copyDeclarations(from: string, to: string): void {
  const paths = new Set(["client.d.ts"])
  for (const path of paths) {
    cpSync(join(from, path), join(to, path))
    const text = readFileSync(join(from, path), "utf8")
    for (const [, module] of text.matchAll(/\b(?:from |import[ (])"(\.[^"]*)\.[jt]s"/g)) {
      paths.add(join(dirname(path), `${module}.d.ts`))
    }
  }
}

export async function write({ declarations, directory, root }: Options): Promise<void> {
  const dist = join(directory, "dist")
  const programs = { client: join(root, "src/client.ts") }
  await Bundle.writeLibrary({ programs, directory: dist, root })
  copyDeclarations(declarations, dist)
  const manifest = manifestFrom(Packages.manifestOf(root))
  writeFileSync(join(directory, "package.json"), `${JSON.stringify(manifest, undefined, 2)}\n`)
  cpSync(join(root, "LICENSE"), join(directory, "LICENSE"))
  cpSync(join(import.meta.dirname, "ClientReadme.md"), join(directory, "README.md"))
  Sbom.write({ root, manifest, bundled: [], directory: dist })
}
