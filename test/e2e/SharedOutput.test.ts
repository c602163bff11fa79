/** A backup whose stdout and stderr are one file or pipe, and the rescue of a file that holds messages. */
import { execFileSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { Ended } from "../../scripts/processes/NodeProcess.ts"
import { kekValue } from "../support/MemoryNode.ts"
import * as Process from "../support/ProcessSealog.ts"
import { servedNode } from "../support/ServedNode.ts"

const setUp = Effect.gen(function* () {
  const to = ["--endpoint", (yield* servedNode).address]
  const directory = yield* Process.temporaryDirectory
  const at = (name: string) => join(directory, name)
  writeFileSync(at("kek"), Buffer.alloc(32, kekValue), { mode: 0o600 })
  yield* Process.succeed("kv", "put", "key", "value", ...to)
  /** Runs the command in a shell, after the shell's commands in `prepare`. */
  const run = (line: ReadonlyArray<string>, redirection: string, prepare = "") => {
    const wrapper = [
      "bash",
      "-o",
      "pipefail",
      "-c",
      `cd ${directory}; ${prepare} "$@" ${redirection}`,
      "-"
    ]
    return Effect.flatMap(Process.start(line, { wrapper }), ({ end }) => end)
  }
  /** Follows the advice of a refusal, and replaces FILE with the result. */
  const rescue = ({ stderr }: Ended) => {
    const [, advice] = /`([^`]* FILE > NEW)`/.exec(stderr)!
    execFileSync("sh", ["-c", `${advice} && mv NEW FILE`], { cwd: directory })
  }
  const text = () => readFileSync(at("FILE"), "latin1")
  return { at, rescue, run, text, to }
})

/** An empty `--config` draws a warning before the command runs. */
const warned = ["--config", ""]
const save = ["snapshot", "save", "--out", "-"]

describe("`snapshot save --out -`", () => {
  it.live.each([">FILE 2>&1", ">FILE 2>FILE", "2>&1 | cat >FILE"])(
    "writes neither its summary nor a warning into the snapshot with %s",
    (redirection) =>
      Effect.gen(function* () {
        const { at, run, to } = yield* setUp
        const line = [...save, ...to, ...warned, "--log-level", "debug"]
        expect((yield* run(line, redirection)).code).toBe(0)
        yield* Process.succeed("snapshot", "verify", at("FILE"), "--kek-file", at("kek"))
      })
  )

  it.live("gives the message of a failure, after the warnings, on a shared stream", () =>
    Effect.gen(function* () {
      const { at, run, text } = yield* setUp
      const line = [...save, "--endpoint", at("SOCKET"), ...warned]
      expect((yield* run(line, ">FILE 2>&1")).code).toBe(1)
      expect(text()).toMatch(/^sealog: .*--config is empty.*\nsealog: .*\(EndpointUnreachable\)\n$/)
      expect((yield* run([...save, "--no-such-flag"], ">FILE 2>&1")).code).toBe(1)
      expect(text()).toMatch(/^sealog: .*--no-such-flag.*\n$/)
    })
  )

  it.live("prints its messages on a separate stderr, and a file that holds them is rescued", () =>
    Effect.gen(function* () {
      const { at, rescue, run, text, to } = yield* setUp
      const { stderr } = yield* run([...save, ...to, ...warned], ">FILE")
      const [warning, summary] = stderr.split("\n")
      expect([warning, summary]).toEqual([
        expect.stringContaining("--config is empty"),
        expect.stringContaining("saved revision")
      ])
      const snapshot = text()
      writeFileSync(at("FILE"), `${warning}\n${snapshot}${summary}\n`, "latin1")
      const restore = Process.sealog(
        ...["snapshot", "restore", at("FILE"), "--kek-file", at("kek")],
        ...["--data-dir", at("data"), "--name", "n1"]
      )
      for (const reason of [/notASnapshot/, /afterEnd/]) {
        const refusal = yield* restore
        Process.assertRefused(refusal, reason)
        rescue(refusal)
      }
      expect(text()).toBe(snapshot)
      expect((yield* restore).code).toBe(0)
    })
  )
})

describe("`kv export` to a shared stream", () => {
  it.live("omits its summary, but reports a key that it left out, and that file is rescued", () =>
    Effect.gen(function* () {
      const { at, rescue, run, text, to } = yield* setUp
      const importation = Process.sealog("kv", "import", at("FILE"), ...to)
      expect((yield* run(["kv", "export", ...to], ">FILE 2>&1")).code).toBe(0)
      expect((yield* importation).code).toBe(0)
      const lease = (yield* Process.succeed("lease", "grant", "600", ...to)).trim()
      yield* Process.succeed("kv", "put", "leased", "value", "--lease", lease, ...to)
      for (const flags of [[], warned]) {
        yield* run(["kv", "export", ...to, ...flags], "2>&1 | cat >FILE")
        expect(text()).toMatch(/\}\nsealog: skipped 1 leased keys[^\n]*\n$/)
        rescue(yield* importation)
        expect((yield* importation).stdout).toMatch(/^imported 1 pair,/)
      }
    })
  )
})

it.live("a backup to /dev/stdout, or to the file of stdout, fails, because that file exists", () =>
  Effect.gen(function* () {
    const { run, text, to } = yield* setUp
    for (const line of [
      "snapshot save --out /dev/stdout",
      "kv export --out /dev/fd/1",
      "snapshot save --out FILE"
    ]) {
      expect((yield* run([...line.split(" "), ...to], ">FILE 2>&1")).code).toBe(1)
      expect(text()).toMatch(/^sealog: .*exists.*\n$/)
    }
  })
)

describe("`slot add --recovery`", () => {
  it.live("fails if its stdout is a closed pipe, and says whether the slot was added", () =>
    Effect.gen(function* () {
      const { run, to } = yield* setUp
      yield* Process.succeed("encryption", "enable-storage-envelope", ...to)
      const add = ["encryption", "slot", "add", "safe", "--recovery", ...to]
      const slots = Process.succeed("encryption", "slot", "list", ...to)
      const closedPipe = ">&3"
      const prepare = "exec 3> >(:); wait $!;"
      Process.assertRefused(
        yield* run(add, closedPipe, prepare),
        /no slot was added \(OutputFailure\)/
      )
      expect(yield* slots).not.toContain("safe")
      Process.assertRefused(yield* run([...add, "--json"], closedPipe, prepare), /slot remove safe/)
      expect(yield* slots).toContain("safe")
    })
  )
})
