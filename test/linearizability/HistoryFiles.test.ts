/** Tests the parsers of both history formats, and the checker on histories with known verdicts. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import * as EventLines from "./EventLines.ts"
import * as HistoryFiles from "./HistoryFiles.ts"
import * as JepsenLog from "./JepsenLog.ts"

const log = (...events: ReadonlyArray<string>) =>
  events.map((event) => `INFO  jepsen.util - ${event}\n`).join("")

const rightLog = log("0\t:invoke\t:write\t1", "0\t:ok\t:write\t1", "1\t:invoke\t:read\tnil").concat(
  log("1\t:ok\t:read\t1")
)
const staleLog = rightLog.replace(":read\t1", ":read\tnil")
const rightLines = `{:process 0, :type :invoke, :f :put, :key "k", :value "v"}
{:process 0, :type :ok, :f :put, :key "k", :value "v"}
{:process 0, :type :invoke, :f :get, :key "k", :value nil}
{:process 0, :type :ok, :f :get, :key "k", :value "v"}
`

describe("the parser of Jepsen logs", () => {
  it("pairs each invocation with its result, and drops a read that timed out", () => {
    const text = log(
      "0\t:invoke\t:read\tnil",
      "1\t:invoke\t:cas\t[1 2]",
      "0\t:ok\t:read\tnil",
      "1\t:fail\t:cas\t[1 2]",
      "1\t:invoke\t:write\t3",
      "0\t:invoke\t:cas\t[3 4]",
      "1\t:info\t:write\t:timed-out",
      "0\t:ok\t:cas\t[3 4]",
      "2\t:invoke\t:read\tnil",
      "2\t:fail\t:read\t:timed-out",
      "3\t:invoke\t:write\t5"
    )
    const call = (
      client: string,
      invokedAt: number,
      input: object,
      at?: number,
      output?: object
    ) => ({
      client,
      input,
      invokedAt,
      returned: at === undefined ? undefined : { at, output }
    })
    expect(JepsenLog.parse(text)).toEqual([
      call("0", 1, { _tag: "Read" }, 3, { _tag: "Value", value: undefined }),
      call("1", 2, { _tag: "CompareAndSet", expected: 1, value: 2 }, 4, {
        _tag: "Compared",
        isSet: false
      }),
      call("1", 5, { _tag: "Write", value: 3 }),
      call("0", 6, { _tag: "CompareAndSet", expected: 3, value: 4 }, 8, {
        _tag: "Compared",
        isSet: true
      }),
      call("3", 11, { _tag: "Write", value: 5 })
    ])
  })

  it.each([
    ["a line that is not an event", "INFO  jepsen.core - starting\n"],
    ["an unknown operation", log("0\t:invoke\t:swap\t1")],
    ["an unknown event type", log("0\t:invoke\t:read\tnil", "0\t:maybe\t:read\tnil")],
    ["a value that is not a number", log("0\t:invoke\t:write\tone")],
    ["an answer without a call", log("0\t:ok\t:read\tnil")],
    ["an answer to another operation", log("0\t:invoke\t:read\tnil", "0\t:ok\t:write\t1")],
    [
      "a write that returns a different value than it sent",
      log("0\t:invoke\t:write\t1", "0\t:ok\t:write\t2")
    ],
    ["two concurrent calls of one process", log("0\t:invoke\t:read\tnil", "0\t:invoke\t:read\tnil")]
  ])("throws with the line number on malformed input: %s", (_name, text) => {
    expect(() => JepsenLog.parse(text)).toThrow(/^line \d+ /)
  })
})

describe("the parser of histories in porcupine's format", () => {
  it("pairs each invocation with its result", () => {
    expect(EventLines.parse(rightLines)).toEqual([
      {
        client: "0",
        input: { _tag: "Put", key: "k", value: "v" },
        invokedAt: 1,
        returned: { at: 2, output: { _tag: "Done" } }
      },
      {
        client: "0",
        input: { _tag: "Get", key: "k" },
        invokedAt: 3,
        returned: { at: 4, output: { _tag: "Value", value: "v" } }
      }
    ])
  })

  it("unescapes quotes and backslashes in a string", () => {
    const text = rightLines.replaceAll('"v"', '"a \\"b\\" \\\\ c"')
    expect(EventLines.parse(text)[0]?.input).toMatchObject({ value: 'a "b" \\ c' })
  })

  it("keeps a call with an unknown outcome as never returned, and drops a failed call", () => {
    const text = rightLines.replace(":type :ok, :f :put", ":type :info, :f :put")
    expect(EventLines.parse(text)[0]?.returned).toBeUndefined()
    expect(EventLines.parse(text.replace(":type :info", ":type :fail"))).toHaveLength(1)
  })

  it.each([
    ["a line that is not an event", "{:process 0}\n"],
    ["a get that is invoked with a value", rightLines.replace(":value nil", ':value "v"')],
    [
      "a result for a different key than the call's",
      rightLines.replace('get, :key "k", :value "v"', 'get, :key "l", :value "v"')
    ],
    ["an answer without a value", rightLines.replace(/"v"\}\n$/, "nil}\n")],
    ["a write that returns a different value than it sent", rightLines.replace('"v"', '"w"')],
    ["a malformed string", rightLines.replaceAll('"v"', '"\\q"')]
  ])("throws with the line number on malformed input: %s", (_name, text) => {
    expect(() => EventLines.parse(text)).toThrow(/^line \d+ /)
  })
})

/** Creates a folder with these files, and removes it when the test ends. */
const folderOf = (files: Record<string, string>): string => {
  const folder = mkdtempSync(join(tmpdir(), "sealog-histories-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), text)
  }
  return folder
}

describe("the linearizability check of a folder of history files", () => {
  it("takes the expected verdicts from file names and verdicts.json, for Jepsen and porcupine files", () => {
    const folder = folderOf({
      "README.md": "what this is",
      "a/one-ok.txt": rightLines,
      "a/two-bad.txt": rightLog,
      "b/three.log": staleLog,
      "b/four.log": rightLog,
      "b/verdicts.json": '{"three.log": false, "four.log": true}'
    })
    const results = HistoryFiles.filesOf(folder).map((name) => [
      name,
      HistoryFiles.judge(folder, name)._tag
    ])
    expect(results).toEqual([
      ["a/one-ok.txt", "Right"],
      ["a/two-bad.txt", "Wrong"],
      ["b/four.log", "Right"],
      ["b/three.log", "Right"]
    ])
  })

  it.each([
    ["a file in an unknown format", { "x-ok.txt": "once upon a time" }, /known history format/],
    ["an empty file", { "x-ok.txt": "" }, /known history format/],
    ["a truncated file", { "x-ok.txt": rightLog.slice(0, -20) }, /^line 4 /],
    ["a file without an expected verdict", { "x.txt": rightLines }, /no expected verdict/],
    ["a verdict for a missing file", { "verdicts.json": '{"x.log": true}' }, /ENOENT/]
  ])("reports a history as unreadable: %s", (_name, files, why) => {
    const folder = folderOf(files as unknown as Record<string, string>)
    const findings = HistoryFiles.filesOf(folder).map((name) => HistoryFiles.judge(folder, name))
    expect(findings).toEqual([{ _tag: "Unreadable", why: expect.stringMatching(why) }])
  })

  it("throws if the file of expected verdicts, verdicts.json, is invalid", () => {
    expect(() => HistoryFiles.filesOf(folderOf({ "verdicts.json": '{"x": 1}' }))).toThrow(
      /not a table/
    )
  })
})

describe("the external histories that test the linearizability checker", () => {
  const folder = process.env.HISTORIES
  const files = folder === undefined ? [] : HistoryFiles.filesOf(folder)

  it("exist in the folder that the environment variable HISTORIES names", (context) => {
    context.skip(folder === undefined, "HISTORIES is not set; see docs/internals/testing.md")
    expect(files, `the histories in ${folder}`).not.toEqual([])
  })

  it.for(files)("each get their expected verdict: %s", (name) => {
    expect(HistoryFiles.judge(folder!, name)).toMatchObject({ _tag: "Right" })
  })
})
