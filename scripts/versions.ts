/**
 * `npm run -s versions [-- lowest|newest]`: the library's types and tests with the lowest and with the newest
 * versions that `package.json` promises to work with, of Node, `effect` and `@effect/platform-node`.
 *
 * Each is installed in a copy of the checkout, from the registry of npm. The last lines say
 * `lowest: … passed` or `failed`; exit code 0 only if nothing failed.
 */
import { spawnSync } from "node:child_process"
import { cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { delimiter, join, relative } from "node:path"

const root = join(import.meta.dirname, "..")
const { engines, peerDependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"))
/** Without the optional packages for a token and a database. */
const peers = Object.entries<string>(peerDependencies).filter(
  ([name]) => name !== "pkcs11js" && name !== "@effect/sql-pg"
)
const lowestOf = (range: string) => range.replace(/^(\^|>=)/, "").replace(/^\d+\.\d+$/, "$&.0")

/** `@effect/vitest` and `@effect/sql-pg` are for tests and benches; newer ones want a newer `effect`. */
const sets: Readonly<Record<string, ReadonlyArray<string>>> = {
  lowest: [
    `node@${lowestOf(engines.node)}`,
    "@effect/vitest@~4.0",
    "@effect/sql-pg@~4.0",
    ...peers.map(([name, range]) => `${name}@${lowestOf(range)}`)
  ],
  newest: [
    "node@24",
    "@effect/vitest@4",
    "@effect/sql-pg@4",
    ...peers.map(([name, range]) => `${name}@${range}`)
  ]
}

/** What a program with a node inside it uses; the command has its own `effect` with it. */
const tests = [
  ...["examples/", "package/Package", "layers/node/", "layers/cutover/Cutover.test"],
  ...["layers/requests/Replica", "layers/requests/KvStore", "layers/storage/LmdbStores"],
  "layers/encryption/EncryptionAdmin.test",
  ...["layers/program/", "layers/locks/", "layers/effect-cluster/"],
  "layers/database-log/"
].map((name) => `test/${name}`)
const notCopied = /^(node_modules|dist|data|coverage|\.git|\.setup-lock)$/

function passes(packages: ReadonlyArray<string>): boolean {
  const copy = mkdtempSync(join(tmpdir(), "sealog-versions-"))
  const bin = join(copy, "node_modules/.bin")
  const run = (command: string, ...given: ReadonlyArray<string>) =>
    spawnSync(command, given, {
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

const asked = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(sets)
const unknown = asked.filter((name) => sets[name] === undefined)
if (unknown.length > 0) {
  console.error(`versions: ${unknown.join()} is neither lowest nor newest`)
  process.exit(1)
}
const verdicts = asked.map((name) => {
  const packages = sets[name]!
  return { line: `${name}: ${packages.join(" ")}`, isGood: passes(packages) }
})
for (const { isGood, line } of verdicts) console.log(`${line} ${isGood ? "passed" : "failed"}`)
process.exit(verdicts.every(({ isGood }) => isGood) ? 0 : 1)
