/** `importKeys`, as a program calls it. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { type ImportOptions, importKeys, Kv, runProcedure } from "../../../src/client.ts"
import {
  assertRefused,
  sealogReading,
  succeed,
  temporaryDirectory
} from "../../support/ProcessSealog.ts"
import { quietNode } from "../../support/QuietNode.ts"
import { servedNode } from "../../support/ServedNode.ts"
import { clientAt, nameOf, stopAt } from "./Program.ts"

const linesOf = (length: number) =>
  Array.from({ length }, (_, at) => `{"key":"k${at}","value":"${at}"}\n`).join("")
const lines = linesOf(300)
const fileOf = Effect.fnUntraced(function* (text: string) {
  const path = join(yield* temporaryDirectory, "lines")
  writeFileSync(path, text)
  return path
})
const keyCount = Stream.runCount(Kv.entries())

describe("importKeys", () => {
  it.effect(
    "prepends `prefix` to keys imported from env and Vault files, refuses invalid options, and warns about an input without keys",
    () =>
      Effect.gen(function* () {
        const load = (text: string, options: Omit<ImportOptions, "from">) =>
          runProcedure(importKeys({ ...options, from: Stream.make(Buffer.from(text)) }))
        yield* load("PASSWORD=one\n", { format: "env", prefix: "shop/" })
        yield* load('{"request_id":"1","data":{"PASSWORD":"two"}}', {
          format: "vault",
          prefix: "mail/"
        })
        for (const options of [
          { prefix: "a/" },
          { format: "env", prefix: 1 },
          { format: "env", prefx: "a/" }
        ]) {
          const loading = load(lines, { format: "jsonl", ...options } as never)
          expect(yield* Effect.catchDefect(loading, Effect.succeed)).toBeInstanceOf(TypeError)
        }
        expect((yield* load("", { format: "jsonl" })).warning).toContain("holds no keys")
        expect(yield* Stream.runCollect(Kv.entries())).toEqual([
          ["mail/PASSWORD", "two"],
          ["shop/PASSWORD", "one"]
        ])
      }).pipe(Effect.provide(quietNode()))
  )

  it.effect(
    "fails if a key has two values: a file writes nothing, and a stream keeps the first",
    () =>
      Effect.gen(function* () {
        const [head, tail] = [linesOf(3_000), '{"key":"k1","value":"s3cret"}\n']
        const messageOf = (from: ImportOptions["from"]) =>
          Effect.map(Effect.flip(runProcedure(importKeys({ from, format: "jsonl" }))), String)
        const bothLines = /line 3001 .* line 2 has the same key/
        expect(yield* messageOf(yield* fileOf(head + tail))).toMatch(bothLines)
        expect(yield* keyCount).toBe(0)
        const message = yield* messageOf(Stream.make(Buffer.from(head), Buffer.from(tail)))
        expect(message).toMatch(bothLines)
        expect(message).not.toContain("s3cret")
        expect(yield* Kv.getText("k1")).toBe("1")
      }).pipe(Effect.provide(quietNode()))
  )

  it.effect("replaces no key if `prefix` is empty, as an unset variable leaves it", () =>
    Effect.gen(function* () {
      yield* Kv.put("A", "0")
      const file = { format: "env", from: Stream.make(Buffer.from("A=1\n")) } as const
      const refused = runProcedure(importKeys({ ...file, prefix: "" }))
      expect(`${yield* Effect.catchDefect(refused, Effect.succeed)}`).toContain(
        "leave `prefix` out"
      )
      expect(yield* Kv.getText("A")).toBe("0")
      yield* runProcedure(importKeys(file))
      expect(yield* Kv.getText("A")).toBe("1")
    }).pipe(Effect.provide(quietNode()))
  )

  it.live(
    "validates the whole file before it writes the keys, and reports the progress of both steps",
    () =>
      Effect.gen(function* () {
        const run = yield* clientAt((yield* servedNode).address)
        const from = yield* fileOf(lines)
        const events = yield* run(Stream.runCollect(importKeys({ from, format: "jsonl" })))
        const reads = [0, lines.length].map((readBytes) => ({
          _tag: "Read",
          readBytes,
          totalBytes: lines.length
        }))
        expect(events).toEqual([
          ...[{ _tag: "Step", step: "check" }, ...reads, { _tag: "Step", step: "write" }, ...reads],
          ...[128, 256, 300].map((count) => ({ _tag: "Written", count })),
          { _tag: "Done", result: { count: 300, revision: 3 } }
        ])
      })
  )

  it.live("keeps what it wrote if it is interrupted, and writes the rest when run again", () =>
    Effect.gen(function* () {
      const { address, node } = yield* servedNode
      const run = yield* clientAt(address)
      const procedure = importKeys({
        from: Stream.make(Buffer.from(linesOf(3_000))),
        format: "jsonl"
      })
      expect((yield* run(stopAt(procedure, "Written"))).map(nameOf)).not.toContain("check")
      // Four transactions are in flight, and each that ends can start another.
      expect((yield* run(keyCount)) / 128).toBeOneOf([1, 2, 3, 4, 5, 6, 7, 8])
      // The store of an embedded node serves as well as the client's.
      expect((yield* Effect.provideContext(runProcedure(procedure), node)).count).toBe(3_000)
      expect(yield* run(keyCount)).toBe(3_000)
    })
  )

  it.live("imports a CSV file whose key column is chosen with `keyColumn`", () =>
    Effect.gen(function* () {
      const run = yield* clientAt((yield* servedNode).address)
      const from = Stream.make(Buffer.from("id;value;note\na;1;x\nb;2;y"))
      const procedure = importKeys({ from, format: "csv", csv: { keyColumn: "id" } })
      expect(yield* run(runProcedure(procedure))).toEqual({
        count: 2,
        revision: 1,
        skippedFields: ["note"]
      })
      expect(yield* run(keyCount)).toBe(2)
    })
  )

  it.live(
    "warns that it drops the flags of a Consul export and does not expand variables in an env file, whose keys get the `--prefix`",
    () =>
      Effect.gen(function* () {
        const { address } = yield* servedNode
        const run = yield* clientAt(address)
        const from = yield* fileOf('[{"key":"a","flags":1,"value":"eA=="}]')
        expect((yield* run(runProcedure(importKeys({ from, format: "consul" })))).warning).toMatch(
          /flags/
        )
        const line = ["kv", "import", "--prefix=app/", "--endpoint", address]
        assertRefused(yield* sealogReading("", ...line), /FormatTakesNoPrefix/)
        expect((yield* sealogReading("A=$B", ...line, "--format=env")).stderr).toMatch(
          /not expanded/
        )
        expect(yield* succeed("kv", "range", "--endpoint", address)).toContain("a\tx\napp/A\t$B")
      })
  )

  it.live("fails with a typed error and writes nothing if the file is invalid or missing", () =>
    Effect.gen(function* () {
      const run = yield* clientAt((yield* servedNode).address)
      const path = yield* fileOf(`${lines}{}`)
      const tagOf = (from: string) =>
        Effect.map(
          run(Effect.flip(runProcedure(importKeys({ from, format: "jsonl" })))),
          ({ _tag }) => _tag
        )
      expect(yield* tagOf(path)).toBe("KeyValueLineInvalid")
      expect(yield* tagOf(`${path}.missing`)).toBe("ImportReadFailure")
      expect(yield* run(keyCount)).toBe(0)
    })
  )
})
