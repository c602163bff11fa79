/**
 * `npm run verify -- interop --dir D`: runs a folder of etcd's test scripts on this project's Raft core.
 *
 * Prints each failed or skipped stanza with its file, line and reason. The last line is
 * `files N passed, stanzas N passed, N failed, N skipped`. The exit code is 0 only if there were stanzas and
 * none failed. Proof: `test/domain/replication/raft/interop/Script.test.ts`, `etcd.test.ts`.
 */
import * as Config from "effect/Config"
import * as Flag from "effect/cli/Flag"
import * as Folder from "../../test/domain/replication/raft/interop/Folder.ts"
import * as ScriptCommand from "../ScriptCommand.ts"

const values = await ScriptCommand.parse("interop", {
  dir: Flag.String("dir").pipe(Flag.withFallbackConfig(Config.String("RAFT_TESTDATA")))
})
const folder = values.dir

const counts = { passed: 0, failed: 0, skipped: 0 }
let filesPassed = 0
for (const file of Folder.filesOf(folder)) {
  const stanzas = Folder.run(file)
  for (const { command, line, reason, verdict } of stanzas) {
    counts[verdict] += 1
    if (verdict !== "passed") console.log(`${verdict} ${file.name}:${line} ${command}: ${reason}`)
  }
  if (stanzas.length > 0 && stanzas.every(({ verdict }) => verdict === "passed")) filesPassed += 1
}
const { failed, passed, skipped } = counts
if (passed + failed + skipped === 0) console.log(`there is no script in ${folder}`)
console.log(
  `files ${filesPassed} passed, stanzas ${passed} passed, ${failed} failed, ${skipped} skipped`
)
process.exitCode = failed === 0 && passed + skipped > 0 ? 0 : 1
