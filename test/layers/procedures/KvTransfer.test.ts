/** Export and import in front of clients that a test controls; with real processes in `test/e2e/`. */
import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as NodeServices from "@effect/platform-node/NodeServices"
import { assert, describe, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import type { Revision } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import { ConnectionLost } from "../../../src/domain/server/api/Errors.ts"
import { ExportInvalid, KeyValueLineInvalid } from "../../../src/domain/store/kv/Errors.ts"
import { ExportWriter } from "../../../src/domain/store/kv/ExportFormat.ts"
import * as InputFile from "../../../src/layers/procedures/InputFile.ts"
import * as KvExport from "../../../src/layers/procedures/KvExport.ts"
import * as KvImport from "../../../src/layers/procedures/KvImport.ts"
import * as Procedure from "../../../src/layers/procedures/Procedure.ts"
import type { TxnOptions } from "../../../src/services/store/KvStore.ts"
import { assertRefused, sealog, succeed, temporaryDirectory } from "../../support/ProcessSealog.ts"
import { servedNode } from "../../support/ServedNode.ts"

const lost = new ConnectionLost({ endpoint: "127.0.0.1:1", cause: "it was cut" })
const revision = (value: number) => value as Revision
const entry = (name: string, value: Uint8Array = new Uint8Array(0)) => ({
  key: Buffer.from(name),
  value,
  lease: null,
  revision: revision(1),
  createRevision: revision(1)
})

/** Answers these pages in turn, then loses the connection. */
const reading = (
  pages: ReadonlyArray<ReadonlyArray<string>>,
  revisions: ReadonlyArray<number> = [11, 11, 11]
) => {
  let asked = 0
  const continuations: Array<string | undefined> = []
  const range: KvExport.Source["range"] = ({ continuation }) =>
    Effect.suspend(() => {
      continuations.push(continuation && Buffer.from(continuation).toString())
      const page = pages[asked++]
      if (page === undefined) return Effect.fail(lost)
      const entries = page.map((name) => entry(name))
      const last = page.at(-1)
      const answer = { entries, revision: revision(revisions[asked - 1]!) }
      return Effect.succeed(
        last === undefined ? answer : { ...answer, continuation: Buffer.from(last) }
      )
    })
  return { source: { range }, continuations }
}

describe("an export (SPEC §2)", () => {
  it.live("reads the keys in successive range reads, and reports their revision", () =>
    Effect.gen(function* () {
      const path = join(yield* temporaryDirectory, "export")
      const { continuations, source } = reading([["a", "b"], ["c"], []])
      const summary = yield* KvExport.toFile(source, path)
      assert.deepStrictEqual(continuations, [undefined, "b", "c"])
      const revisions = { firstRevision: revision(11), lastRevision: revision(11) }
      assert.deepStrictEqual(summary, { count: 3, skippedLeased: 0, ...revisions })
      assert.match(readFileSync(path, "utf8"), /"firstRevision":11,"lastRevision":11\}\n$/)
    }).pipe(Effect.provide(NodeServices.layer))
  )

  it.live.each([{ isStale: true }, { skipsDamaged: true }])(
    "reports the lowest and highest revision of a rescue with %o",
    (rescue) =>
      Effect.gen(function* () {
        const path = join(yield* temporaryDirectory, "export")
        const { source } = reading([["a"], ["b"], []], [12, 9, 12])
        const summary = yield* KvExport.toFile({ ...source, ...rescue }, path)
        assert.deepInclude(summary, { count: 2, firstRevision: 9, lastRevision: 12 })
      }).pipe(Effect.provide(NodeServices.layer))
  )

  it.effect(
    "to a pipe fails at a page of another revision, and writes neither it nor the end",
    () =>
      Effect.gen(function* () {
        let text = ""
        const write = (piece: string) =>
          Effect.sync(() => {
            text += piece
          })
        const { source } = reading([["a"], ["b"], []], [11, 12, 12])
        const failure = yield* Effect.flip(KvExport.toWriter(source, "stdout", write))
        assert.propertyVal(failure, "_tag", "ExportRevisionLost")
        const writer = new ExportWriter()
        assert.strictEqual(text, writer.header() + writer.entries([entry("a")]))
      })
  )

  /** Each attempt that fails reads two pages, and then releases its view. */
  const torn = { pages: [["z"], ["zz"], []], revisions: [1, 2, 2] }

  it.live("to a file starts again at a page of another revision", () =>
    Effect.gen(function* () {
      const path = join(yield* temporaryDirectory, "export")
      const { source } = reading([...torn.pages, ["a"], []], [...torn.revisions, 3, 3])
      const summary = yield* KvExport.toFile(source, path)
      assert.deepInclude(summary, { count: 1, firstRevision: 3, lastRevision: 3 })
      assert.lengthOf(readFileSync(path, "utf8").trim().split("\n"), 3)
    }).pipe(Effect.provide(NodeServices.layer))
  )

  it.live("to a file gives up after five attempts, and leaves no file", () =>
    Effect.gen(function* () {
      const path = join(yield* temporaryDirectory, "export")
      const attempts = Array.from({ length: 5 }, () => torn)
      const { source } = reading(
        attempts.flatMap(({ pages }) => pages),
        attempts.flatMap(({ revisions }) => revisions)
      )
      const failure = yield* Effect.flip(KvExport.toFile(source, path))
      assert.propertyVal(failure, "_tag", "ExportRevisionLost")
      assert.isFalse(existsSync(path))
    }).pipe(Effect.provide(NodeServices.layer))
  )

  it.live("leaves no file if it fails midway, and never overwrites an existing file", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const path = join(directory, "export")
      const failed = KvExport.toFile(reading([["a", "b"]]).source, path)
      assert.strictEqual(yield* Effect.flip(failed), lost)
      assert.isFalse(existsSync(path))
      writeFileSync(path, "precious")
      const refused = yield* Effect.flip(KvExport.toFile(reading([[]]).source, path))
      assert.instanceOf(refused, KvExport.ExportFileExists)
      assert.strictEqual(readFileSync(path, "utf8"), "precious")
    }).pipe(Effect.provide(NodeServices.layer))
  )
})

