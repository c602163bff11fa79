/** SPEC §8: only the owner can read the files in a data directory, however they were created. */
import { spawnSync } from "node:child_process"
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  statSync,
  writeFileSync
} from "node:fs"
import { mkdtemp, rm } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Process from "../../support/ProcessSealog.ts"

const temporaryDirectory = Effect.acquireRelease(
  Effect.promise(() => mkdtemp(join(tmpdir(), "sealog-modes-"))),
  (path) => Effect.promise(() => rm(path, { recursive: true, force: true }))
)

const nextTurn = Effect.callback<void>((resume) => void setImmediate(() => resume(Effect.void)))

const modeOf = (path: string) => (statSync(path).mode & 0o777).toString(8)

/** Returns the mode of every path below a directory, by name. */
const modesIn = (directory: string) =>
  Object.fromEntries(
    readdirSync(directory, { recursive: true, encoding: "utf8" })
      .sort()
      .map((name) => [name, modeOf(join(directory, name))])
  )

const module = new URL("../../../src/layers/storage/OwnerOnly.ts", import.meta.url).href

/** Fixes the permissions as another user, who may not be able to read the sources. */
const fixModesAs = (uid: number, directory: string): unknown => {
  const program = `
    import { mend } from ${JSON.stringify(module)}
    process.setgroups([])
    process.setuid(${uid})
    console.log(JSON.stringify(mend(["/log", "/log/data.mdb", "/state"].map((name) => process.argv[1] + name))))`
  const options = ["--input-type=module", "--eval", program, directory]
  const { stderr, stdout } = spawnSync(process.execPath, options, { encoding: "utf8" })
  return stderr === "" ? JSON.parse(stdout) : stderr
}

const ownModes = {
  BALLAST: "600",
  LOCK: "600",
  "NODE-KEY": "600",
  "PEER-KEYS": "600",
  log: "700",
  "log/data.mdb": "600",
  "log/lock.mdb": "600",
  state: "700",
  "state/0": "700",
  "state/0/data.mdb": "600",
  "state/0/lock.mdb": "600"
}

describe("a data directory", () => {
  it.live(
    "has its node's files set to mode 0600 at each start, even if other users may list the directory",
    () =>
      Effect.gen(function* () {
        const launch = { wrapper: ["sh", "-c", 'umask 0; exec "$0" "$@"'] }
        const options = { ...(yield* Process.fresh), ballastBytes: 4096, launch }
        const { directory } = options
        mkdirSync(directory)
        chmodSync(directory, 0o755)
        writeFileSync(join(directory, "notes"), "somebody else's")
        chmodSync(join(directory, "notes"), 0o644)
        const startAndStop = Effect.gen(function* () {
          const node = yield* Process.serve(options)
          while (!existsSync(join(directory, "BALLAST"))) yield* nextTurn
          expect((yield* Process.stop(node, "SIGTERM")).code).toBe(0)
          expect(modesIn(directory)).toEqual({ ...ownModes, notes: "644" })
          expect(modeOf(directory)).toBe("755")
        })
        yield* startAndStop
        // Earlier releases and copy tools leave these modes.
        for (const name of Object.keys(ownModes)) {
          chmodSync(join(directory, name), statSync(join(directory, name)).isFile() ? 0o664 : 0o755)
        }
        yield* startAndStop
      })
  )

  it.live(
    "that belongs to another user has a file reported as exposed only if the file's mode lets other users read it",
    (context) =>
      Effect.gen(function* () {
        if (process.getuid?.() !== 0) return context.skip("only root can give files to others")
        const directory = yield* temporaryDirectory
        const file = join(directory, "log", "data.mdb")
        mkdirSync(join(directory, "log"))
        writeFileSync(file, "")
        const [owner, other] = [1001, 1002]
        for (const path of [directory, join(directory, "log"), file]) chownSync(path, owner, owner)
        const modes = (inDirectory: number, inLog: number, inFile: number) => {
          chmodSync(directory, inDirectory)
          chmodSync(join(directory, "log"), inLog)
          chmodSync(file, inFile)
        }
        modes(0o755, 0o755, 0o644)
        expect(fixModesAs(other, directory)).toEqual([file])
        modes(0o755, 0o755, 0o600)
        expect(fixModesAs(other, directory)).toEqual([])
        modes(0o755, 0o755, 0o644)
        expect(fixModesAs(owner, directory)).toEqual([])
        expect([modeOf(join(directory, "log")), modeOf(file)]).toEqual(["700", "600"])
      })
  )
})
