/** A statement that reaches a real PostgreSQL late does no harm (SPEC §25). */
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { SqlClient } from "effect/sql/SqlClient"
import type { SqlError } from "effect/sql/SqlError"
import { answered } from "../../../../scripts/processes/Asking.ts"
import * as Postgres from "../../../../scripts/processes/Postgres.ts"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"
import type { Term } from "../../../../src/domain/Ids.ts"
import { Kv, NodeName, NodeProcedures, runProcedure } from "../../../../src/index.ts"
import { SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import { LogMove, MovableNode, SharedLogSql, SharedNode } from "../../../../src/shared.ts"
import { at, lead } from "../../../contracts/SharedLogWriter.ts"
import * as FaultySql from "../../../support/FaultySql.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import * as SqlDatabase from "../../../support/SqlDatabase.ts"
import { type Kind, LateNetwork, type Write, writesOf } from "./LateNetwork.ts"
import { type LateBug, lateBugs } from "./PlantedBugs.ts"

const scope = Scope.makeUnsafe()
let sql: SqlClient
let server: Postgres.Server

beforeAll(async () => {
  if (Postgres.missing !== undefined) return
  const setUp = Effect.gen(function* () {
    server = (yield* Postgres.startAlone).primary
    yield* server.query("ALTER SYSTEM SET fsync = off", "SELECT pg_reload_conf()")
    sql = yield* FaultySql.connect(server.url)
  })
  await Effect.runPromise(Scope.provide(setUp, scope))
})
afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))

const secret = "tested positive"
const pieceBytes = 1 << 18
let tableCount = 0

/** One log in its own tables, behind a network that delays statements. */
class Database {
  readonly prefix = `late${tableCount++}`
  readonly network: LateNetwork
  /** Without patience, a delayed statement fails its call. The node then retries, and so abandons a save. */
  readonly layer: Layer.Layer<SharedLog, unknown>

  constructor(bug?: LateBug) {
    this.network = new LateNetwork(this.prefix, bug)
    const options = { log: "log", tablePrefix: this.prefix, patience: 0 }
    this.layer = Layer.provide(SharedLogSql.layer(options), FaultySql.layer(sql, this.network))
  }

  readonly open = Effect.suspend(() => Effect.map(Layer.build(this.layer), Context.get(SharedLog)))

  readonly assertWholeSnapshot = Effect.map(
    sql.unsafe(`SELECT 1 FROM ${this.prefix}_log AS head WHERE snapshot_pieces <>
      (SELECT count(*) FROM ${this.prefix}_piece WHERE snapshot = head.snapshot)`),
    (rows) => assert.isEmpty(rows, "the current snapshot lacks a piece")
  )

  readonly hasPlaintext = Effect.map(
    Effect.forEach(["entry", "record", "piece"], (table) =>
      sql.unsafe(`SELECT 1 FROM ${this.prefix}_${table} WHERE position('${secret}' IN body) > 0`)
    ),
    (tables) => tables.flat().length > 0
  )

  readonly assertNoPlaintext = Effect.map(this.hasPlaintext, (hasPlaintext) =>
    assert.isFalse(hasPlaintext, "plaintext has returned")
  )

  readonly assertNoLeftovers = Effect.map(
    sql.unsafe(`SELECT DISTINCT snapshot FROM ${this.prefix}_piece`),
    (rows) => assert.lengthOf(rows, 1, "a piece of another snapshot is left")
  )

  /** Runs `call`, whose first statement of this kind gets no answer. Returns that statement. */
  abandon(kind: Kind, call: Effect.Effect<unknown, unknown>) {
    return Effect.gen({ self: this }, function* () {
      const { network } = this
      const { isDelayed } = network
      network.isDelayed = (write) => write.kind === kind
      assert.containsSubset(yield* Effect.flip(call), { _tag: "SharedLogUnavailable" })
      network.isDelayed = isDelayed
      return network.copies.pop()!
    })
  }
}

/** Above READ COMMITTED, the server may roll a late statement back, which does no harm. */
const orRolledBack = Effect.catch((error: SqlError) =>
  error.reason._tag === "SerializationError" ? Effect.void : Effect.die(error)
)

const deliver = ({ parameters, statement }: Write) =>
  orRolledBack(sql.unsafe(statement, parameters))

/** Replaces the client until the scope closes. */
const useIsolation = Effect.fnUntraced(function* (level: string) {
  const usual = sql
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      sql = usual
    })
  )
  sql = yield* FaultySql.connect(server.url, {
    default_transaction_isolation: level.replace(" ", "\\ ")
  })
})

/**
 * Takes a log through writes, a move, snapshots, encryption and a takeover. The seed chooses the writes that
 * get no answer, and the earlier writes that arrive before each write. All of them arrive after each step.
 */
