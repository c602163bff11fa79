/**
 * Runs etcd's own scripts on this core and compares them stanza by stanza. The scripts are not part of this
 * repository. `RAFT_TESTDATA` names a folder that holds `quorum`, `confchange` and `interaction`, copied from
 * `quorum/testdata`, `confchange/testdata` and `testdata` of etcd-io/raft. This test accepts no skipped
 * stanza, so omit the scripts that need a feature in `LeftOut.ts`. `npm run interop` runs the whole folders
 * (docs/internals/testing.md).
 */
import { describe, expect, it } from "vitest"
import * as Folder from "./Folder.ts"

const folder = Folder.defaultFolder()
const files = Folder.filesOf(folder)

describe("etcd's scripts", () => {
  if (files.length === 0) {
    it("are not there", (context) => context.skip(`no scripts in ${folder}`))
  }

  it.for(files)("$name", (file) => {
    const stanzas = Folder.run(file)
    expect(stanzas.length).toBeGreaterThan(0)
    for (const { line, reason, verdict } of stanzas) {
      expect({ line, verdict, reason }).toEqual({ line, verdict: "passed", reason: "" })
    }
  })
})
