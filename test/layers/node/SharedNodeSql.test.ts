/** A node whose log is in a real PostgreSQL keeps its guarantees, even when the server is killed. */
import { connect as connectTo } from "node:net"
import * as PgClient from "@effect/sql-pg/PgClient"
import { assert, beforeAll, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as References from "effect/References"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { SqlClient } from "effect/sql/SqlClient"
import { afterAll } from "vitest"
import * as Postgres from "../../../scripts/processes/Postgres.ts"
import { NodeProcedures, runProcedure } from "../../../src/index.ts"
import * as SharedNode from "../../../src/layers/node/SharedNode.ts"
import * as SharedLogSql from "../../../src/layers/replication/postgres/SharedLogSql.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { describeKvStore } from "../../contracts/KvStore.ts"
import { kek } from "../../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put } from "../../support/NodeCalls.ts"

const quiet = Layer.succeed(References.MinimumLogLevel, "None")

/** Opens a node that connects to whichever server is at `port()` at the time. */
const openAt = (port: () => number, log: string) =>
  SharedNode.layerKv({ beginSealed: false }).pipe(
    Layer.provide([SharedLogSql.layer({ log }), kek(), quiet]),
    Layer.provide(
      PgClient.layer({
        url: Redacted.make("postgres://postgres@127.0.0.1/postgres"),
        stream: () => connectTo(port(), "127.0.0.1"),
        connectTimeout: "1 second"
      })
    )
  )

if (Postgres.missing === undefined) {
  const scope = Scope.makeUnsafe()
  let port = 0
  beforeAll(async () => {
    const started = Postgres.start({ hasStandby: false })
    port = Number(new URL(await Effect.runPromise(Scope.provide(started, scope))).port)
  })
  afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))
  let logs = 0
  const fresh = Effect.suspend(() => Layer.build(openAt(() => port, `log${logs++}`)))
  describeKvStore(
    "KvStore on a log in PostgreSQL, sealed",
    Effect.gen(function* () {
      const node = yield* fresh
      yield* Effect.provideContext(Effect.andThen(enableStorage, cutOver), node)
      return Context.get(node, KvStore)
    })
  )

  const client = Layer.suspend(() =>
    PgClient.layer({ url: Redacted.make(`postgres://postgres@127.0.0.1:${port}/postgres`) })
  )

  it.live(
    "encryptEverything deletes a plaintext chunk of an unfinished snapshot from the database, even if the log is already encrypted",
    () =>
      Effect.gen(function* () {
        const sql = yield* SqlClient
        const encrypt = runProcedure(NodeProcedures.encryptEverything())
        assert.isTrue((yield* Effect.andThen(put("a", "1"), encrypt)).isClean)
        yield* sql`INSERT INTO sealog_piece VALUES ('pieces', 'unfinished', 0, 'plaintext')`
        assert.isTrue((yield* encrypt).isClean)
        assert.isEmpty(yield* sql`SELECT 1 FROM sealog_piece WHERE snapshot = 'unfinished'`)
      }).pipe(Effect.provide([openAt(() => port, "pieces"), client]))
  )

  it.live(
    "SharedLogSql.names lists every log in the database, even if there are more logs than one query returns",
    () =>
      Effect.gen(function* () {
        const sql = yield* SqlClient
        const names = Stream.runCollect(SharedLogSql.names({ tablePrefix: "listed" }))
        assert.isEmpty(yield* names)
        yield* sql`INSERT INTO listed_log
        SELECT 'log' || n, 1, 'a', 0, 0, 0, 0, 0, '', 0, 0, 0 FROM generate_series(1, 2500) AS n`
        const expected = Array.from({ length: 2_500 }, (_, at) => `log${at + 1}`)
        assert.deepStrictEqual((yield* names).toSorted(), expected.toSorted())
      }).pipe(Effect.provide(client))
  )
} else {
  it("the KvStore contract holds on a log in PostgreSQL", (context) =>
    context.skip(true, Postgres.missing))
}

it.live(
  "a node continues after a failover to the standby, and loses no acknowledged write",
  (context) =>
    Effect.gen(function* () {
      context.skip(Postgres.missing !== undefined, Postgres.missing)
      const { primary, promote, standby } = yield* Postgres.startPair("synchronous")
      let { port } = primary
      const acknowledged = new Map<string, string>()
      let isOver = false
      const writer = (name: string) =>
        Effect.gen(function* () {
          for (let at = 0; !isOver; at++) {
            // Retrying a write that timed out is safe, because the value is the same.
            yield* Effect.retry(put(name, String(at)), { times: 20 })
            acknowledged.set(name, String(at))
          }
        })
      const written = () =>
        [...acknowledged.values()].reduce((sum, value) => sum + Number(value), 0)
      const more = (than: number): Effect.Effect<void> =>
        Effect.suspend(() =>
          written() > than ? Effect.void : Effect.andThen(Effect.sleep(10), more(than))
        )
      yield* Effect.gen(function* () {
        const writers = yield* Effect.forkChild(
          Effect.all(["a", "b", "c"].map(writer), { concurrency: "unbounded" })
        )
        yield* more(20)
        yield* primary.kill
        yield* promote
        port = standby.port
        yield* more(written() + 20)
        isOver = true
        yield* Fiber.join(writers)
        for (const [name, value] of acknowledged) assert.strictEqual(yield* get(name), value)
      }).pipe(Effect.provide(openAt(() => port, "orders")))
      yield* Effect.gen(function* () {
        for (const [name, value] of acknowledged) assert.strictEqual(yield* get(name), value)
      }).pipe(Effect.provide(openAt(() => port, "orders")))
    }).pipe(Effect.scoped)
)