const story = Effect.fnUntraced(function* (database: Database, seed: number) {
  const { assertNoPlaintext, network } = database
  const random = seededNumbers(seed)
  const arrive = (writes: ReadonlyArray<Write>) =>
    Effect.andThen(Effect.forEach(writes, deliver), Effect.orDie(database.assertWholeSnapshot))
  const allArrive = Effect.suspend(() => arrive(network.copies.toSorted(() => random.next() - 0.5)))
  network.isDelayed = ({ kind }) => random.next() < (kind === "countSnapshot" ? 0.5 : 0.1)
  const isDue = ({ kind }: Write) => random.next() < (kind === "append" ? 0.1 : 0.5)
  network.before = () => arrive(network.copies.filter(isDue))

  const acknowledged = new Map<string, string>()
  const put = (value: string) =>
    Effect.suspend(() => {
      const key = `patient/${acknowledged.size}`
      return Effect.map(Kv.put(key, value), () => acknowledged.set(key, value))
    })
  const write = Effect.suspend(() => put(`${secret} ${random.next()}`))
  const compact = runProcedure(NodeProcedures.compact())
  const writeAndCompact = Effect.all([write, compact, allArrive, database.assertNoLeftovers])
  const assertAcknowledged = Effect.gen(function* () {
    for (const [key, value] of acknowledged) assert.isTrue((yield* Kv.getText(key)) === value, key)
  })

  const directory = yield* TemporaryDirectory.make("late")
  const options = { directory, nodeName: NodeName.make("n1"), beginSealed: false }
  yield* Effect.gen(function* () {
    // With this value, every snapshot has two pieces.
    yield* put(secret.padEnd(pieceBytes, "."))
    if (random.next() < 0.5) yield* compact
    yield* Effect.all([write, LogMove.use(({ move }) => move), allArrive])
    yield* Effect.replicateEffect(writeAndCompact, 3)
    assert.isTrue(yield* database.hasPlaintext)
    const encrypt = runProcedure(NodeProcedures.encryptEverything())
    assert.isTrue((yield* encrypt).isClean)
    yield* Effect.all([allArrive, assertNoPlaintext, writeAndCompact, assertAcknowledged])
  }).pipe(Effect.provide(Layer.provide(MovableNode.layerKv(options), [database.layer, kek()])))

  // A process dies while it takes the lead, in a higher term than the next process will choose.
  const dying = yield* database.open
  const term = ((yield* dying.head).lead.term + 2 ** 21) as Term
  const lateLead = yield* database.abandon("lead", dying.lead({ term, leader: "dead" }))
  const node = SharedNode.layerKv({ sealing: "required" })
  yield* Effect.gen(function* () {
    network.copies.push(lateLead)
    yield* Effect.all([allArrive, writeAndCompact, assertAcknowledged, assertNoPlaintext])
  }).pipe(Effect.provide(Layer.provide(node, [database.layer, kek()])))
  const kinds = new Set(network.copies.map(({ kind }) => kind))
  assert.sameMembers([...kinds], [...writesOf(database.prefix).values()])
})

/** Runs `work` in another fiber, and returns that fiber once it has ended or waits for a lock. */
const startUntilBlocked = Effect.fnUntraced(function* <A, E>(work: Effect.Effect<A, E>) {
  const fiber = yield* Effect.forkDetach(work)
  const waits = sql.unsafe("SELECT 1 FROM pg_locks WHERE NOT granted")
  const hasStopped = (rows: ReadonlyArray<unknown>) => fiber.pollUnsafe() ?? rows[0]
  yield* answered(Effect.map(waits, hasStopped))
  return fiber
})

/** Opens a log with two entries. `save` stores a snapshot of one piece. */
const withEntries = Effect.fnUntraced(function* (database: Database) {
  const writer = yield* lead(yield* database.open, "one")
  yield* writer.append("a", "b")
  const save = (index: number, text: string) =>
    writer.log.saveSnapshot(writer.lead, {
      at: at(1, index),
      bytes: Stream.make(Buffer.from(text))
    })
  return { save, writer }
})

/** Delivers `write`, and runs `work` before that statement commits. */
const beforeCommit = Effect.fnUntraced(function* <A, E>(write: Write, work: Effect.Effect<A, E>) {
  const connection = yield* sql.reserve
  yield* connection.execute("BEGIN", [], undefined)
  yield* Effect.addFinalizer(() => orRolledBack(connection.execute("COMMIT", [], undefined)))
  yield* connection.execute(write.statement, write.parameters, undefined)
  return yield* work
}, Effect.scoped)

type Case = (database: Database) => Effect.Effect<void, unknown, Scope.Scope>

