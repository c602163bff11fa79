/** Builds a copy of the checkout, packs it, and unpacks it into a project. Nothing here uses the network. */
import { cpSync, mkdirSync, symlinkSync } from "node:fs"
import { dirname, join } from "node:path"
import { expect } from "vitest"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import { root, run } from "./Consumer.ts"

export interface Tarball {
  readonly path: string
  readonly files: ReadonlyArray<string>
}

export interface Tarballs {
  readonly sealog: Tarball
  readonly client: Tarball
}

const inputs = [
  ...["package.json", "package-lock.json", "tsconfig.json", "tsconfig.build.json"],
  ...["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "LICENSE", "docs"],
  ...["src", "examples", "deploy", "scripts/build.ts", "scripts/build"]
]

/** Copies the build's inputs to the new folder `source`, and builds and packs both packages there. */
export async function buildBoth(
  source: string,
  options: ProgramRun.Options = {}
): Promise<Tarballs> {
  mkdirSync(source, { recursive: true })
  for (const name of inputs) cpSync(join(root, name), join(source, name), { recursive: true })
  symlinkSync(join(root, "node_modules"), join(source, "node_modules"))
  const script = join(source, "scripts/build.ts")
  const ended = await ProgramRun.run(process.execPath, [script], { cwd: source, ...options })
  expect(ended).toEqual({ code: 0, stdout: "", stderr: "" })
  return { sealog: await pack(source, "."), client: await pack(source, "./dist/sealog-client") }
}

/** Packs the package in `folder` of a copy that is built. */
async function pack(source: string, folder: string): Promise<Tarball> {
  const ended = await run(source, "npm", "pack", folder, "--ignore-scripts", "--json", "--offline")
  expect(ended.code, ended.stderr).toBe(0)
  const [{ filename, files }] = JSON.parse(ended.stdout)
  return {
    path: join(source, filename),
    files: files.map(({ path }: { readonly path: string }) => path)
  }
}

export async function unpack({ path }: Tarball, folder: string): Promise<void> {
  mkdirSync(folder, { recursive: true })
  expect((await run(folder, "tar", "-xzf", path, "--strip-components=1")).code).toBe(0)
}

/** Links a dependency of the repository into a project's modules. */
export function link(project: string, name: string): void {
  const to = join(project, "node_modules", name)
  mkdirSync(dirname(to), { recursive: true })
  symlinkSync(join(root, "node_modules", name), to)
}