const exportOf = (entries: ReadonlyArray<ReturnType<typeof entry>>) => {
  const writer = new ExportWriter()
  const moments = { firstRevision: revision(1), lastRevision: revision(1) }
  return writer.header() + writer.entries(entries) + writer.end(moments)
}

/** Remembers what it is asked to write, and loses the connection after so many transactions. */
const writing = (transactionsMax: number) => {
  const done: Array<TxnOptions> = []
  let inFlight = 0
  let inFlightMax = 0
  const txn: KvImport.Target["txn"] = (options) =>
    Effect.suspend(() => {
      inFlight += 1
      inFlightMax = Math.max(inFlightMax, inFlight)
      if (done.length === transactionsMax) return Effect.fail(lost)
      done.push(options)
      return Effect.succeed({ succeeded: true, revision: revision(done.length), results: [] })
    }).pipe(
      Effect.tap(() => Effect.yieldNow),
      Effect.ensuring(
        Effect.sync(() => {
          inFlight -= 1
        })
      )
    )
  return { target: { txn }, done, inFlightMax: () => inFlightMax }
}

const importFile = (target: KvImport.Target, path: string, format?: KvImport.Format) =>
  Effect.flatMap(InputFile.open(path), (input) =>
    Procedure.run(KvImport.make(target, input, format))
  )

const numbered = (count: number, value?: Uint8Array) =>
  Array.from({ length: count }, (_, at) => entry(String(at).padStart(6, "0"), value))

