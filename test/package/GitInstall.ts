/**
 * `npm install git+…`: the repository itself as a dependency of another project. Uses npm and its registry,
 * as every installation does. Proof: `test/package/Package.test.ts`.
 */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join, relative } from "node:path"
import { pathToFileURL } from "node:url"
import { expect } from "vitest"
import * as Consumer from "./Consumer.ts"

const { root, run } = Consumer
const notOfTheRepository = /^(node_modules|dist|data|coverage|\.git|\.setup-lock)$/

/**
 * npm installs all development dependencies, to build with them. Without these it is done sooner. The tests
 * have `node` on their path.
 */
const notForBuilding = [
  ...["@biomejs/biome", "@effect/vitest", "@noble/ciphers", "kubernetes-models"],
  ...["node", "playwright-core", "vitest", "yaml"]
]

export const reachesRegistry = async (): Promise<boolean> => {
  const ping = await run(root, "npm", "ping", "--fetch-retries=0", "--fetch-timeout=10000")
  return ping.code === 0
}

/** Returns the folder of the project, which is in this one. */
export async function install(folder: string): Promise<string> {
  const repository = join(folder, "repository")
  cpSync(root, repository, {
    recursive: true,
    filter: (path) => !notOfTheRepository.test(relative(root, path))
  })
  const path = join(repository, "package.json")
  const { devDependencies, ...manifest } = JSON.parse(readFileSync(path, "utf8"))
  for (const name of notForBuilding) delete devDependencies[name]
  writeFileSync(path, JSON.stringify({ ...manifest, devDependencies }))
  const who = ["-c", "user.name=test", "-c", "user.email=test@localhost"]
  for (const command of [
    ["init", "-q"],
    ["add", "-A"],
    [...who, "commit", "-q", "-m", "all"]
  ]) {
    expect(await run(repository, "git", ...command)).toMatchObject({ code: 0 })
  }

  const project = join(folder, "project")
  mkdirSync(project)
  writeFileSync(join(project, "package.json"), JSON.stringify({ type: "module" }))
  const address = `git+${pathToFileURL(repository)}`
  const installed = await run(project, "npm", "install", "--prefer-offline", "--no-audit", address)
  expect(installed.code, installed.stderr).toBe(0)
  return project
}
