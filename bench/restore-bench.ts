/**
 * `node bench/restore-bench.ts --keys 100000 --keys 1000000`: measures the time and the peak memory of
 * `sealog kv restore` for each size of a backup. Exits with code 1 if a key is not restored.
 *
 * The keys go into one new, encrypted node, so that all of them are missing. It needs Linux.
 */
import { spawn } from "node:child_process"
import { randomBytes } from "node:crypto"
import { statSync } from "node:fs"
import { join } from "node:path"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import * as BuiltCommand from "../scripts/build/BuiltCommand.ts"
import * as NodeProcess from "../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../scripts/processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import { importKeys, runProcedure, SealogClient } from "../src/client.ts"

const options = await ScriptCommand.parse("restore-bench", {
  keyCounts: Flag.Int("keys").pipe(Flag.atLeast(0)),
  valueBytes: Flag.Int("value-bytes").pipe(Flag.withDefault(100))
})

const keyOf = (at: number): string => `key/${1e9 + at}`
/** `maxRSS` would include the memory of this process, which the command inherits until it starts. */
const reportUsage = `data:text/javascript,import { readFileSync } from "node:fs";
  process.on("exit", () => console.error(JSON.stringify({
    ...process.resourceUsage(),
    maxRSS: parseInt(readFileSync("/proc/self/status", "utf8").split("VmHWM:")[1])
  })))`

/** Runs a command without a time limit, and keeps only the end of its output. */
const measure = (...line: ReadonlyArray<string>) =>
  Effect.callback<{ readonly lastLine: string; readonly figures: string }>((resume) => {
    const startMillis = performance.now()
    const child = spawn(process.execPath, ["--import", reportUsage, BuiltCommand.path, ...line])
    const tails = { stdout: "", stderr: "" }
    for (const name of ["stdout", "stderr"] as const)
      child[name].on("data", (piece) => {
        tails[name] = `${tails[name]}${piece}`.slice(-4_096)
      })
    child.on("close", (code) => {
      if (code !== 0) return resume(Effect.die(new Error(tails.stderr)))
      const lastOf = (text: string) => text.trimEnd().split("\n").at(-1)!
      const usage: NodeJS.ResourceUsage = JSON.parse(lastOf(tails.stderr))
      const seconds = ((performance.now() - startMillis) / 1e3).toFixed(1)
      const cpuSeconds = ((usage.userCPUTime + usage.systemCPUTime) / 1e6).toFixed(1)
      const figures = `${seconds} s, ${cpuSeconds} s of CPU, ${Math.round(usage.maxRSS / 1024)} MiB`
      resume(Effect.succeed({ lastLine: lastOf(tails.stdout), figures }))
    })
    return Effect.sync(() => child.kill())
  })

const linesOf = (keyCount: number) =>
  Stream.range(0, keyCount - 1).pipe(
    Stream.grouped(1_000),
    Stream.map((numbers) => {
      const pairs = numbers.map((at) => {
        const value = randomBytes(options.valueBytes).toString("hex").slice(options.valueBytes)
        return `${JSON.stringify({ key: keyOf(at), value })}\n`
      })
      return Buffer.from(pairs.join(""))
    })
  )

const run = Effect.fnUntraced(function* (keyCount: number) {
  const root = yield* TemporaryDirectory.make("restore-bench")
  const [kekFile, backup] = [join(root, "kek"), join(root, "backup")]
  yield* measure("kek", "generate", "--out", kekFile)
  const launch = { environment: { SEALOG_BEGIN_IN_PLAINTEXT: "false" } }
  const serve = (nodeName: string) =>
    NodeProcess.serve({ directory: join(root, nodeName), nodeName, kekFile, launch })
  yield* Effect.gen(function* () {
    const { address } = yield* serve("old")
    const filling = runProcedure(importKeys({ from: linesOf(keyCount), format: "jsonl" }))
    yield* Effect.provide(filling, SealogClient.layer({ endpoints: [address] }))
    yield* measure("snapshot", "save", "--out", backup, "--endpoint", address)
  }).pipe(Effect.scoped)
  console.log(`${keyCount} keys, a file of ${Math.round(statSync(backup).size / 2 ** 20)} MiB`)
  const { address } = yield* serve("new")
  const restore = ["kv", "restore", backup, "--other-cluster", "--kek-file", kekFile]
  for (const [name, flags, counts] of [
    ["one key", [keyOf(keyCount >> 1)], "1 restored;"],
    ["all keys", ["--all"], `${keyCount - 1} restored, 1 same;`],
    ["a dry run", ["--dry-run"], `${keyCount} same;`]
  ] as const) {
    const { figures, lastLine } = yield* measure(...restore, ...flags, "--endpoint", address)
    console.log(`  ${name}: ${figures}`)
    if (!lastLine.startsWith(counts)) return yield* Effect.die(new Error(lastLine))
  }
}, Effect.scoped)

const keyCounts = options.keyCounts.length > 0 ? options.keyCounts : [100_000, 1_000_000]
await Effect.runPromise(Effect.forEach(keyCounts, (count) => run(count), { discard: true }))
