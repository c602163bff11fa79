/** The commands of docs/operate/undo.md print what the page shows, and a restore survives failures. */
import { execSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { dirname } from "node:path"
import { assert, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import { Kv, SealogClient } from "../../src/client.ts"
import { KekProviderFile, restoreKeys, runProcedure } from "../../src/index.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import * as Manual from "../support/Manual.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const { sealog, succeed } = Process
const keyCount = 3_000

/** Starts an encrypted cluster. */
const setUp = Effect.fnUntraced(function* (size: number, flags: ReadonlyArray<string> = []) {
  const { all, fileOf, kek } = yield* ProcessCluster.setUp(size)
  const { nodes } = yield* ProcessCluster.founded(all, () => [...kek, ...flags])
  const at = ["--endpoint", all.map(({ listen }) => listen).join(",")]
  const backup = fileOf("monday.snapshot")
  /** Backs up `keyCount` keys, and deletes them. */
  const loseKeys = Effect.gen(function* () {
    const lineOf = (_: unknown, index: number) => `{"key":"shop/${index}","value":"old"}\n`
    writeFileSync(fileOf("keys"), Array.from({ length: keyCount }, lineOf).join(""))
    yield* succeed("kv", "import", fileOf("keys"), "--format", "jsonl", ...at)
    yield* succeed("snapshot", "save", "--out", backup, ...at)
    yield* succeed("kv", "delete", "--prefix", "shop/", ...at)
  })
  const restore = ["kv", "restore", backup, "--prefix", "shop/", ...kek, ...at]
  return { all, at, backup, fileOf, kek, loseKeys, nodes, restore }
})

/** Each command of the page, with a pattern for its output. `…` stands for any text within a line. */
const examples = [...Manual.page("operate/undo").matchAll(/^ *\$ (.*)\n((?: *[^ $`].*\n)*)/gm)].map(
  ([, command, output]) => {
    const lines = output!.split("\n").slice(0, -1)
    const escaped = lines.map((line) => line.trimStart().replace(/[$()*+.?[\\\]^{|}]/g, "\\$&"))
    const pattern = new RegExp(`^${escaped.join("\n").replaceAll("…", ".*")}\n?$`)
    return { command: command!, pattern }
  }
)

it.live("the commands of the manual's page print what it shows, with the roles that it names", () =>
  Effect.gen(function* () {
    const flags = ["--log-access", "shop/", "--keep-history", "64"]
    const { all, at, backup, fileOf, kek, nodes } = yield* setUp(1, flags)
    const socket = ProcessCluster.socketOf(all[0]!)
    for (const [name, role] of Object.entries({
      viewer: "read",
      shop: "write",
      janitor: "write"
    })) {
      const grant = ["--role", role, "--prefix", "shop/", "--out", fileOf(name)]
      yield* succeed("access", "add", name, ...grant, ...socket)
    }
    const as = (name: string) => [...at, "--access", fileOf(name)]
    const kv = (name: string, line: string) => succeed("kv", ...line.split(" "), ...as(name))
    for (const pair of ["orders/1 tea", "orders/2 milk", "password monday"])
      yield* kv("shop", `put shop/${pair}`)
    yield* succeed("snapshot", "save", "--out", backup, ...socket)
    yield* kv("shop", "put shop/password tuesday")
    yield* kv("janitor", "delete --prefix shop/orders/")
    yield* kv("janitor", "put shop/password oops")
    yield* kv("shop", "put shop/orders/3 rice")

    writeFileSync(fileOf("n1.log"), yield* nodes[0]!.said(/key=shop\/orders\/3 revision=7/))
    expect(examples).toHaveLength(6)
    const files: Record<string, string | undefined> = { "monday.snapshot": backup, kek: kek[1] }
    for (const { command, pattern } of examples) {
      if (command.startsWith("grep ")) {
        expect(execSync(command, { cwd: dirname(backup), encoding: "utf8" })).toMatch(pattern)
        continue
      }
      const [, ...words] = command.split(" ").map((word) => files[word] ?? word)
      const client = words[0] === "kv" ? as(words.includes("--dry-run") ? "viewer" : "shop") : []
      const { code, stderr, stdout } = yield* sealog(...words, ...client)
      expect(code, stderr).toBe(0)
      expect(words.includes("--past") ? stdout + stderr : stdout, command).toMatch(pattern)
    }
  })
)

it.live("a restore outlives the leader, with true counts, and loses no write of a client", () =>
  Effect.gen(function* () {
    const { all, at, backup, kek, loseKeys, nodes, restore } = yield* setUp(3)
    yield* loseKeys
    const client = yield* Layer.build(SealogClient.layer({ endpoints: at[1]!.split(",") }))
    const asClient = Effect.provideContext(client)
    const roles = yield* Effect.forEach(all, ProcessCluster.statusOf)
    const leader = nodes[roles.findIndex(({ role }) => role === "Leader")]!
    const written = new Set<string>()
    let isRestoring = true
    const writer = yield* Effect.gen(function* () {
      for (let index = 0; isRestoring; index = (index + 131) % keyCount) {
        yield* Kv.put(`shop/${index}`, "later")
        written.add(`shop/${index}`)
      }
    }).pipe(asClient, Effect.forkScoped)

    const running = yield* CommandInProcess.start([...restore, "--json"])
    yield* running.lines(1)
    yield* Process.stop(leader, "SIGKILL")
    const { code, stderr, stdout } = yield* running.end
    isRestoring = false
    yield* Fiber.join(writer)

    assert.strictEqual(code, 0, stderr)
    const lines = stdout.trimEnd().split("\n")
    const counts = JSON.parse(lines.pop()!)
    const restored = lines
      .map((line) => JSON.parse(line))
      .filter(({ state }) => state === "restored")
    expect(counts).toMatchObject({ restored: restored.length, same: 0, unknown: 0 })
    expect(counts.restored + counts.changed + counts.conflict).toBe(keyCount)
    expect(counts.changed + counts.conflict).toBeLessThanOrEqual(written.size)
    const later = yield* succeed("kv", "range", "--all", ...at)
    const laterKeys = [...later.matchAll(/^(.*)\tlater$/gm)].map(([, key]) => key)
    expect(new Set(laterKeys)).toEqual(written)
    const again = runProcedure(restoreKeys({ from: backup, keys: { prefix: "shop/" } }))
    expect(
      yield* asClient(Effect.provide(again, KekProviderFile.layer({ path: kek[1]! })))
    ).toMatchObject({ restored: 0, changed: written.size, same: keyCount - written.size })

    yield* ProcessCluster.serveAt(leader.place, kek)
    yield* Quiet.wait(all)
    yield* succeed("encryption", "audit", ...at)
  })
)

it.live(
  "a restore survives a closed or full stdout, checks a file on stdin, and reports Ctrl-C",
  () =>
    Effect.gen(function* () {
      const { at, backup, kek, loseKeys, restore } = yield* setUp(1)
      yield* loseKeys
      const count = Effect.map(succeed("kv", "range", "--count", ...at), Number)
      const inShell = (script: string, line: ReadonlyArray<string>) =>
        Effect.flatMap(
          Process.start(line, { wrapper: ["bash", "-o", "pipefail", "-c", script, "bash"] }),
          ({ end }) => end
        )
      for (const [script, code, stderr] of [
        ['"$@" | true', 0, /^$/],
        ['"$@" >/dev/full', 1, /OutputFailure/]
      ] as const) {
        expect(yield* inShell(script, restore)).toMatchObject({
          code,
          stderr: expect.stringMatching(stderr)
        })
        expect(yield* count).toBe(keyCount)
        yield* succeed("kv", "delete", "--all", ...at)
      }
      // A regular file is checked whole even as stdin.
      writeFileSync(`${backup}-cut`, readFileSync(backup).subarray(0, -1))
      const ofStdin = restore.with(2, "-")
      expect((yield* inShell(`"$@" <${backup}-cut`, ofStdin)).stderr).toContain("SnapshotCorrupted")
      expect(yield* count).toBe(0)
      expect((yield* inShell(`"$@" <${backup}`, ofStdin)).stdout).toContain(`${keyCount} restored`)
      yield* succeed("kv", "delete", "--all", ...at)
      // The snapshot begins where the script has stopped reading.
      writeFileSync(
        `${backup}-labelled`,
        Buffer.concat([Buffer.from("monday\n"), readFileSync(backup)])
      )
      const afterLabel = yield* inShell(`{ read -r label; "$@"; } <${backup}-labelled`, ofStdin)
      expect(afterLabel.stdout).toContain(`${keyCount} restored`)
      yield* succeed("kv", "delete", "--all", ...at)
      const reading = yield* inShell('"$@" | true', ["snapshot", "read", backup, ...kek])
      expect(reading).toMatchObject({ code: 0, stderr: "" })

      const running = yield* CommandInProcess.start(restore)
      yield* running.lines(1)
      yield* running.interrupt
      const { code, stderr } = yield* running.end
      const told = Number(/interrupted: at least (\d+) keys/.exec(stderr)?.[1])
      expect([code, told > 0, told <= (yield* count)]).toEqual([130, true, true])
      expect((yield* sealog(...restore)).code).toBe(0)
      expect(yield* count).toBe(keyCount)
    })
)
