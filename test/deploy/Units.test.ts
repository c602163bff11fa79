/** systemd accepts the units in `deploy/`, rates them as safe, and allows the system calls of a node. */
import { execFile, execFileSync } from "node:child_process"
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { basename, join } from "node:path"
import { promisify } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { sealog, serve, stop } from "../support/ProcessSealog.ts"
import * as StraceProcess from "../support/StraceProcess.ts"

const deploy = join(import.meta.dirname, "../../deploy")
const units = ["sealog.service", "sealog-backup.service", "sealog-backup.timer"]
const unit = join(deploy, units[0]!)
const run = promisify(execFile)

const manual = readFileSync(join(deploy, "../docs/operate/systemd.md"), "utf8")
/** The manual's drop-ins for a key service, a token and `systemd-creds`. */
const dropIns = Array.from(manual.matchAll(/^```ini\n([^`]+)/gm), ([, text]) => text!)

/** The KEK variables that have a value. A later line overrides an earlier line. */
const kekSourcesOf = (text: string): ReadonlyArray<string> => {
  const lines = text.matchAll(/^Environment="?SEALOG_KEK_(\w+)=(.*)/gm)
  const values = new Map(Array.from(lines, ([, name, value]) => [name!, value!]))
  return [...values.keys()].filter((name) => values.get(name) !== "")
}

const isThere = (command: string) => {
  try {
    return execFileSync("which", [command]).length > 0
  } catch {
    return false
  }
}

const temporary = Effect.acquireRelease(
  Effect.sync(() => mkdtempSync(join(tmpdir(), "sealog-unit-"))),
  (path) => Effect.sync(() => rmSync(path, { recursive: true, force: true }))
)

/** The system calls that the unit's filter includes, minus those that it excludes. */
const allowedCalls = Effect.gen(function* () {
  const { stdout } = yield* Effect.promise(() => run("systemd-analyze", ["syscall-filter"]))
  const sets = new Map<string, Array<string>>()
  for (const block of stdout.split(/\n(?=@)/)) {
    const [name, ...lines] = block.split("\n")
    const calls = lines.map((line) => line.trim()).filter((line) => !/^(#|$)/.test(line))
    sets.set(name!, calls)
  }
  const callsOf = (name: string): ReadonlyArray<string> =>
    name.startsWith("@") ? (sets.get(name) ?? []).flatMap(callsOf) : [name]
  const filters = [...readFileSync(unit, "utf8").matchAll(/^SystemCallFilter=(~?)(.+)$/gm)]
  const allowed = new Set(callsOf("@default"))
  for (const [, isTaken, names] of filters) {
    for (const call of names!.split(" ").flatMap(callsOf)) {
      if (isTaken === "~") allowed.delete(call)
      else allowed.add(call)
    }
  }
  return allowed
})

describe("the systemd units in deploy/", () => {
  it.live("pass the syntax check and the security threshold of systemd-analyze", (context) =>
    Effect.gen(function* () {
      if (!isThere("systemd-analyze")) return context.skip("there is no systemd-analyze here")
      const directory = yield* temporary
      const copies = units.map((name) => join(directory, name))
      for (const copy of copies) {
        const text = readFileSync(join(deploy, basename(copy)), "utf8")
        // The unit names the path where the manual installs the program, so use a program that exists here.
        writeFileSync(copy, text.replace(/^(ExecStart=)\/opt\S+/m, "$1/bin/true"))
      }
      const verified = yield* Effect.promise(() => run("systemd-analyze", ["verify", ...copies]))
      expect(verified.stderr).toBe("")
      for (const copy of copies.filter((path) => path.endsWith(".service"))) {
        const exposure = ["security", "--offline=true", "--threshold=20", copy]
        yield* Effect.promise(() => run("systemd-analyze", exposure))
      }
      for (const dropIn of dropIns) {
        for (const copy of copies.filter((path) => path.endsWith(".service"))) {
          mkdirSync(`${copy}.d`, { recursive: true })
          writeFileSync(`${copy}.d/kek.conf`, dropIn)
        }
        const { stderr } = yield* Effect.promise(() =>
          run("systemd-analyze", ["verify", ...copies])
        )
        expect(stderr).toBe("")
      }
    })
  )

  it.each(units.slice(0, 2))(
    "make %s wait for a disk at the real path, which the manual names",
    (name) => {
      const text = readFileSync(join(deploy, name), "utf8")
      const [, directory] = /^StateDirectory=(.+)/m.exec(text)!
      expect(text.split("\n")).toEqual(
        expect.arrayContaining(["DynamicUser=yes", `RequiresMountsFor=%S/private/${directory}`])
      )
      expect(manual).toContain(`\`/var/lib/private/${directory}\``)
    }
  )

  it("make systemd restart a node that the reload signal kills while it is still starting", () => {
    const text = readFileSync(unit, "utf8")
    const [, signal] = /^ExecReload=.*kill -(\w+)/m.exec(text)!
    expect(text.split("\n")).toContain(`RestartForceExitStatus=SIG${signal}`)
  })

  it.each(units.slice(0, 2))(
    "give %s exactly one KEK source, with any drop-in file of the manual",
    (name) => {
      const text = readFileSync(join(deploy, name), "utf8")
      expect(text).not.toMatch(/^ExecStart=.*--kek/m)
      const sources = ["", ...dropIns].map((dropIn) => kekSourcesOf(text + dropIn))
      expect(sources).toEqual([["FILE"], ["COMMAND"], ["PKCS11"], ["FILE"]])
      // Without such a line, systemd does not start the unit once the KEK file is gone.
      for (const dropIn of dropIns)
        expect(dropIn).toMatch(/^(SetCredential|LoadCredentialEncrypted)=kek:/m)
    }
  )

  StraceProcess.itTraced("allow every system call that a node makes", () =>
    Effect.gen(function* () {
      const directory = yield* temporary
      const traced = join(directory, "calls")
      const node = yield* serve({
        directory: join(directory, "data"),
        nodeName: "a",
        launch: StraceProcess.launch({ output: traced, calls: ["all"] })
      })
      yield* sealog("kv", "put", "a", "b", "--endpoint", node.address)
      yield* stop(node, "SIGTERM")
      const calls = new Set(
        [...readFileSync(traced, "utf8").matchAll(/^\d+ +(\w+)\(/gm)].map(([, call]) => call!)
      )
      const allowed = yield* allowedCalls
      // Only root calls `fchown`, to create a file for another user. The unit does not run as root.
      const refused = [...calls].filter((call) => !allowed.has(call) && call !== "fchown")
      expect(calls.size).toBeGreaterThan(40)
      expect(refused).toEqual([])
    })
  )
})
