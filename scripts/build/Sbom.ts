/**
 * Writes the software bill of materials (SBOM) of a package, in CycloneDX 1.6.
 *
 * `npm sbom` cannot do this: it does not know what a bundle contains, and it adds the time and a random
 * number. The property `sealog:delivery` of a component says how the component reaches the user:
 *
 * - `bundled`: its code is inside the command, `dist/main.js`.
 * - `installed`: npm installs it. The version is that of `package-lock.json`; npm may choose a later one.
 * - `peer`: the user's program provides it, in the range that `sealog:range` gives.
 *
 * Proof: `test/package/TarballSuite.ts`.
 */
import { hash } from "node:crypto"
import { writeFileSync } from "node:fs"
import { join, relative } from "node:path"
import * as Packages from "./Packages.ts"

export interface Options {
  /** The checkout. */
  readonly root: string
  readonly manifest: Packages.Manifest
  /** The folders of the packages that are bundled into this package. */
  readonly bundled: ReadonlyArray<string>
  readonly directory: string
}

type Release = Pick<Packages.Manifest, "name" | "version" | "license">

const purlOf = (name: string, version?: string): string =>
  `pkg:npm/${name.replace("@", "%40")}${version === undefined ? "" : `@${version}`}`

const componentOf = ({ license, name, version }: Release) => ({
  type: "library",
  name,
  version,
  purl: purlOf(name, version),
  licenses: [{ expression: license }]
})

const delivery = (value: string) => ({ name: "sealog:delivery", value })

function hashesOf(locked: Packages.Locked | undefined) {
  const digest = /^sha512-(\S+)$/.exec(locked?.integrity ?? "")?.[1]
  if (digest === undefined) return undefined
  return [{ alg: "SHA-512", content: Buffer.from(digest, "base64").toString("hex") }]
}

const bundledComponents = ({ bundled, root }: Options, lock: Packages.Lock) =>
  bundled.map((folder) => {
    const manifest = Packages.manifestOf(folder)
    const path = relative(root, folder)
    return {
      "bom-ref": `bundled:${path}`,
      ...componentOf(manifest),
      scope: "required",
      // The lock's digest is wrong for a version that was installed by hand.
      hashes: lock[path]?.version === manifest.version ? hashesOf(lock[path]) : undefined,
      properties: [delivery("bundled")]
    }
  })

/** Maps the folder of each package that npm installs to the folders of its direct dependencies. */
function installedGraph(direct: ReadonlyArray<string>, lock: Packages.Lock) {
  const graph = new Map<string, ReadonlyArray<string>>()
  const folders = new Set(direct)
  for (const folder of folders) {
    const dependencies = Packages.dependenciesOf(lock, folder, lock[folder]!)
    graph.set(folder, dependencies)
    for (const dependency of dependencies) folders.add(dependency)
  }
  return graph
}

const installedRef = (folder: string): string => `installed:${folder}`

const installedComponent = (folder: string, locked: Packages.Locked) => ({
  "bom-ref": installedRef(folder),
  ...componentOf({ ...locked, name: folder.replace(/^.*node_modules\//, "") }),
  scope: locked.optional === true ? "optional" : "required",
  hashes: hashesOf(locked),
  properties: [delivery("installed")]
})

const peerComponents = ({ peerDependencies = {}, peerDependenciesMeta }: Packages.Manifest) =>
  Object.entries(peerDependencies).map(([name, range]) => ({
    "bom-ref": `peer:${name}`,
    type: "library",
    name,
    purl: purlOf(name),
    scope: peerDependenciesMeta?.[name]?.optional === true ? "optional" : "required",
    properties: [delivery("peer"), { name: "sealog:range", value: range }]
  }))

/** A UUID of version 8 that depends on the content alone. */
const serialNumberOf = (content: unknown): string =>
  hash("sha256", JSON.stringify(content)).replace(
    /^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/,
    "urn:uuid:$1-$2-8$3-8$4-$5"
  )

export function write(options: Options): void {
  const { directory, manifest, root } = options
  const lock = Packages.lockOf(root)
  const direct = Packages.dependenciesOf(lock, "", manifest)
  const graph = installedGraph(direct, lock)
  const bundled = bundledComponents(options, lock)
  const installed = [...graph.keys()].map((folder) => installedComponent(folder, lock[folder]!))
  const peers = peerComponents(manifest)
  const tools = ["rolldown", "typescript"].map((name) => ({
    ...componentOf(Packages.manifestOf(join(root, "node_modules", name))),
    type: "application"
  }))
  const content = {
    metadata: {
      tools: { components: tools },
      component: { "bom-ref": manifest.name, ...componentOf(manifest) }
    },
    components: [...bundled, ...installed, ...peers],
    dependencies: [
      {
        ref: manifest.name,
        dependsOn: [
          ...[...bundled, ...peers].map((component) => component["bom-ref"]),
          ...direct.map(installedRef)
        ]
      },
      ...Array.from(graph, ([folder, dependencies]) => ({
        ref: installedRef(folder),
        dependsOn: dependencies.map(installedRef)
      }))
    ]
  }
  const head = { bomFormat: "CycloneDX", specVersion: "1.6", version: 1 }
  const sbom = { ...head, serialNumber: serialNumberOf(content), ...content }
  writeFileSync(join(directory, "sbom.cdx.json"), `${JSON.stringify(sbom, undefined, 2)}\n`)
}
