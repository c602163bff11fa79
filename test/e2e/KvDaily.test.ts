/** Everyday work with many keys: import a spreadsheet, list and count keys, and read the first few lines. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Process from "../support/ProcessSealog.ts"
import { servedNode } from "../support/ServedNode.ts"

const { assertRefused, sealog, succeed } = Process

/** Starts a node with the keys k0000, k0001, …, and returns the flags that reach it. */
const filled = Effect.fnUntraced(function* (count: number, value: string) {
  const at = ["--endpoint", (yield* servedNode).address]
  const rows = Array.from({ length: count }, (_, key) => `k${`${key}`.padStart(4, "0")},${value}`)
  const input = ["key,value", ...rows].join("\n")
  const imported = yield* Process.sealogReading(input, "kv", "import", "--format", "csv", ...at)
  expect(imported.stderr).toBe("")
  return at
})

it.live(
  "`kv import` reads a CSV file, and writes nothing if a row has more fields than the header",
  () =>
    Effect.gen(function* () {
      const at = ["--endpoint", (yield* servedNode).address]
      const file = join(yield* Process.temporaryDirectory, "prices.csv")
      const table = '\u{feff}SKU;Note;Price\r\na;"x;y";1,50\r\nb;;"5"" disk"\r\n'
      const line = ["kv", "import", file, "--key-column", "sku", "--value-column", "price", ...at]
      writeFileSync(file, `${table}c;x;y;z\r\n`, "utf16le")
      assertRefused(yield* sealog(...line), /FormatNotCsv/)
      assertRefused(yield* sealog(...line, "--format", "csv"), /line 4 .*KeyValueLineInvalid/)
      expect(yield* succeed("kv", "range", "--count", ...at)).toBe("0\n")

      writeFileSync(file, table, "utf16le")
      assertRefused(yield* sealog(...line, "--format", "csv", "--delimiter", "tab"), /line 1 /)
      expect(yield* succeed(...line, "--format", "csv")).toMatch(/^imported 2 pairs/)
      expect(yield* succeed("kv", "range", ...at)).toBe('a\t1,50\nb\t5" disk\n')
    })
)

it.live(
  "`kv range` prints every page with --all, omits values with --keys-only, and counts keys with --count",
  () =>
    Effect.gen(function* () {
      const range = ["kv", "range", "--limit", "2", ...(yield* filled(5, "v"))]
      const all = yield* sealog(...range, "--all", "--keys-only")
      expect(all).toMatchObject({ stdout: "k0000\nk0001\nk0002\nk0003\nk0004\n", stderr: "" })
      expect(yield* succeed(...range, "--all", "--from", "k0004")).toBe("k0004\tv\n")

      const printed = yield* succeed(...range, "--all", "--keys-only", "--json")
      const pages = printed.split("\n", 3).map((page) => JSON.parse(page))
      expect(pages.map(({ isComplete }) => isComplete)).toEqual([false, false, true])
      expect(pages[2].entries).toEqual([
        { key: "k0004", keyBase64: "azAwMDQ=", revision: 1, createRevision: 1 }
      ])

      expect(yield* succeed(...range, "--count", "--from", "k0002")).toBe("3\n")
      const counted = Process.json(yield* sealog(...range, "--count", "--json"))
      expect(counted).toEqual({ count: 5, firstRevision: 1, lastRevision: 1 })
    })
)

it.live(
  "`kv range` and `kv watch` exit with 0 if the reader of their output closes the pipe early",
  () =>
    Effect.gen(function* () {
      // The output is larger than the buffer of a pipe, so a write always finds the pipe closed.
      const value = "v".repeat(1_000)
      const at = ["--endpoint", (yield* servedNode).address]
      const { since } = Process.json(yield* sealog("kv", "history", "16", "--json", ...at)) as {
        readonly since: number
      }
      const input = Array.from({ length: 1_500 }, (_, key) => `k${1_000 + key},${value}\n`).join("")
      yield* Process.sealogReading(`key,value\n${input}`, "kv", "import", "--format", "csv", ...at)
      const wrapper = ["bash", "-c", 'set -o pipefail; "$@" | head -n 1', "bash"]
      for (const line of [["range"], ["range", "--all"], ["watch", "--revision", `${since}`]]) {
        const ended = yield* (yield* Process.start(["kv", ...line, ...at], { wrapper })).end
        expect(ended, line.join(" ")).toMatchObject({ code: 0, stderr: "" })
        expect(ended.stdout).toContain(`k1000\t${value}\n`)
      }
    })
)

it.live("`kv range` lists every key, unless it is given a limit or a continuation", () =>
  Effect.gen(function* () {
    const range = ["kv", "range", ...(yield* filled(2_000, "v"))]
    const keys = Array.from({ length: 2_000 }, (_, key) => `k${`${key}`.padStart(4, "0")}`)
    const linesOf = (...flags: Array<string>) =>
      Effect.map(succeed(...range, ...flags), (text) => text.trimEnd().split("\n"))
    expect(yield* linesOf()).toEqual(keys.map((key) => `${key}\tv`))
    expect(yield* linesOf("--keys-only", "--reverse")).toEqual(keys.toReversed())
    // A script that follows continuations must get one result, which ends its loop.
    const [line, ...others] = yield* linesOf("--json")
    const { entries, ...rest } = JSON.parse(line!) as { entries: Array<{ key: string }> }
    expect(entries.map(({ key }) => key)).toEqual(keys)
    expect([rest, others]).toEqual([{ revision: expect.any(Number), isComplete: true }, []])
    const continuation = Buffer.from(keys[0]!).toString("base64")
    const page = yield* sealog(...range, "--keys-only", "--continuation", continuation)
    expect(page.stdout).toBe(`${keys.slice(1, 1_001).join("\n")}\n`)
    expect(page.stderr).toContain("more keys remain")
  })
)

it.live("`kv import < FILE` writes nothing if the last row gives a key a second value", () =>
  Effect.gen(function* () {
    const at = ["--endpoint", (yield* servedNode).address]
    const file = join(yield* Process.temporaryDirectory, "pairs.csv")
    const rows = Array.from({ length: 3_000 }, (_, row) => `k${row},${"v".repeat(100)}\n`).join("")
    const wrapper = ["sh", "-c", 'exec "$@" <"$0"', file]
    const load = Effect.flatMap(
      Process.start(["kv", "import", "--format", "csv", ...at], { wrapper }),
      ({ end }) => end
    )
    writeFileSync(file, `key,value\n${rows}k0,other`)
    assertRefused(yield* load, /line 3002 .* line 2 has the same key/)
    expect(yield* succeed("kv", "range", "--count", ...at)).toBe("0\n")
    writeFileSync(file, `key,value\n${rows}`)
    expect((yield* load).stdout).toMatch(/^imported 3000 pairs/)
  })
)
