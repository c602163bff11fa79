/** SPEC §17: a command that may not use a data directory names the path and the remedy. */
import { execFileSync, spawnSync } from "node:child_process"
import { chmodSync, chownSync, cpSync, mkdirSync, readFileSync, realpathSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { hangMillis } from "../../../scripts/processes/HangGuard.ts"
import type { Ended } from "../../../scripts/processes/NodeProcess.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import * as RestoreSources from "../../support/RestoreSources.ts"

/** Without these capabilities, root is an ordinary user, but can still read the sources. */
const asUser = ["--bounding-set=-dac_override,-dac_read_search,-fowner", process.execPath]
const canDrop = process.getuid?.() === 0 && spawnSync("setpriv", [...asUser, "-v"]).status === 0
const reason = "only root can give files to another user, and it needs `setpriv` to lose its rights"

const runAll = (lines: ReadonlyArray<ReadonlyArray<string>>): ReadonlyArray<Ended> => {
  const program = [join(import.meta.dirname, "RunCommands.ts"), JSON.stringify(lines)]
  // For a new node, `serve` would refuse this variable instead.
  const env = { ...process.env, SEALOG_UNKNOWN: "1" }
  const options = { encoding: "utf8", env, timeout: hangMillis } as const
  return JSON.parse(execFileSync("setpriv", [...asUser, ...program], options))
}

const giveAway = (path: string, mode: number): void => {
  chownSync(path, 4321, 4321)
  chmodSync(path, mode)
}

type Command = "dump" | "recover" | "report" | "restore" | "serve" | "verify"
const failure = "DataDirectoryFailure"
const hidden = { dump: "NoNodeInDirectory", recover: "NoNodeInDirectory", serve: failure }
const unusable = { dump: failure, recover: failure, serve: failure }

/** The path that another user owns, its mode, and the error of each command. A report only warns. */
const cases: ReadonlyArray<readonly [string, number, Partial<Record<Command, string>>]> = [
  ["..", 0o700, { ...hidden, restore: failure, report: "warning" }],
  [".", 0o700, { ...hidden, restore: failure, report: "warning", verify: "NoNodeInDirectory" }],
  [".", 0o755, { serve: "FileSystemNotDurable" }],
  ["LOCK", 0o600, { ...unusable, verify: failure }],
  ["log", 0o700, unusable],
  ["log", 0o744, unusable],
  ["log/data.mdb", 0o644, { dump: failure, serve: failure }],
  ["log/lock.mdb", 0o600, unusable],
  ["state", 0o700, unusable],
  ["state/0", 0o744, unusable],
  ["NODE-KEY", 0o600, { recover: failure, serve: failure }]
]

const setUp = Effect.gen(function* () {
  const { file, kekFile, survivor } = yield* RestoreSources.make
  const root = realpathSync(yield* temporaryDirectory)
  const copyTo = (name: string): string => {
    cpSync(survivor, join(root, name, "data"), { recursive: true })
    return join(root, name, "data")
  }
  const kek = ["--kek-file", kekFile]
  const lineOf = (command: Command, directory: string, out: string) => [
    ...{
      dump: ["sidecar", "dump"],
      recover: ["recover", "--into", out, ...kek],
      report: ["report", "--out", out],
      restore: ["snapshot", "restore", file, "--name", "n1", ...kek],
      serve: ["serve", "--name", "n1", "--listen", "127.0.0.1:0", ...kek],
      verify: ["encryption", "recovery", "verify", ...kek]
    }[command],
    ...["--data-dir", directory]
  ]
  return { copyTo, lineOf, root }
})

it.live("each command names the path of another user, and the remedy", (context) =>
  Effect.gen(function* () {
    if (!canDrop) return context.skip(reason)
    const { copyTo, lineOf, root } = yield* setUp
    const runs = cases.flatMap(([name, mode, errors], at) => {
      const directory = copyTo(`${at}`)
      giveAway(join(directory, name), mode)
      return Object.entries(errors).map(([command, error]) => ({
        title: `${command} with ${name} at ${mode.toString(8)}`,
        line: lineOf(command as Command, directory, join(root, `${at}-${command}`)),
        path: name === ".." ? directory : join(directory, name),
        directory,
        error
      }))
    })
    const results = runAll(runs.map(({ line }) => line))
    for (const [at, { directory, error, path, title }] of runs.entries()) {
      const { code, stderr } = results[at]!
      const [finding] = stderr.split("; check the owner")
      expect.soft(finding!.split("cannot be used").at(-1), title).toContain(path)
      for (const text of ["permission denied", `chown -R NODE_USER ${directory}`, error])
        expect.soft(stderr, title).toContain(text)
      expect.soft(code, title).toBe(error === "warning" ? 0 : 1)
    }
  })
)

it.live("a report lists the files of a volume whose lost+found belongs to root", (context) =>
  Effect.gen(function* () {
    if (!canDrop) return context.skip(reason)
    const { copyTo, lineOf, root } = yield* setUp
    const [directory, out] = [copyTo("volume"), join(root, "report")]
    mkdirSync(join(directory, "lost+found"))
    giveAway(join(directory, "lost+found"), 0o700)
    expect(runAll([lineOf("report", directory, out)])).toMatchObject([{ code: 0 }])
    expect(readFileSync(out, "utf8")).toContain("log/data.mdb")
  })
)

it.live("a command that may not reach a node's socket says who can", (context) =>
  Effect.gen(function* () {
    if (!canDrop) return context.skip(reason)
    const directory = yield* temporaryDirectory
    giveAway(directory, 0o700)
    expect(runAll([["status", "--endpoint", join(directory, "SOCKET")]])).toMatchObject([
      { code: 1, stderr: expect.stringMatching(/as the node's user \(EndpointUnreachable\)/) }
    ])
  })
)
