/** What `sealog kv restore` and `sealog snapshot read` print, and their exit codes. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { run, start } from "../../support/CommandInProcess.ts"
import { flip } from "../../support/FlippedRows.ts"
import { kekValue } from "../../support/MemoryNode.ts"
import { enableStorage, get, put } from "../../support/NodeCalls.ts"
import { assertRefused, temporaryDirectory } from "../../support/ProcessSealog.ts"
import { servedNode, serving } from "../../support/ServedNode.ts"
import { uncheckedBackup } from "../../support/UncheckedBackup.ts"

/** An encrypted node with the keys `a`, `ab` and `b` at the revisions 1 to 3. */
const setUp = Effect.gen(function* () {
  const { address, node } = yield* servedNode
  const directory = yield* temporaryDirectory
  const [file, kekFile] = [join(directory, "backup"), join(directory, "kek")]
  writeFileSync(kekFile, Buffer.alloc(32, kekValue), { mode: 0o600 })
  const onNode = Effect.provideContext(node)
  yield* onNode(enableStorage)
  for (const key of ["a", "ab", "b"]) yield* onNode(put(key, `SECRET-${key}`))
  const ask = (...line: ReadonlyArray<string>) => run([...line, "--endpoint", address])
  return {
    ask,
    file,
    kekFile,
    node,
    onNode,
    read: (...more: ReadonlyArray<string>) =>
      run(["snapshot", "read", file, "--kek-file", kekFile, ...more]),
    restore: (...more: ReadonlyArray<string>) =>
      ask("kv", "restore", file, "--kek-file", kekFile, ...more),
    save: ask("snapshot", "save", "--out", file)
  }
})

it.live(
  "`kv restore` names each difference and no value, and exits with 1 if its KEY differs",
  () =>
    Effect.gen(function* () {
      const { ask, onNode, restore, save } = yield* setUp
      yield* save
      yield* onNode(Effect.all([put("a", "SECRET"), put("ab", "SECRET"), put("c\nd", "SECRET")]))
      yield* ask("kv", "delete", "b")
      const dry = yield* restore("--dry-run")
      expect(dry).toMatchObject({ code: 0, stderr: "" })
      expect(dry.stdout).toMatch(
        /^changed\t4\ta\nchanged\t5\tab\nmissing\t-\tb\nadded\t6\t"c\\nd"\n1 missing, 2 changed, 1 added; .*revision 3 .*nothing was written\n$/
      )
      for (const flags of [[], ["--prefix", ""], ["--from", "a", "--until", ""]])
        assertRefused(yield* restore(...flags), /KeysNotSelected/)
      for (const flags of [["--all"], ["--prefix", "a"]])
        assertRefused(yield* restore("a", ...flags), /KeyAndSpan/)
      assertRefused(yield* restore("--prefix", "c", "--dry-run"), /KeysNotInSnapshot/)
      expect((yield* restore("a", "--dry-run")).code).toBe(0)
      const kept = yield* restore("a")
      expect(kept).toMatchObject({ code: 1, stderr: expect.stringContaining("pass --overwrite") })
      const replaced = yield* restore("a", "--overwrite")
      expect(replaced).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(/^replaced\t8\ta\n1 /)
      })
      const { code, stdout } = yield* restore("--until", "c", "--json")
      const lines = stdout.trimEnd().split("\n")
      expect([code, ...lines.map((line) => JSON.parse(line))]).toEqual([
        0,
        { state: "changed", revision: 5, key: "ab", keyBase64: "YWI=" },
        { state: "restored", revision: 9, key: "b", keyBase64: "Yg==" },
        expect.objectContaining({ restored: 1, changed: 1, same: 1, authenticated: true })
      ])
      expect(JSON.stringify([dry, kept, replaced, stdout])).not.toMatch(/SECRET|U0VDUkVU/)
      const values = yield* onNode(Effect.forEach(["a", "ab", "b"], (key) => get(key)))
      expect(values).toEqual(["SECRET-a", "SECRET", "SECRET-b"])
    })
)

it.live("`snapshot read` prints what `kv range --all` printed at the backup", () =>
  Effect.gen(function* () {
    const { ask, file, onNode, read, save } = yield* setUp
    yield* ask("upgrade", "finish")
    expect((yield* ask("kv", "put", "--key-base64", "/w==", "x\ty", "--ttl", "1h")).code).toBe(0)
    const many = Array.from({ length: 1_000 }, (_, at) => put(`many/${at}`, ""))
    yield* onNode(Effect.all(many, { concurrency: 200 }))
    yield* save
    for (const flags of [[], ["--json"], ["--prefix", "a", "--keys-only", "--json"]])
      expect(yield* read(...flags)).toEqual(yield* ask("kv", "range", "--all", ...flags))
    expect((yield* read("a")).stdout).toBe("a\tSECRET-a\n")
    assertRefused(yield* read("c"), /KeysNotInSnapshot/)
    assertRefused(yield* run(["snapshot", "read", file]), /SnapshotKeyMissing/)
    assertRefused(yield* run(["snapshot", "read", file, "--kek-file", ""]), /source and try again/)
  })
)

it.live("both commands check the origin, and name and skip a selected row that is damaged", () =>
  Effect.gen(function* () {
    const { ask, file, onNode, read, restore } = yield* setUp
    writeFileSync(file, yield* onNode(Effect.andThen(flip("kv", "ab"), uncheckedBackup)))
    yield* onNode(put("ab", "new"))
    yield* ask("kv", "delete", "b")
    assertRefused(yield* read(), /SnapshotNotAuthenticated/)
    assertRefused(yield* restore("--all"), /SnapshotNotAuthenticated/)
    const allow = "--allow-unauthenticated"
    expect(yield* read(allow, "--keys-only")).toMatchObject({
      code: 1,
      stdout: "a\nb\n",
      stderr: expect.stringContaining("lost: the key ab")
    })
    expect((yield* restore(allow, "--dry-run")).code).toBe(1)
    expect(yield* restore(allow, "--all", "--overwrite")).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^damaged\t4\tab\nrestored\t6\tb\n.*origin .* is not verified/)
    })
    expect([(yield* restore(allow, "b")).code, yield* onNode(get("ab"))]).toEqual([0, "new"])
  })
)

it.live("an interrupted `kv restore` names the keys that it may have written", () =>
  Effect.gen(function* () {
    const { ask, file, kekFile, node, onNode, save } = yield* setUp
    yield* save
    yield* onNode(put("a", "newer"))
    yield* ask("kv", "delete", "b")
    const store = Context.get(node, KvStore)
    const isWritten = yield* Latch.make()
    const withhold = Effect.andThen(isWritten.open, Effect.never)
    const together: typeof store.together = {
      ...store.together!,
      writeAll: (writes) => Effect.andThen(store.together!.writeAll(writes), withhold)
    }
    const { address } = yield* serving(Context.add(node, KvStore, { ...store, together }))
    const flags = ["--all", "--overwrite", "--kek-file", kekFile, "--endpoint", address]
    const running = yield* start(["kv", "restore", file, ...flags])
    yield* Effect.andThen(isWritten.await, running.interrupt)
    expect(yield* running.end).toMatchObject({
      code: 130,
      stdout: "unknown\t4\ta\nunknown\t-\tb\n"
    })
  })
)
