import { execFileSync } from "node:child_process"
import { describe, expect, it } from "vitest"
import * as ShellCommand from "../../src/domain/ShellCommand.ts"

describe("ShellCommand", () => {
  it("quotes only the words that a shell would interpret", () => {
    const words = ["sealog", "member", "add", "n4=[::1]:7174", "--peer-listen", "n4.example:7174"]
    expect(ShellCommand.of(...words)).toBe(
      "sealog member add 'n4=[::1]:7174' --peer-listen n4.example:7174"
    )
  })

  it("keeps a name or a value that begins with a dash from becoming a flag", () => {
    expect(ShellCommand.withName("member add", "-n=[::1]:1")).toBe("member add -- '-n=[::1]:1'")
    expect(ShellCommand.withName("member remove", "n-1")).toBe("member remove n-1")
    expect(["-n", "n"].map((name) => ShellCommand.flag("--name", name))).toEqual([
      "--name=-n",
      "--name n"
    ])
  })

  it.each(["$(id)", "`id`", "a b", "it's", "a;b", "", "*", "~", "#", "a\\b", '"', "!x"])(
    "quotes the argument %j so that a shell reads it unchanged, as one word",
    (text) => {
      const printed = execFileSync("sh", ["-c", `printf '%s|' ${ShellCommand.of(text, "end")}`])
      expect(printed.toString()).toBe(`${text}|end|`)
    }
  )
})
