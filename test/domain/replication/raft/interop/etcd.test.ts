/**
 * Runs etcd's own scripts on this core and compares them stanza by stanza. The scripts are not part of this
 * repository. `RAFT_TESTDATA` names a folder that holds `quorum`, `confchange` and `interaction`, copied from
 * `quorum/testdata`, `confchange/testdata` and `testdata` of etcd-io/raft. This test accepts no skipped
 * stanza, so omit the scripts that need a feature in `LeftOut.ts`. `npm run verify -- interop` runs the whole
 * folders (docs/internals/testing.md).
 */
import { describe, expect, it } from "vitest"
import * as Folder from "./Folder.ts"

const folder = process.env.RAFT_TESTDATA
const files = folder === undefined ? [] : Folder.filesOf(folder)

describe("etcd's Raft test scripts", () => {
  it("are found in the folder that RAFT_TESTDATA names", (context) => {
    context.skip(folder === undefined, "RAFT_TESTDATA is not set; see docs/internals/testing.md")
    expect(files, `the scripts in ${folder}`).not.toEqual([])
  })

  it.for(files)("produce their expected output on this Raft core: $name", (file) => {
    const stanzas = Folder.run(file)
    expect(stanzas.length).toBeGreaterThan(0)
    for (const { line, reason, verdict } of stanzas) {
      expect({ line, verdict, reason }).toEqual({ line, verdict: "passed", reason: "" })
    }
  })
})
