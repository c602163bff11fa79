/**
 * Runs `npm start` as a user would: three real nodes, a write through a follower, a killed node that comes
 * back, Ctrl-C, and a reset.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process"
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import { isFree } from "../../scripts/processes/KeptPort.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import { Scanner } from "../../scripts/processes/Scanner.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as LoadWarnings from "../support/LoadWarnings.ts"
import * as Process from "../support/ProcessSealog.ts"

const program = BuiltPrograms.pathOf("scripts/start.ts")

/** A running `npm start`, and its output so far. */
class Running {
  output = ""
  code: number | null | undefined = undefined
  readonly child: ChildProcess

  constructor(args: ReadonlyArray<string>) {
    this.child = spawn(process.execPath, [program, ...args], { stdio: "pipe" })
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream?.setEncoding("utf8").on("data", (text) => {
        this.output += text
        this.child.emit("progress")
      })
    }
    this.child.once("close", (code) => {
      this.code = code
      this.child.emit("progress")
    })
  }

  /** Waits for the condition, checking it after each output and at exit. Dies if the process exits first. */
  private once(condition: () => boolean): Effect.Effect<void> {
    return Effect.callback((resume) => {
      const check = () => {
        if (condition()) resume(Effect.void)
        else if (this.code !== undefined) resume(Effect.die(new Error(this.output)))
      }
      this.child.on("progress", check)
      check()
      return Effect.sync(() => this.child.off("progress", check))
    })
  }

  says(text: RegExp): Effect.Effect<void> {
    return this.once(() => text.test(this.output))
  }

  /** Sends the signal, if one is given, and waits for the exit code. */
  end(signal?: NodeJS.Signals): Effect.Effect<number | null | undefined> {
    if (signal !== undefined && this.code === undefined) this.child.kill(signal)
    return Effect.map(
      this.once(() => this.code !== undefined),
      () => this.code
    )
  }
}

/** Starts `npm start`, and interrupts it when the scope closes so that no node is left behind. */
const start = (...args: ReadonlyArray<string>) =>
  Effect.acquireRelease(
    Effect.sync(() => new Running(args)),
    (running) => Effect.asVoid(running.end("SIGINT"))
  )

/**
 * Finds a base port for `npm start` whose whole range was free a moment ago. The range is below the ephemeral
 * ports, so the system does not assign any of them in the meantime.
 */
const freeBase = Effect.gen(function* () {
  for (let at = process.pid; ; at += 1) {
    const base = 10_000 + (at % 900) * portsTaken
    const free = yield* Effect.forEach(Array.from({ length: portsTaken }), (_, offset) =>
      isFree(base + offset)
    )
    if (free.every(Boolean)) return base
  }
})

const portsTaken = 23

/** Returns the id of the process that uses this data directory, or `NaN` if there is none. */
const processOf = (directory: string): number => {
  const processList = execFileSync("ps", ["-eo", "pid,args"], { encoding: "utf8" })
  const line = processList.split("\n").find((text) => text.includes(`--data-dir ${directory} `))
  return Number(line?.trim().split(" ")[0])
}

