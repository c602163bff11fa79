/** Whoever waits at a terminal sees how far a command is; a pipe, and a program, see nothing of it. */

import { exec, spawn, spawnSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import { atLevel } from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const missing = "there is no `script` here, which makes a terminal"
const isMissing = spawnSync("script", ["--version"]).error !== undefined
const cleared = "\r\u001b[K"

const sealog = `${process.execPath} ${BuiltPrograms.pathOf("src/main.ts")}`

/** A command on a terminal, while it works. */
const onTerminal = (...given: ReadonlyArray<string>) => lineOnTerminal([sealog, ...given].join(" "))

const lineOnTerminal = (command: string) =>
  Effect.map(
    Effect.acquireRelease(
      Effect.sync(() =>
        spawn("script", ["-qec", command, "/dev/null"], { stdio: ["ignore", "pipe", "pipe"] })
      ),
      (child) => Effect.sync(() => child.kill("SIGTERM"))
    ),
    ({ stdout }) => {
      let text = ""
      const pieces = stdout.setEncoding("utf8")[Symbol.asyncIterator]()
      const until = async (isEnough: () => boolean) => {
        while (!isEnough()) {
          const { done, value } = await pieces.next()
          if (done === true) break
          text += value
        }
        return text
      }
      return {
        /** Returns all that is shown once this is. */
        shown: (what: RegExp) =>
          Effect.timeoutOrElse(
            Effect.promise(() => until(() => what.test(text))),
            {
              duration: hangMillis / 5,
              orElse: () => Effect.die(new Error(`${what} is not in ${JSON.stringify(text)}`))
            }
          ),
        /** What is left when it has ended. */
        left: Effect.map(
          Effect.promise(() => until(() => false)),
          (all) => all.slice(all.lastIndexOf(cleared) + cleared.length)
        )
      }
    }
  )

it.live(
  "a command that waits for other nodes shows what it waits for, and for how long",
  (context) =>
    Effect.gen(function* () {
      context.skip(isMissing, missing)
      // Above the first level a newcomer is asked for its key before it receives the log.
      const launch = atLevel(Level.first)
      const { names, newcomer, ...cluster } = yield* ProcessCluster.start({ launch })
      const leader = yield* cluster.leader
      const others = names.filter((name) => name !== leader)
      const held = others[0]!
      const at = ["--endpoint", cluster.placeOf(leader!).listen]

      cluster.signal(held, "SIGSTOP")
      const audit = yield* onTerminal("encryption", "audit", ...at)
      yield* audit.shown(/the members are auditing their data, \d+ s so far/)
      cluster.signal(held, "SIGCONT")
      assert.match(yield* audit.left, /^ +n1 +n2 +n3\r\n/)

      const joining = yield* cluster.join(newcomer, leader)
      yield* joining.said(/received the request to join; to approve/)
      joining.kill("SIGSTOP")
      const adding = yield* onTerminal("member", "add", `n4=${newcomer.peer}`, ...at)
      yield* adding.shown(/n4 receives the log, \d+ s so far/)
      joining.kill("SIGCONT")
      assert.strictEqual(yield* adding.left, "n4 is now member 4, a voter\r\n")

      for (const other of others) cluster.signal(other, "SIGSTOP")
      const putting = yield* onTerminal("kv", "put", "a", "b", ...at)
      yield* putting.shown(/waiting for an answer, \d+ s so far/)
      for (const other of others) cluster.signal(other, "SIGCONT")
      assert.strictEqual(yield* putting.left, "revision 1\r\n")
    }).pipe(Effect.scoped)
)

it.live("an export and a backup show their estimated size and remaining time", (context) =>
  Effect.gen(function* () {
    context.skip(isMissing, missing)
    const { directory, nodeName } = yield* Process.fresh
    const node = yield* Process.serve({ directory, nodeName })
    const client = yield* PlainClient.connect(node.endpoint)
    const keys = Array.from({ length: 2_500 }, (_, at) => `key ${at}`)
    const put = (key: string) => client.put(key, "x".repeat(400))
    yield* Effect.forEach(keys, put, { concurrency: 256, discard: true })
    // It tells what is on the disk by then.
    const isStored = Effect.map(
      client.call("AdminStatus"),
      (status) => status.keyCount === keys.length || undefined
    )
    yield* Cluster.until("a node that has stored all keys", isStored)
    const gate = join(yield* Process.temporaryDirectory, "gate")
    spawnSync("mkfifo", [gate])
    /** Whoever reads it begins when it was seen. */
    const held = Effect.fnUntraced(function* (command: string, line: RegExp) {
      const piped = `--endpoint ${node.address} --out - | (cat ${gate}; cat) > /dev/null`
      const copying = yield* onTerminal(command, piped)
      yield* copying.shown(line)
      writeFileSync(gate, "")
      return yield* copying.left
    })
    const exporting = /1,000 of about 2,500 keys, \d+ keys\/s, about \d+ s left/
    assert.match(yield* held("kv export", exporting), /^sealog: exported 2500 keys/)
    const saving = /MiB of at most \d\.\d MiB, \d\.\d MiB\/s, at most \d+ (s|min) left/
    assert.match(yield* held("snapshot save", saving), /^sealog: saved revision 2500/)
  }).pipe(Effect.scoped)
)

it.live("a long import shows its progress only on a terminal", (context) =>
  Effect.gen(function* () {
    context.skip(isMissing, missing)
    const { directory, nodeName } = yield* Process.fresh
    const node = yield* Process.serve({ directory, nodeName })
    const gate = join(yield* Process.temporaryDirectory, "gate")
    spawnSync("mkfifo", [gate])
    const flags = `kv import --format jsonl --endpoint ${node.address}`
    const pair = `echo '{"key":"a","value":"b"}'`
    // This input ends once the progress was seen, however late the command starts.
    const held = yield* lineOnTerminal(`(${pair}; cat ${gate}) | ${sealog} ${flags}`)
    yield* held.shown(/MiB\/s/)
    writeFileSync(gate, "")
    assert.strictEqual(yield* held.left, "imported 1 pair, revision 1\r\n")
    /** Its input takes three seconds to come. */
    const importing = (more = "") => `(${pair}; sleep 3) | ${sealog} ${flags} ${more}`
    const printed = (command: string) =>
      spawnSync("script", ["-qec", command, "/dev/null"], { encoding: "utf8" }).stdout
    assert.match(printed(importing("--json")), /^\{"count":1,"revision":2\}\r\n$/)
    const piped = spawnSync("sh", ["-c", importing()], { encoding: "utf8" })
    assert.deepStrictEqual([piped.stdout, piped.stderr], ["imported 1 pair, revision 3\n", ""])
  }).pipe(Effect.scoped)
)

it.live(
  "no progress line erases typed input, or the prompt of a program that feeds the pipe",
  (context) =>
    Effect.gen(function* () {
      context.skip(isMissing, missing)
      const { directory, nodeName } = yield* Process.fresh
      const { address } = yield* Process.serve({ directory, nodeName })
      const importing = `${sealog} kv import --format env`
      // Each input pauses for longer than a progress line takes to appear.
      const screenOf = ([command, first, rest]: readonly [string, string, string]) =>
        Effect.promise(() =>
          promisify(exec)(
            `(printf '${first}'; sleep 5; printf '${rest}\\n\\4') | script -qec "${command} --endpoint ${address}" /dev/null`
          )
        )
      const cases = [
        [`${sealog} kv put key -`, "one\n", "two"],
        [`${sealog} kv txn`, "{\n", '"then":[]}'],
        [importing, "A=1\n", "B=2"],
        [`${importing} --in /dev/tty`, "A=1\n", "B=2"],
        [`head -n 1 | ${importing}`, "", "B=2"]
      ] as const
      const screens = yield* Effect.forEach(cases, screenOf, { concurrency: 2 })
      for (const [at, { stdout }] of screens.entries()) {
        const [command, , rest] = cases[at]!
        assert.include(stdout, rest, command)
        assert.notInclude(stdout.split(rest)[0], "MiB/s", command)
      }
    }).pipe(Effect.scoped)
)
