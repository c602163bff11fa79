/** The manual's recipes for logs in PostgreSQL work. Their programs and commands come from its text. */
import { rmSync, symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as PgClient from "@effect/sql-pg/PgClient"
import { afterAll, beforeAll, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as References from "effect/References"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { SqlClient } from "effect/sql/SqlClient"
import * as Postgres from "../../../scripts/processes/Postgres.ts"
import * as ProgramRun from "../../../scripts/processes/ProgramRun.ts"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import { KekUnavailable } from "../../../src/domain/encryption/Errors.ts"
import {
  EncryptionAdmin,
  KekProvider,
  KekProviderFile,
  KeyEncryptionKey,
  Kv,
  NodeName,
  NodeProcedures,
  restoreSnapshot,
  runProcedure,
  Sealog
} from "../../../src/index.ts"
import { LogMove, MovableNode, SharedLogSql, SharedNode } from "../../../src/shared.ts"
import * as Manual from "../../support/Manual.ts"
import { kek } from "../../support/MemoryNode.ts"

const root = join(import.meta.dirname, "../../..")
const [embed, reference] = ["embed/postgresql", "reference/postgresql"]

/** Writes a program of the manual to a new folder, where it imports the sources. */
const programOf = Effect.fnUntraced(function* (text: string) {
  const folder = yield* TemporaryDirectory.make("program")
  const path = join(folder, "program.mts")
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"))
  writeFileSync(
    path,
    text
      .replaceAll('"sealog"', JSON.stringify(join(root, "src/index.ts")))
      .replaceAll('"sealog/shared"', JSON.stringify(join(root, "src/shared.ts")))
  )
  return { folder, path }
})

type Loop = Effect.Effect<
  ReadonlyArray<{ readonly log: string; readonly reason: string }>,
  unknown,
  SqlClient | KekProvider
>

interface Loops {
  readonly encryptEveryLog: Loop
  readonly addSlotToEveryLog: (name: string, kek: KeyEncryptionKey) => Loop
  readonly changeKekOfEveryLog: (name: string, kek: KeyEncryptionKey) => Loop
}

const loops = Effect.gen(function* () {
  const headings = ["Listing the logs", "Changing the KEK of every log"]
  const { path } = yield* programOf(
    headings.flatMap((at) => Manual.blocksOf(reference, at)).join("\n")
  )
  return yield* Effect.promise((): Promise<Loops> => import(path))
})

const shell = (commands: string | undefined, cwd: string, variables: Record<string, string>) =>
  Effect.map(
    Effect.promise(() => ProgramRun.run("sh", ["-ec", commands!], { cwd, variables })),
    ({ code, stderr }) => expect({ code, stderr }).toEqual({ code: 0, stderr: "" })
  )

const at = (url: string) => Effect.provide(PgClient.layer({ url: Redacted.make(url) }))
const query = (text: string) => SqlClient.use((sql) => sql.unsafe<Record<string, unknown>>(text))
const open = (log: string, options: SharedNode.Options, provider = kek()) =>
  Effect.provide(
    Layer.provide(SharedNode.layerKv(options), [SharedLogSql.layer({ log }), provider])
  )

const nodeName = NodeName.make("n1")
const [name, value] = ["patients/jane-doe", "tested positive"]
const write = Kv.put(name, value)
const read = Kv.getText(name)
const compact = runProcedure(NodeProcedures.compact())
const plain = { beginSealed: false } as const
const required = { sealing: "required" } as const

const scope = Scope.makeUnsafe()
let server = ""
let databaseCount = 0

beforeAll(async () => {
  if (Postgres.missing !== undefined) return
  server = await Effect.runPromise(Scope.provide(Postgres.start({ hasStandby: false }), scope))
})
afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))

const newDatabase = Effect.suspend(() => {
  const database = `recipe${databaseCount++}`
  const url = server.replace(/postgres$/, database)
  return Effect.as(at(server)(query(`CREATE DATABASE ${database}`)), url)
})

/** Runs `body` on a new database, with a new folder. */
const recipe = (
  title: string,
  body: (url: string, folder: string) => Effect.fn.Return<void, unknown, Scope.Scope | SqlClient>
) =>
  it.live(title, (context) =>
    Effect.gen(function* () {
      context.skip(Postgres.missing !== undefined, Postgres.missing)
      const [url, folder] = [yield* newDatabase, yield* TemporaryDirectory.make("recipe")]
      yield* at(url)(Effect.gen(() => body(url, folder)))
    }).pipe(Effect.provideService(References.MinimumLogLevel, "None"))
  )

