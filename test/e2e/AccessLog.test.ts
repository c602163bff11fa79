/** SPEC §21: `serve --log-access` on real processes, also when nothing reads their stderr. */
import { execFileSync } from "node:child_process"
import { closeSync, constants, openSync } from "node:fs"
import { Socket } from "node:net"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { atLevel, type Launch } from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Cluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as Sockets from "../support/Sockets.ts"

const accessLinesOf = (stderr: string): ReadonlyArray<string> =>
  Array.from(
    stderr.matchAll(/node=(\w+) event=Key(?:Requested|Changed) .* address=\S+ (.*)/g),
    ([, node, fields]) => `${node} ${fields}`.replace(/revision=\d+/, "revision=N")
  )

describe("sealog serve --log-access", () => {
  it.live.each([1, 12])(
    "logs a forwarded write once, on the client's member, whatever the log level: level %i",
    (level) =>
      Effect.gen(function* () {
        const all = yield* Cluster.places(2)
        const flags = ["--log-access", "a/", "--log-access", "b/", "--log-level", "error"]
        const nodes = yield* Effect.forEach(
          all,
          (place) =>
            Cluster.serveAt(place, [...Cluster.bootstrapFlags(all), ...flags], atLevel(level)),
          { concurrency: "unbounded" }
        )
        // A write during the first election would be retried, and logged again.
        for (const place of all) yield* Cluster.put([place], "outside", "secret")
        for (const [at, { listen }] of all.entries())
          yield* Process.succeed("kv", "put", `${"ab"[at]}/x\n`, "secret", "--endpoint", listen)
        for (const [at, node] of nodes.entries()) {
          const { stderr } = yield* Process.stop(node, "SIGTERM")
          const [name, key] = [node.place.nodeName, `key=${"ab"[at]}/x%0A`]
          expect(accessLinesOf(stderr)).toEqual([
            `${name} request=KvPut ${key}`,
            `${name} effect=written ${key} revision=N`
          ])
          expect(stderr).not.toMatch(/secret|outside/)
        }
      })
  )

  it.live.each([
    ["a/, b/", [], ["a/x", "b/x"]],
    ["", [], []],
    ["a/", ["--log-access", "c/"], ["c/x"]],
    ["", ["--log-access", ""], ["a/x", "b/x", "c/x"]]
  ] as const)("with SEALOG_LOG_ACCESS=%j and the flags %j logs %j", ([variable, flags, logged]) =>
    Effect.gen(function* () {
      const launch = { environment: { SEALOG_LOG_ACCESS: variable } }
      const node = yield* Process.serve({ ...(yield* Process.fresh), flags, launch })
      const client = yield* PlainClient.connect(node.endpoint)
      for (const key of ["a/x", "b/x", "c/x"]) yield* client.get(key)
      const { stderr } = yield* Process.stop(node, "SIGTERM")
      expect(accessLinesOf(stderr)).toEqual(logged.map((key) => `a request=KvGet key=${key}`))
      expect(stderr.includes("empty prefix")).toBe(logged.length === 3)
    })
  )

  it.live("refuses a stray comma in the variable, instead of logging every name", () =>
    Effect.gen(function* () {
      const line = ["serve", "--name=a", "--listen=127.0.0.1:0", "--data-dir"]
      const node = yield* Process.start([...line, yield* Process.temporaryDirectory], {
        environment: { SEALOG_LOG_ACCESS: "a/," }
      })
      const { code, stderr } = yield* node.end
      expect(stderr).toMatch(
        /^sealog: Invalid value for SEALOG_LOG_ACCESS\. Expected [^(]*none of them empty/
      )
      expect(code).toBe(1)
    })
  )
})

describe("a node whose stderr is a pipe that nothing reads", () => {
  const stderrTo = (path: string): Launch => ({
    wrapper: ["/bin/sh", "-c", 'exec "$@" 2>"$0"', path]
  })
  /** Each transaction has 128 lines of more than 3,000 bytes. */
  const onSuccess = Array.from({ length: 128 }, (_, at) => ({
    _tag: "Get" as const,
    key: Buffer.from(`k${at}`.padEnd(1_024, " "))
  }))

  const started = Effect.fnUntraced(function* (kekFlag: "--kek-file" | "--kek-command") {
    const { kekFile, ...options } = yield* Process.fresh
    const pipe = join(yield* Process.temporaryDirectory, "pipe")
    execFileSync("mkfifo", [pipe])
    const fd = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK)
    const kek = [kekFlag, kekFlag === "--kek-file" ? kekFile : `cat '${kekFile}'`]
    const flags = [...kek, "--log-access", "k", "--metrics-listen", "127.0.0.1:0"]
    const node = yield* Process.serve({ ...options, flags, launch: stderrTo(pipe) })
    const lostCount = Effect.promise(async () => {
      const response = await fetch(`http://${JSON.parse(node.readyLine).metrics}/metrics`)
      return Number(/^sealog_access_log_lost_lines_total\S* (\d+)/m.exec(await response.text())![1])
    })
    return { client: yield* PlainClient.connect(node.endpoint), fd, lostCount, node }
  })

  // A child that inherits the pipe puts it into blocking mode.
  it.live.each(["--kek-file", "--kek-command"] as const)(
    "keeps answering, holds at most 8 MiB of lines, and counts every other line: %s",
    (kekFlag) =>
      Effect.gen(function* () {
        const { client, fd, lostCount } = yield* started(kekFlag)
        for (let round = 0; round < 60; round++)
          yield* client.txn({ compares: [], onSuccess, onFailure: [] })
        yield* client.put("other", "value")
        const lost = yield* lostCount
        const keptCount = 60 * 128 - lost
        expect(keptCount * 3_000).toBeGreaterThan(7 * 2 ** 20)
        expect(keptCount * 3_000).toBeLessThan(9 * 2 ** 20)

        const reader = new Socket({ fd, writable: false }).setEncoding("utf8")
        yield* Effect.addFinalizer(() => Effect.sync(() => reader.destroy()))
        const lines: Array<string> = []
        let rest = ""
        reader.on("data", (text) => {
          const pieces = (rest + text).split("\n")
          rest = pieces.pop()!
          lines.push(...pieces.filter((line) => line.includes("event=KeyRequested")))
        })
        yield* Sockets.until(() => lines.length === keptCount)
        yield* client.get("k-after")
        yield* Sockets.until(() => lines.length > keptCount)
        expect(lines.slice(keptCount)).toEqual([
          expect.stringMatching(` lostCount=${lost} .* key=k-after$`)
        ])
        expect(yield* lostCount).toBe(lost)
      })
  )

  it.live("still stops on SIGTERM", () =>
    Effect.gen(function* () {
      const { client, fd, node } = yield* started("--kek-file")
      yield* Effect.addFinalizer(() => Effect.sync(() => closeSync(fd)))
      yield* client.txn({ compares: [], onSuccess, onFailure: [] })
      expect((yield* Process.stop(node, "SIGTERM")).code).toBe(0)
    })
  )

  it.live("counts each line once the reader has gone", () =>
    Effect.gen(function* () {
      const { client, fd, lostCount } = yield* started("--kek-file")
      closeSync(fd)
      yield* client.put("k", "value")
      yield* client.get("k")
      expect(yield* lostCount).toBe(3)
    })
  )
})
