/**
 * `prepare`: builds `dist/` when the package is installed from git (`npm install git+https://…`).
 *
 * npm also runs this script after every installation in a checkout, which needs no build. Only in that case
 * is npm's local prefix the current folder. Proof: `test/package/Package.test.ts`.
 */
import { spawnSync } from "node:child_process"

if (process.env.npm_config_local_prefix !== process.cwd()) {
  const { status } = spawnSync("node", ["scripts/build.ts"], { stdio: ["ignore", 2, 2] })
  process.exit(status ?? 1)
}
