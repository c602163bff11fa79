/** `sealog kv delete` removes exactly the keys of a range, and never the whole store by mistake. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Process from "../support/ProcessSealog.ts"

it.live("kv delete removes all keys of a range, however many, and no others", () =>
  Effect.gen(function* () {
    const node = yield* Process.serve(yield* Process.fresh)
    const at = ["--endpoint", node.address]
    const lines = Array.from(
      { length: 1_000 },
      (_, number) => `{"key":"old/${number}","value":"x"}`
    )
    const otherLines = ['{"key":"new","value":"x"}', '{"key":"stays","value":"x"}']
    const input = [...lines, ...otherLines].join("\n")
    const importing = ["kv", "import", "--in", "-", "--format", "jsonl", ...at]
    const imported = yield* Process.sealogReading(input, ...importing)
    assert.strictEqual(imported.code, 0, imported.stderr)

    for (const nothing of [[], ["--prefix", ""], ["--from", ""], ["--from", "a", "--until", ""]]) {
      const refused = yield* Process.sealog("kv", "delete", ...nothing, ...at)
      Process.assertRefused(refused, /KeysNotNamed/)
    }
    const both = yield* Process.sealog("kv", "delete", "new", "--prefix", "old/", ...at)
    Process.assertRefused(both, /KeyAndSpan/)
    Process.assertRefused(
      yield* Process.sealog("kv", "delete", "new", "--all", ...at),
      /KeyAndSpan/
    )

    const dryRun = ["kv", "delete", "--dry-run", "--json", ...at]
    for (const [keys, count] of [
      [["--prefix", "old/"], 1_000],
      [["--all"], 1_002],
      [["new"], 1],
      [["no"], 0]
    ] as const) {
      const counted = Process.json(yield* Process.sealog(...dryRun, ...keys))
      assert.deepStrictEqual(counted, { dryRun: true, count })
    }

    const deleted = yield* Process.sealog("kv", "delete", "--prefix", "old/", "--json", ...at)
    assert.include(Process.json(deleted) as object, { deletedCount: 1_000 })
    const again = yield* Process.sealog("kv", "delete", "--from", "old/", "--until", "old0", ...at)
    assert.match(again.stdout, /^deleted 0 keys/)
    const remaining = yield* Process.sealog("kv", "range", ...at)
    assert.strictEqual(remaining.stdout, "new\tx\nstays\tx\n")

    const some = yield* Process.succeed("kv", "delete", "--all", "--prefix", "new", ...at)
    assert.match(some, /^deleted 1 key,/)
    assert.match(yield* Process.succeed("kv", "delete", "--all", ...at), /^deleted 1 key,/)
    assert.strictEqual(yield* Process.succeed("kv", "range", ...at), "")
  })
)