recipe(
  "the manual's commands that copy encrypted logs to a new PostgreSQL server carry over no plaintext from the old server's files",
  function* (url, folder) {
    const logs = ["a", "b"]
    const filesWithPlaintext = Effect.gen(function* () {
      yield* Effect.andThen(query("ANALYZE"), query("CHECKPOINT"))
      const [row] = yield* query("SHOW data_directory")
      const line = ["-rlF", "-e", name, "-e", value, String(row?.data_directory)]
      return (yield* Effect.promise(() => ProgramRun.run("grep", line))).stdout
    })
    for (const log of logs) yield* open(log, plain)(Effect.all([write, write, write]))
    yield* query("ANALYZE")
    expect(yield* Effect.provide((yield* loops).encryptEveryLog, kek())).toEqual([])
    expect(yield* filesWithPlaintext).toContain("pg_wal")

    const next = yield* Postgres.start({ hasStandby: false })
    yield* shell(Manual.blocksOf(embed, "Copies that no audit can see")[0], folder, {
      OLD: url,
      NEW: next
    })
    for (const log of logs) expect(yield* at(next)(open(log, required)(read))).toBe(value)
    expect(yield* at(next)(filesWithPlaintext)).toBe("")
  }
)

recipe(
  "a log that is created during the manual's steps to encrypt many logs opens afterwards with `sealing: required`",
  function* () {
    const firstStep = {}
    yield* open("old", plain)(write)
    expect(yield* open("old", firstStep)(read)).toBe(value)
    expect(yield* Effect.provide((yield* loops).encryptEveryLog, kek())).toEqual([])
    yield* open("new", firstStep)(Effect.andThen(write, compact))
    for (const log of ["old", "new"]) expect(yield* open(log, required)(read)).toBe(value)
  }
)

recipe(
  "the manual's example `encryptEveryLog` continues after a log that it cannot open, and lists that log",
  function* () {
    // More logs follow the failure than the loop opens at once.
    const logs = Array.from({ length: 9 }, (_, count) => `tenant-${count}`)
    yield* open("foreign", required, kek(9))(write)
    for (const log of logs) yield* open(log, plain)(write)
    expect(yield* Effect.provide((yield* loops).encryptEveryLog, kek())).toEqual([
      { log: "foreign", reason: expect.stringContaining("cannot decrypt data keys") }
    ])
    for (const log of logs) expect(yield* open(log, required)(read)).toBe(value)
  }
)

recipe(
  "the manual's example `encryptEveryLog` loads the KEK once for all logs, even if the load fails",
  function* () {
    const { encryptEveryLog } = yield* loops
    for (const log of ["a", "b", "c"]) yield* open(log, plain)(write)
    let loadCount = 0
    const count = Effect.sync(() => loadCount++)
    const runWith = (load: KekProvider["Service"]["load"]) =>
      Effect.provideService(encryptEveryLog, KekProvider, {
        source: "token",
        load: Effect.andThen(count, load)
      })
    const refusal = new KekUnavailable({ source: "token", reason: "missing" })
    expect(yield* Effect.flip(runWith(Effect.fail(refusal)))).toBe(refusal)
    expect(yield* runWith(Effect.sync(() => new KeyEncryptionKey(Buffer.alloc(32, 7))))).toEqual([])
    expect(loadCount).toBe(2)
  }
)

recipe(
  "the manual's example of an SQL client that reads its password from a file can open and write a log",
  function* (url, folder) {
    const { path } = yield* programOf(Manual.blocksOf(reference, "Change the password")[0]!)
    const { database } = yield* Effect.promise(() => import(path))
    writeFileSync(join(folder, "password"), "secret\n")
    const client: Layer.Layer<SqlClient> = database(url, join(folder, "password"))
    yield* Effect.provide(open("a", required)(write), client)
    expect(yield* open("a", required)(read)).toBe(value)
  }
)

recipe(
  "after the manual's steps to change a KEK that many logs share, every log opens with the new KEK, and none with the old",
  function* () {
    const { addSlotToEveryLog, changeKekOfEveryLog } = yield* loops
    const [oldProvider, newProvider] = [kek(7), kek(8)]
    const newKek = new KeyEncryptionKey(Buffer.alloc(32, 8))
    const logs = ["a", "b", "c"]
    for (const log of logs) yield* open(log, required, oldProvider)(write)

    expect(yield* Effect.provide(addSlotToEveryLog("2027", newKek), oldProvider)).toEqual([])
    for (const provider of [oldProvider, newProvider]) {
      for (const log of logs) expect(yield* open(log, required, provider)(read)).toBe(value)
    }
    yield* open("before-switch", required, oldProvider)(write)
    yield* open("after-switch", required, newProvider)(write)

    const change = Effect.provide(changeKekOfEveryLog("2027", newKek), newProvider)
    expect(yield* change).toEqual([
      { log: "before-switch", reason: expect.stringContaining("cannot decrypt data keys") }
    ])
    const slot = { name: "2027", kind: "node", publicKey: newKek.slotKey } as const
    const addSlot = EncryptionAdmin.use((admin) => admin.addSlot(slot))
    yield* open("before-switch", required, oldProvider)(addSlot)
    expect(yield* change).toEqual([])

    const keyCount = EncryptionAdmin.useSync((admin) => admin.status().keys.length)
    for (const log of [...logs, "before-switch", "after-switch"]) {
      const refusal = yield* Effect.flip(open(log, required, oldProvider)(read))
      expect(refusal.message).toContain("cannot decrypt")
      const opened = yield* open(log, required, newProvider)(Effect.all([read, keyCount]))
      expect(opened, log).toEqual([value, 2])
    }
  }
)

