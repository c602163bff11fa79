/**
 * `prepare`: builds `dist/` for whoever installs the repository itself (`npm install git+https://…`).
 *
 * npm runs it after every installation in a checkout too, which needs no build; only there it is this
 * very folder that is installed into. Proof: `test/package/Package.test.ts`.
 */
import { spawnSync } from "node:child_process"

if (process.env.npm_config_local_prefix !== process.cwd()) {
  const { status } = spawnSync("node", ["scripts/build.ts"], { stdio: ["ignore", 2, 2] })
  process.exit(status ?? 1)
}
