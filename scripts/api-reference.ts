/**
 * `npm run -s api-reference`: writes the API reference as HTML, and prints the path of its first page.
 *
 * TypeDoc does not support the project's TypeScript, so the first run installs TypeDoc with a TypeScript of
 * its own in `scripts/api-reference/`. It fails if an export has no JSDoc, or if a JSDoc has a broken link.
 */
import { spawnSync } from "node:child_process"
import { join } from "node:path"
import * as LockedTool from "../test/support/LockedTool.ts"
import * as ScriptCommand from "./ScriptCommand.ts"

await ScriptCommand.parse("api-reference", {})
const directory = join(import.meta.dirname, "api-reference")
const typedoc = { directory, command: "typedoc" }

LockedTool.install(typedoc)
// TypeDoc's messages go to stderr, so that stdout holds only the path.
const { status } = spawnSync(process.execPath, [LockedTool.pathOf(typedoc)], {
  cwd: directory,
  stdio: ["ignore", 2, 2]
})
if (status === 0) console.log(join(directory, "html", "index.html"))
else process.exitCode = 1
