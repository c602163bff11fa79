/**
 * `npm run -s verify -- versions [lowest|newest]`: type-checks and tests the library with the lowest and the
 * newest versions of Node and of the peer dependencies that `package.json` supports.
 *
 * Each set of versions is installed from the npm registry into a copy of the checkout. The last lines say
 * `lowest: … passed` or `failed`. The exit code is 0 only if nothing failed.
 */
import { spawnSync } from "node:child_process"
import { cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { delimiter, join, relative } from "node:path"
import * as Argument from "effect/cli/Argument"
import * as ScriptCommand from "../ScriptCommand.ts"

const root = join(import.meta.dirname, "../..")
const { engines, peerDependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"))
/** The native addon for hardware tokens is left out, because `.ci/run` tests its lowest version. */
const peers = Object.entries<string>(peerDependencies).filter(([name]) => name !== "pkcs11js")
/** Returns all three numbers, because npm takes `22` for the newest 22.x. */
const lowestOf = (range: string) => `${range.replace(/^(\^|>=)/, "")}.0.0`.split(".", 3).join(".")

/** The tests need `@effect/vitest`, whose version must match `effect`. */
const sets: Readonly<Record<string, ReadonlyArray<string>>> = {
  lowest: [
    `node@${lowestOf(engines.node)}`,
    "@effect/vitest@~4.0",
    // A program may use older types of Node, but the sources and Vite do not work with the oldest.
    ...peers.map(
      ([name, range]) => `${name}@${lowestOf(name === "@types/node" ? engines.node : range)}`
    )
  ],
  newest: ["node@24", "@effect/vitest@4", ...peers.map(([name, range]) => `${name}@${range}`)]
}

/** The tests of what an embedding program uses. The command is left out: it bundles its own `effect`. */
const tests = [
  ...["examples/", "package/Package", "layers/node/", "layers/encryption/cutover/Cutover.test"],
  ...["layers/store/Replica", "layers/store/KvStore", "layers/storage/LmdbStores"],
  "layers/encryption/keys/EncryptionAdmin.test",
  ...["layers/library/values/", "layers/library/locks/", "layers/library/effect-cluster/"],
  "layers/replication/postgres/"
].map((name) => `test/${name}`)
const notCopied = /^(node_modules|dist|data|coverage|\.git|\.setup-lock)$/

function passes(packages: ReadonlyArray<string>): boolean {
  const copy = mkdtempSync(join(tmpdir(), "sealog-versions-"))
  const bin = join(copy, "node_modules/.bin")
  const run = (command: string, ...args: ReadonlyArray<string>) =>
    spawnSync(command, args, {
      cwd: copy,
      env: { ...process.env, PATH: `${bin}${delimiter}${process.env.PATH}` },
      stdio: "inherit"
    }).status === 0
  try {
    const filter = (path: string) => !notCopied.test(relative(root, path))
    cpSync(root, copy, { recursive: true, filter })
    const install = ["install", "--save-dev", "--prefer-offline", "--no-audit", ...packages]
    if (!run("npm", ...install) || !run("node", "--version")) return false
    const isTyped = run("tsc", "-p", "tsconfig.build.json", "--noEmit")
    return run("vitest", "run", ...tests) && isTyped
  } finally {
    rmSync(copy, { recursive: true, force: true })
  }
}

const { chosen } = await ScriptCommand.parse("versions", {
  chosen: Argument.Literals("set", Object.keys(sets)).pipe(
    Argument.withDescription("`lowest` or `newest`; both by default"),
    Argument.variadic()
  )
})
const setNames = chosen.length > 0 ? chosen : Object.keys(sets)
const verdicts = setNames.map((name) => {
  const packages = sets[name]!
  return { line: `${name}: ${packages.join(" ")}`, isGood: passes(packages) }
})
for (const { isGood, line } of verdicts) console.log(`${line} ${isGood ? "passed" : "failed"}`)
process.exit(verdicts.every(({ isGood }) => isGood) ? 0 : 1)