describe("npm start", () => {
  it.live(
    "runs three nodes, restarts a killed node, stops all nodes on SIGINT, and starts empty with --reset",
    () =>
      Effect.gen(function* () {
        const temporary = yield* Process.temporaryDirectory
        const directory = join(temporary, "data")
        const port = yield* freeBase
        const args = ["--port", `${port}`, "--data-dir", directory]
        const first = yield* start(...args)
        yield* first.says(/all three nodes serve/)
        const endpoints = [0, 1, 2].map((at) => ({ host: "127.0.0.1", port: port + at }))
        const client = yield* PlainClient.connect(endpoints)
        const leading = yield* answered(
          Effect.map(client.call("MemberList"), (members) =>
            members.find(({ isLeader }) => isLeader)
          )
        )
        const follower = endpoints.find((_, at) => at + 1 !== leading.id)!
        const followerClient = yield* PlainClient.connect(follower)
        assert.deepStrictEqual(yield* followerClient.put("k", "v"), { revision: 1 })

        const name = leading.nodeName
        process.kill(processOf(join(directory, name)), "SIGKILL")
        yield* first.says(new RegExp(`${name} was ended by SIGKILL; starting it again`))
        yield* first.says(new RegExp(`^${name} +\\| serves clients`, "m"))
        assert.deepStrictEqual(yield* client.put("k", "again"), { revision: 2 })
        const restartedEndpoint = Endpoint.parse(`127.0.0.1:${port + leading.id - 1}`)!
        const entry = yield* answered(
          Effect.scoped(
            Effect.flatMap(PlainClient.connect(restartedEndpoint), (node) => node.get("k"))
          )
        )
        assert.strictEqual(Buffer.from(entry.value).toString(), "again")

        assert.strictEqual(yield* first.end("SIGINT"), 0)
        assert.match(first.output, /all nodes have stopped\n$/)
        assert.isNaN(processOf(join(directory, "n1")), "nothing is left")

        const second = yield* start(...args, "--reset")
        yield* second.says(/removed .*n1, .*n2, .*n3, .*kek/)
        yield* second.says(/all three nodes serve/)
        const freshClient = yield* PlainClient.connect(endpoints)
        assert.isUndefined(yield* freshClient.get("k"))
        assert.isTrue(existsSync(join(directory, "n1")))
        assert.strictEqual(yield* second.end("SIGTERM"), 0)
      })
  )

  it.live(
    "starts unencrypted with --begin-in-plaintext, and suggests --reset if the data is already encrypted",
    () =>
      Effect.gen(function* () {
        // `--endpoint` splits its value at commas.
        const directory = join(yield* Process.temporaryDirectory, "my,data")
        const port = yield* freeBase
        const args = ["--port", `${port}`, "--data-dir", directory, "--begin-in-plaintext"]
        const first = yield* start(...args)
        yield* first.says(/^page.*\n/m)
        assert.include(first.output, "see them in a browser")
        assert.include(first.output, "the log is in plaintext")
        assert.notInclude(first.output, "ECONNREFUSED")
        const lines = first.output
          .trimEnd()
          .split("\n")
          .filter((line) => !LoadWarnings.isOfLoad(line))
        assert.isAtMost(lines.length, 10, first.output)

        const endpoint = ["--endpoint", `127.0.0.1:${port}`]
        const scanner = new Scanner(["greeting", "hello, world"])
        yield* Process.succeed("kv", "put", "greeting", "hello, world", ...endpoint)
        assert.isNotEmpty(scanner.searchDirectory(directory))
        yield* Process.succeed("encryption", "enable", "--yes", ...endpoint)
        assert.isEmpty(scanner.searchDirectory(directory))
        yield* first.end("SIGINT")
        yield* (yield* start(...args)).says(/encrypted already; to begin in plaintext, add --reset/)
      })
  )

  it.live("neither restarts a node that refuses to start, nor resets a running cluster", () =>
    Effect.gen(function* () {
      const temporary = yield* Process.temporaryDirectory
      const directory = join(temporary, "data")
      const port = yield* freeBase
      const first = yield* start("--port", `${port}`, "--data-dir", directory)
      yield* first.says(/all three nodes serve/)
      const second = yield* start("--port", `${port}`, "--data-dir", directory)
      yield* second.says(/no node is left/)
      assert.strictEqual(yield* second.end(), 1)
      assert.match(second.output, /n1 +\| sealog: .*(locked|in use|another process)/i)
      assert.match(second.output, /n1 refused to start and is not started again/)

      const kek = readFileSync(join(directory, "kek"))
      const third = yield* start("--port", `${port}`, "--data-dir", directory, "--reset")
      assert.strictEqual(yield* third.end(), 1)
      assert.match(third.output, /^a node still runs in .*n1, so nothing was removed/)
      assert.deepStrictEqual(readFileSync(join(directory, "kek")), kek)
      for (const name of ["n1", "n2", "n3"])
        assert.isTrue(existsSync(join(directory, name, "SOCKET")))
    })
  )
})
