/**
 * The two tarballs, `sealog` and `sealog-client`: a second build gives the same bytes, the SBOM is complete,
 * a bundler can bundle them, and npm installs them without a warning. Only the installations use the network.
 * `Package.test.ts` runs this suite, so that one build serves both.
 */
import { spawn } from "node:child_process"
import { hash } from "node:crypto"
import { once } from "node:events"
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { rolldown } from "rolldown"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import * as Consumer from "./Consumer.ts"
import * as GitInstall from "./GitInstall.ts"
import * as Tarball from "./Tarball.ts"

const { root, run } = Consumer
const folder = mkdtempSync(join(tmpdir(), "sealog-tarballs-"))
/** A project with `sealog`, and a project with `sealog-client` that cannot find LMDB. */
const nodeProject = join(folder, "with-node")
const clientProject = join(folder, "with-client")
const sealog = join(nodeProject, "node_modules/sealog")
const client = join(clientProject, "node_modules/sealog-client")
const peers = ["effect", "@effect/platform-node"]

const textOf = (...path: ReadonlyArray<string>) => readFileSync(join(...path), "utf8")
const jsonOf = (...path: ReadonlyArray<string>) => JSON.parse(textOf(...path))

const nodeProgram = `
import { Effect } from "effect"
import { KekProviderNone, KvStore, NodeName, Sealog } from "sealog"

const program = Effect.gen(function* () {
  const store = yield* KvStore
  yield* store.put(Buffer.from("key"), Buffer.from("kept"))
  console.log(String((yield* store.get(Buffer.from("key"))).value))
})
const node = Sealog.layerKv({ directory: "data", nodeName: NodeName.make("n1") })
await Effect.runPromise(program.pipe(Effect.provide(node), Effect.provide(KekProviderNone.layer)))
`
const clientProgram = /^```ts\n(.*?)^```$/ms.exec(
  textOf(root, "scripts/build/ClientReadme.md")
)![1]!

function writeProject(project: string, manifest: object = {}): void {
  mkdirSync(project, { recursive: true })
  writeFileSync(join(project, "package.json"), JSON.stringify({ type: "module", ...manifest }))
}

/** Starts a node for the current test, and runs a client program against it. */
async function runClient(cwd: string, program: string) {
  const data = join(mkdtempSync(join(folder, "served-")), "data")
  const flags = ["--data-dir", data, "--name", "n1", "--listen", "127.0.0.1:0"]
  const main = join(sealog, "dist/main.js")
  const served = spawn(process.execPath, [main, "serve", ...flags, "--log-level", "none"])
  onTestFinished(async () => {
    const ended = once(served, "exit")
    if (served.kill()) await ended
  })
  const [line] = await once(served.stdout, "data")
  const variables = { SEALOG_ENDPOINT: JSON.parse(line).listen }
  return ProgramRun.run(process.execPath, [program], { cwd, variables })
}

const printsOneEntry = { code: 0, stdout: "1 entry\n", stderr: "" }