describe("an import (SPEC §2)", () => {
  it.live(
    "writes every key once, in transactions within the size limits, with at most four transactions in flight",
    () =>
      Effect.gen(function* () {
        const path = join(yield* temporaryDirectory, "export")
        const entries = [
          ...numbered(1_000),
          ...["a", "b", "c"].map((name) => entry(name, new Uint8Array(400_000))),
          ...["d", "e"].map((name) => entry(name, new Uint8Array(Limits.valueBytesMax)))
        ]
        writeFileSync(path, exportOf(entries))
        const { done, inFlightMax, target } = writing(1_000)
        const imported = yield* importFile(target, path)
        assert.deepInclude(imported, { count: 1_005, revision: revision(done.length) })
        assert.match(imported.warning!, /^the revision was not raised/)
        const keys = done.flatMap(({ onSuccess }) =>
          onSuccess.map(({ key }) => Buffer.from(key).toString())
        )
        assert.deepStrictEqual(
          keys.toSorted(),
          entries.map(({ key }) => key.toString())
        )
        assert.deepStrictEqual(
          done.map(({ onSuccess }) => onSuccess.length).toSorted((a, b) => b - a),
          [128, 128, 128, 128, 128, 128, 128, 106, 1, 1, 1]
        )
        assert.isAtMost(inFlightMax(), 4)
        assert.isAbove(inFlightMax(), 1)
      }).pipe(Effect.provide(NodeServices.layer))
  )

  it.live(
    "fails with ImportStopped and a count of the written keys if it loses its connection",
    () =>
      Effect.gen(function* () {
        const path = join(yield* temporaryDirectory, "export")
        writeFileSync(path, exportOf(numbered(1_000)))
        const { target } = writing(3)
        const stopped = yield* Effect.flip(importFile(target, path))
        assert.instanceOf(stopped, KvImport.ImportStopped)
        assert.strictEqual(stopped.cause, lost)
        assert.isAtMost(stopped.count, 3 * 128)
      }).pipe(Effect.provide(NodeServices.layer))
  )

  it.live("writes nothing if the export file is truncated", () =>
    Effect.gen(function* () {
      const path = join(yield* temporaryDirectory, "export")
      writeFileSync(path, exportOf(numbered(1_000)).slice(0, -2))
      const { done, target } = writing(1_000)
      const refused = yield* Effect.flip(importFile(target, path))
      assert.instanceOf(refused, ExportInvalid)
      assert.lengthOf(done, 0)
    }).pipe(Effect.provide(NodeServices.layer))
  )
})

const ownLine = (key: string, value: string) => JSON.stringify({ key, value })

describe("an import of user-written JSON lines (SPEC §2)", () => {
  it.live("writes a key once if its line is merely repeated", () =>
    Effect.gen(function* () {
      const path = join(yield* temporaryDirectory, "lines")
      const lines = Array.from({ length: 1_000 }, (_, at) => ownLine(`k${at % 100}`, `${at % 100}`))
      writeFileSync(path, lines.join("\n"))
      const { done, target } = writing(1_000)
      const imported = yield* importFile(target, path, KvImport.ownLines)
      assert.deepStrictEqual(imported, { count: 100, revision: revision(1) })
      assert.lengthOf(done[0]!.onSuccess, 100)
    }).pipe(Effect.provide(NodeServices.layer))
  )

  it.live("writes nothing if one line is invalid, and reports that line's number", () =>
    Effect.gen(function* () {
      const path = join(yield* temporaryDirectory, "lines")
      const lines = Array.from({ length: 1_000 }, (_, at) => ownLine(`k${at}`, ""))
      writeFileSync(path, lines.with(899, '{"key":"a"}').join("\n"))
      const { done, target } = writing(1_000)
      const refused = yield* Effect.flip(importFile(target, path, KvImport.ownLines))
      assert.instanceOf(refused, KeyValueLineInvalid)
      assert.match(refused.message, /^line 900 /)
      assert.lengthOf(done, 0)
    }).pipe(Effect.provide(NodeServices.layer))
  )
})

it.live(
  "an import writes nothing if a line near the end of the file has an `expiresAt` that is out of range",
  () =>
    Effect.gen(function* () {
      const at = ["--endpoint", (yield* servedNode).address]
      yield* succeed("upgrade", "finish", ...at)
      const path = join(yield* temporaryDirectory, "lines")
      const now = yield* Clock.currentTimeMillis
      for (const mistake of [0, Math.floor(now / 1_000), 10 * now]) {
        const deadlines = new Array<number>(1_000).fill(now + 86_400_000).with(899, mistake)
        const lines = deadlines.map((expiresAt, index) =>
          JSON.stringify({ key: `${index}`, value: "", expiresAt })
        )
        writeFileSync(path, lines.join("\n"))
        assertRefused(
          yield* sealog("kv", "import", path, "--format", "jsonl", ...at),
          /not seconds/
        )
      }
      assert.strictEqual((yield* sealog("kv", "range", "--count", ...at)).stdout, "0\n")
    })
)