/** Moments that the story rarely or never reaches. A statement can also stall after it has started. */
const cases: Readonly<Record<string, Case>> = {
  "the final statement of an abandoned snapshot save arrives during the next save":
    Effect.fnUntraced(function* (database) {
      const { save } = yield* withEntries(database)
      const finish = yield* database.abandon("countSnapshot", save(1, "abandoned"))
      database.network.copies.push(finish)
      database.network.before = () => deliver(finish)
      yield* save(1, "again")
      yield* Effect.all([database.assertWholeSnapshot, database.assertNoLeftovers])
    }),

  "an abandoned snapshot save commits while leftover snapshot chunks are being deleted":
    Effect.fnUntraced(function* (database) {
      const { save, writer } = yield* withEntries(database)
      yield* save(1, "replaced")
      const finish = yield* database.abandon("countSnapshot", save(2, "abandoned"))
      database.network.copies.push(finish)
      database.network.before = (write) =>
        write.kind === "removePieces"
          ? Effect.orDie(beforeCommit(finish, deliver(write)))
          : Effect.void
      yield* writer.log.leftoverPieces!.remove(writer.lead)
      yield* database.assertWholeSnapshot
    }),

  "the deletion of an old snapshot arrives after a database rollback has made that snapshot current again":
    Effect.fnUntraced(function* (database) {
      const { save } = yield* withEntries(database)
      yield* save(1, "replaced")
      const goBack = yield* SqlDatabase.make(sql, database.prefix).moment
      const removal = yield* database.abandon("removePieces", save(2, "lost"))
      yield* Effect.andThen(goBack, deliver(removal))
      yield* database.assertWholeSnapshot
    }),

  "the insert of a plaintext snapshot chunk is still uncommitted while a newer snapshot is being saved":
    Effect.fnUntraced(function* (database) {
      const { save, writer } = yield* withEntries(database)
      const piece = yield* database.abandon("savePiece", save(1, secret))
      // The append shows that an open piece does not hold up writes.
      const work = Effect.andThen(writer.append("c"), startUntilBlocked(save(2, "sealed")))
      yield* Fiber.join(yield* beforeCommit(piece, work))
      yield* database.assertNoPlaintext
    }),

  "the insert of a plaintext snapshot chunk stalls until a newer snapshot is saved":
    Effect.fnUntraced(function* (database) {
      const { save, writer } = yield* withEntries(database)
      const piece = yield* database.abandon("savePiece", save(1, secret))
      // The statement stalls after it has read the head, and before it locks the head.
      const stall = "length(pg_advisory_xact_lock(1)::text || head.name) > 0"
      const statement = piece.statement.replace("WHERE ", `WHERE ${stall} AND `)
      const lock = { ...piece, statement: "SELECT pg_advisory_xact_lock(1)::text", parameters: [] }
      const work = Effect.tap(startUntilBlocked(deliver({ ...piece, statement })), () =>
        Effect.all([writer.append("c"), save(2, "sealed"), writer.append("d")])
      )
      yield* Fiber.join(yield* beforeCommit(lock, work))
      yield* database.assertNoPlaintext
    })
}

const live = (title: string, body: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(title, (context) => {
    context.skip(Postgres.missing !== undefined, Postgres.missing)
    return Effect.provideService(Effect.scoped(body()), References.MinimumLogLevel, "None")
  })

const seeds = [1, 2, 3, 4]

describe("SQL statements that reach the database after their sender has given up lose no data and restore no plaintext when", () => {
  for (const seed of seeds) {
    live(
      `they arrive at random during writes, the log's move to the database, snapshots and encryption (seed ${seed})`,
      () => story(new Database(), seed)
    )
  }

  for (const [title, run] of Object.entries(cases)) {
    for (const level of ["read committed", "repeatable read", "serializable"]) {
      live(`${title} (isolation level: ${level})`, () =>
        Effect.flatMap(useIsolation(level), () => run(new Database()))
      )
    }
  }

  live("an abandoned attempt to lead in a lower term arrives while a new leader takes over", () =>
    Effect.gen(function* () {
      const database = new Database()
      const log = yield* database.open
      const late = yield* database.abandon("lead", log.lead({ term: 1 as Term, leader: "dead" }))
      database.network.before = () => deliver(late)
      const own = { term: 2 as Term, leader: "next" }
      assert.deepStrictEqual((yield* log.lead(own)).lead, own)
    })
  )
})

describe("the tests of delayed SQL statements catch a planted bug that breaks this rule:", () => {
  for (const bug of lateBugs) {
    live(bug.rule, () =>
      Effect.gen(function* () {
        const run =
          bug.noticedBy === undefined
            ? Effect.forEach(seeds, (seed) => story(new Database(bug), seed), { discard: true })
            : cases[bug.noticedBy]!(new Database(bug))
        const exit = yield* Effect.exit(Effect.scoped(run))
        assert.match(Exit.isFailure(exit) ? Cause.pretty(exit.cause) : "no harm", bug.harm)
      })
    )
  }
})