/** `built` is called after the hooks of the enclosing suite have run. */
export function tarballSuite(built: () => Tarball.Tarballs): void {
  let tarballs: Tarball.Tarballs

  beforeAll(async () => {
    tarballs = built()
    await Tarball.unpack(tarballs.sealog, sealog)
    await Tarball.unpack(tarballs.client, client)
    for (const name of [...peers, "koffi", "lmdb"]) Tarball.link(nodeProject, name)
    for (const name of [...peers, "@types/node"]) Tarball.link(clientProject, name)
    writeProject(nodeProject)
    writeProject(clientProject)
    writeFileSync(join(nodeProject, "program.js"), nodeProgram)
    writeFileSync(join(clientProject, "program.ts"), clientProgram)
  })

  afterAll(() => rmSync(folder, { recursive: true }))

  describe("a second build of the npm packages", () => {
    it("gives identical tarballs despite another checkout path, working directory and time zone", async () => {
      const again = await Tarball.buildBoth(join(folder, "another place/deeper/checkout"), {
        cwd: tmpdir(),
        variables: { TZ: "Pacific/Chatham", LC_ALL: "C" }
      })
      const digestOf = ({ path }: Tarball.Tarball) => hash("sha256", readFileSync(path))
      expect(digestOf(again.sealog)).toBe(digestOf(tarballs.sealog))
      expect(digestOf(again.client)).toBe(digestOf(tarballs.client))
    })
  })

  describe("the npm package sealog-client", () => {
    it("has Sealog's version, and needs only Effect", () => {
      const manifest = jsonOf(client, "package.json")
      const { engines, peerDependencies, version } = jsonOf(root, "package.json")
      expect(manifest).toMatchObject({ name: "sealog-client", version, engines })
      for (const field of ["dependencies", "optionalDependencies", "scripts", "bin"]) {
        expect(manifest).not.toHaveProperty(field)
      }
      expect(manifest.peerDependencies).toEqual(
        Object.fromEntries([...peers, "@types/node"].map((name) => [name, peerDependencies[name]]))
      )
      expect(tarballs.client.files.filter((path) => !path.endsWith(".d.ts")).toSorted()).toEqual([
        ...["LICENSE", "README.md", "dist/client.js", "dist/client.js.map", "dist/sbom.cdx.json"],
        "package.json"
      ])
    })

    it("exports the same names as sealog/client", async () => {
      const namesOf = async (project: string, entry: string) => {
        const program = `console.log(JSON.stringify(Object.keys(await import("${entry}"))))`
        const { stderr, stdout } = await run(project, process.execPath, "-e", program)
        expect(stderr).toBe("")
        return JSON.parse(stdout)
      }
      const names = await namesOf(clientProject, "sealog-client")
      expect(names).toContain("SealogClient")
      expect(names).toEqual(await namesOf(nodeProject, "sealog/client"))
    })

    it("runs the program of its README against a node", async () => {
      expect(await runClient(clientProject, "program.ts")).toEqual(printsOneEntry)
    })

    it("passes the type check of a project that imports it, including its own declarations", async () => {
      const files = ["lone-client.ts", "lone-procedures.ts"] as const
      for (const name of files) {
        const text = Consumer.lone[name].replaceAll("sealog/client", "sealog-client")
        writeFileSync(join(clientProject, name), text)
      }
      const compilerOptions = { ...Consumer.strict, ...Consumer.resolutions[0] }
      const project = { compilerOptions, files: [...files, "program.ts"] }
      writeFileSync(join(clientProject, "tsconfig.json"), JSON.stringify(project))
      expect(await Consumer.tsc(clientProject, "tsconfig.json")).toEqual(Consumer.clean)
    })
  })

  describe("the software bill of materials (SBOM)", () => {
    interface Component {
      readonly "bom-ref": string
      readonly name: string
      readonly version?: string
      readonly properties: ReadonlyArray<{ readonly value: string }>
    }
    const sbomOf = (installed: string) => jsonOf(installed, "dist/sbom.cdx.json")
    const componentsOf = (installed: string): ReadonlyArray<Component> =>
      sbomOf(installed).components
    const delivered = (delivery: string) =>
      componentsOf(sealog).filter(({ properties }) => properties[0]!.value === delivery)
    const namesOf = (components: ReadonlyArray<Component>) => components.map(({ name }) => name)

    it("lists every package that is bundled into the `sealog` command, with its version and digest", () => {
      const licensed = textOf(sealog, "dist/command/LICENSES").match(/^\S+ \d\S+(?= \(.+\)$)/gm)
      expect(delivered("bundled").map(({ name, version }) => `${name} ${version}`)).toEqual(
        licensed
      )
      const digest = { alg: "SHA-512", content: expect.stringMatching(/^[0-9a-f]{128}$/) }
      for (const component of delivered("bundled"))
        expect(component).toMatchObject({ hashes: [digest] })
      // No manifest of Sealog names the last two: they come into the bundle through Effect.
      expect(namesOf(delivered("bundled"))).toEqual(
        expect.arrayContaining([...peers, "@effect/platform-node-shared", "ws"])
      )
      const { integrity, version } = jsonOf(root, "package-lock.json").packages[
        "node_modules/effect"
      ]
      const content = Buffer.from(integrity.replace("sha512-", ""), "base64").toString("hex")
      expect(delivered("bundled").find(({ name }) => name === "effect")).toMatchObject({
        version,
        purl: `pkg:npm/effect@${version}`,
        licenses: [{ expression: "MIT" }],
        hashes: [{ alg: "SHA-512", content }]
      })
    })

    it("lists the dependencies that npm installs on any platform, and the peer dependencies", () => {
      const locked = Object.entries<{ dev?: true; devOptional?: true; version: string }>(
        jsonOf(root, "package-lock.json").packages
      )
      const installed = locked
        .filter(([path, { dev, devOptional }]) => path !== "" && !dev && !devOptional)
        .map(([path, { version }]) => `${path.replace(/^.*node_modules\//, "")} ${version}`)
      const listed = delivered("installed").map(({ name, version }) => `${name} ${version}`)
      expect(listed.toSorted()).toEqual(installed.toSorted())
      expect(namesOf(delivered("installed"))).toContain("@lmdb/lmdb-darwin-arm64")
      const { peerDependencies } = jsonOf(root, "package.json")
      expect(namesOf(delivered("peer"))).toEqual(Object.keys(peerDependencies))
    })

    it("of sealog-client lists only its peer dependencies", () => {
      expect(namesOf(componentsOf(client))).toEqual([
        "@effect/platform-node",
        "@types/node",
        "effect"
      ])
    })

    it.each([
      ["sealog", sealog],
      ["sealog-client", client]
    ])(
      "of the package %s is in CycloneDX format, and its dependency graph includes every component",
      (name, installed) => {
        const sbom = sbomOf(installed)
        const component = { name, version: jsonOf(root, "package.json").version }
        expect(sbom).toMatchObject({ bomFormat: "CycloneDX", metadata: { component } })
        expect(sbom.serialNumber).toMatch(/^urn:uuid:[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/)
        const references = componentsOf(installed).map((component) => component["bom-ref"])
        const used = sbom.dependencies.flatMap(
          (edge: { dependsOn: Array<string> }) => edge.dependsOn
        )
        expect([...new Set(used)].toSorted()).toEqual(references.toSorted())
      }
    )
  })

  describe("a program that rolldown has bundled", () => {
    /** Returns a new folder that holds `bundle.mjs`, and no packages. */
    async function bundled(input: string, external: Array<string> = []): Promise<string> {
      const directory = mkdtempSync(join(folder, "bundled-"))
      const warnings: Array<string> = []
      const bundle = await rolldown({
        input,
        external,
        platform: "node",
        checks: { pluginTimings: false },
        onLog: (_level, { message }) => void warnings.push(message)
      })
      await bundle.write({ dir: directory, entryFileNames: "bundle.mjs", minify: true })
      await bundle.close()
      expect(warnings).toEqual([])
      return directory
    }

    it("runs without any installed package if it uses only sealog-client", async () => {
      const directory = await bundled(join(clientProject, "program.ts"))
      expect(await runClient(directory, "bundle.mjs")).toEqual(printsOneEntry)
    })

    it("runs with only the packages koffi and lmdb installed if it embeds a node", async () => {
      const directory = await bundled(join(nodeProject, "program.js"), ["koffi", "lmdb"])
      for (const name of ["koffi", "lmdb"]) Tarball.link(directory, name)
      const { code, stderr, stdout } = await run(directory, process.execPath, "bundle.mjs")
      expect(code, stderr).toBe(0)
      expect(stdout).toMatch(/^kept$/m)
    })
  })

  describe("npm", () => {
    /** Installs a tarball into a new project. Returns the project's folder, and npm's warnings. */
    async function install({ path }: Tarball.Tarball, manifest?: object) {
      const project = mkdtempSync(join(folder, "installed-"))
      writeProject(project, manifest)
      const versions = peers.map((name) => `${name}@${Consumer.versionOf(root, name)}`)
      const flags = ["--prefer-offline", "--no-audit", "--loglevel=warn"]
      const { code, stderr } = await run(project, "npm", "install", ...flags, path, ...versions)
      expect(code, stderr).toBe(0)
      // A warning about this machine's npm configuration says nothing about the package.
      const warning = /^npm warn (?!Unknown \w+ config).*/gm
      return { project, warnings: stderr.match(warning) ?? [] }
    }
    const reason = "the registry of npm cannot be reached"

    it("installs sealog-client without a warning, and without LMDB", async (context) => {
      const isReached = await GitInstall.reachesRegistry()
      context.skip(!isReached, reason)
      const { project, warnings } = await install(tarballs.client)
      expect(warnings).toEqual([])
      for (const name of ["koffi", "lmdb"])
        expect(existsSync(join(project, "node_modules", name))).toBe(false)
      writeFileSync(join(project, "program.ts"), clientProgram)
      expect(await runClient(project, "program.ts")).toEqual(printsOneEntry)
    })

    it("installs sealog without a warning if the install scripts of its dependencies are disabled, and a node still works", async (context) => {
      const isReached = await GitInstall.reachesRegistry()
      context.skip(!isReached, reason)
      const allowScripts = { koffi: false, lmdb: false, "msgpackr-extract": false }
      const { project, warnings } = await install(tarballs.sealog, { allowScripts })
      expect(warnings).toEqual([])
      writeFileSync(join(project, "program.js"), nodeProgram)
      const { code, stderr, stdout } = await run(project, process.execPath, "program.js")
      expect(code, stderr).toBe(0)
      expect(stdout).toMatch(/^kept$/m)
    })
  })
}