recipe(
  "after the manual's commands restore a database dump, a log opens only once the node's newer local state is deleted",
  function* (url, folder) {
    const [backUp, restore] = Manual.blocksOf(reference, "Back up and restore")
    const withDirectory = { ...required, directory: join(folder, "state") }
    yield* Effect.gen(function* () {
      yield* Effect.all([write, compact, Kv.put("after the snapshot", "kept")])
      yield* shell(backUp, folder, { DATABASE: url })
      yield* Kv.put(name, "after the dump")
    }).pipe(open("a", withDirectory))

    const restored = yield* newDatabase
    yield* shell(restore, folder, { RESTORED: restored })
    yield* Effect.gen(function* () {
      expect((yield* Effect.flip(open("a", withDirectory)(read)))._tag).toBe("SharedLogRolledBack")
      rmSync(withDirectory.directory, { recursive: true })
      const useLog = Effect.all([read, Kv.getText("after the snapshot"), Effect.asVoid(write)])
      expect(yield* open("a", withDirectory)(useLog)).toEqual([value, "kept", undefined])
    }).pipe(at(restored))
  }
)

recipe(
  "the manual's command that deletes a log removes its rows from every table, and keeps the rows of other logs",
  function* (url, folder) {
    const deleted = "o'brien; 100%"
    for (const log of [deleted, "kept"])
      yield* open(log, required)(Effect.all([write, compact, write]))
    const logsByTable = Effect.forEach(
      [
        "name AS log FROM sealog_log",
        ...["entry", "record", "piece"].map((table) => `log FROM sealog_${table}`)
      ],
      (rest) =>
        Effect.map(query(`SELECT DISTINCT ${rest} ORDER BY 1`), (rows) =>
          rows.map(({ log }) => log)
        )
    )
    expect(yield* logsByTable).toEqual(Array(4).fill(["kept", deleted]))
    yield* shell(Manual.blocksOf(reference, "Delete a log")[0], folder, {
      DATABASE: url,
      LOG: deleted
    })
    expect(yield* logsByTable).toEqual(Array(4).fill(["kept"]))
    expect(yield* open("kept", required)(read)).toBe(value)
    expect(yield* open(deleted, required)(read)).toBeUndefined()
  }
)

recipe(
  "the manual's restricted PostgreSQL role can move, encrypt and open a log, but cannot drop a table",
  function* (url, folder) {
    yield* query("REVOKE ALL ON SCHEMA public FROM PUBLIC")
    yield* Stream.runDrain(SharedLogSql.names())
    yield* shell(Manual.blocksOf(reference, "A restricted role")[0], folder, { DATABASE: url })
    const movable = MovableNode.layerKv({
      ...plain,
      directory: join(folder, "node"),
      nodeName
    }).pipe(Layer.provide([SharedLogSql.layer({ log: "a" }), kek()]))
    yield* Effect.gen(function* () {
      yield* Effect.provide(
        Effect.andThen(
          write,
          LogMove.use(({ move }) => move)
        ),
        movable
      )
      expect(yield* Effect.provide((yield* loops).encryptEveryLog, kek())).toEqual([])
      expect(yield* open("a", required)(read)).toBe(value)
      for (const statement of ["DROP TABLE sealog_entry", "DELETE FROM sealog_format"]) {
        expect((yield* Effect.flip(query(statement))).reason._tag).toBe("AuthorizationError")
      }
    }).pipe(at(url.replace("//postgres@", "//log_holder@")))
  }
)

it.live(
  "the manual's example that changes a KEK keeps the old KEK in a file, which restores the earlier backup",
  () =>
    Effect.gen(function* () {
      const { folder, path } = yield* programOf(
        Manual.blocksOf("embed/encryption", "Encrypting a running node")[0]!
      )
      const options = { cwd: folder, variables: { ...ProgramRun.keepsCompiled, HOME: folder } }
      const { code, stderr } = yield* Effect.promise(() =>
        ProgramRun.run(process.execPath, [path], options)
      )
      expect(code, stderr).toBe(0)
      const [from, directory] = [join(folder, "before.snapshot"), join(folder, "restored")]
      yield* Effect.gen(function* () {
        yield* runProcedure(restoreSnapshot({ from, directory, nodeName }))
        const restored = Effect.provide(Kv.getText("a"), Sealog.layerKv({ directory, nodeName }))
        expect(yield* restored).toBe("written in plaintext")
      }).pipe(Effect.provide(KekProviderFile.layer({ path: join(folder, "own.kek.old") })))
    }).pipe(Effect.provideService(References.MinimumLogLevel, "None"))
)
