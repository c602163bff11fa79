/**
 * The connections that all logs of one `SqlClient` share (SPEC §25).
 *
 * The logs get their own pool, with the same settings as the application's pool. Sharing the application's
 * pool could cause a deadlock: the application's transactions might hold every connection while they wait for
 * a write to the log.
 * Proof: `test/layers/replication/postgres/Cost.test.ts`.
 */
import type { PgClient, PgPoolConfig } from "@effect/sql-pg/PgClient"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Predicate from "effect/Predicate"
import * as Reactivity from "effect/reactivity/Reactivity"
import * as Scope from "effect/Scope"
import { SqlClient } from "effect/sql/SqlClient"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import { Warnings } from "./Warnings.ts"

export interface Pool {
  /** An exclusive connection, outside of any transaction that the caller has open. */
  readonly reserve: SqlClient["reserve"]
  /** False if the connections are the application's. */
  readonly isOwn: boolean
  /** The advice to add to an error when no connection is available. */
  readonly shortage: string
  readonly warnings: Warnings
}

interface Usage {
  logCount: number
  readonly scope: Scope.Closeable
  readonly pool: Effect.Effect<Pool>
}

/** The open pools, by client and pool size. */
const usages = new WeakMap<SqlClient, Map<number, Usage>>()

/** The warnings outlive a pool, because a program may open its logs one after another. */
const warningsByClient = new WeakMap<SqlClient, Warnings>()

/** How long to wait for the pool to close. If the server is slow, closing continues in the background. */
const closeMillisMax = 250

/** Returns the shared pool, and creates it if needed. The pool stays open as long as any log uses it. */
export const acquire = Effect.fnUntraced(function* (size: number) {
  const client = yield* SqlClient
  const newScope = Scope.makeUnsafe()
  const pool = yield* Effect.cached(Scope.provide(open(client, size), newScope))
  const bySize = usages.get(client) ?? new Map<number, Usage>()
  const usage = bySize.get(size) ?? { logCount: 0, scope: newScope, pool }
  usages.set(client, bySize.set(size, usage))
  usage.logCount += 1
  yield* Effect.addFinalizer(() => {
    usage.logCount -= 1
    if (usage.logCount > 0) return Effect.void
    bySize.delete(size)
    return Effect.flatMap(Effect.forkDetach(Scope.close(usage.scope, Exit.void)), (fiber) =>
      RunningClock.timeoutOption(Fiber.await(fiber), closeMillisMax)
    )
  })
  return yield* usage.pool
}, Effect.uninterruptible)

const isPgClient = (client: SqlClient): client is SqlClient & PgClient =>
  Predicate.hasProperty(client, "~@effect/sql-pg/PgClient")

/** Creates the pool. Connections are opened on first use. */
const open = Effect.fnUntraced(function* (
  client: SqlClient,
  size: number
): Effect.fn.Return<Pool, never, Scope.Scope> {
  if (size === 0 || !isPgClient(client)) return borrow(client)
  const config: PgPoolConfig = client.config
  // Version 4.0 of the driver has no `poolStats`.
  const { poolStats } = client as { poolStats?: Effect.Effect<{ readonly max: number }> }
  const { max } = yield* poolStats ?? Effect.succeed({ max: config.maxConnections ?? 1 })
  // If the application has only one connection, use that connection. It may have session state, such as the
  // current schema, that a new connection would lack.
  if (max === 1) return borrow(client)
  const driver = yield* Effect.promise(() =>
    import("@effect/sql-pg/PgClient").catch(() => undefined)
  )
  if (driver === undefined) return borrow(client)
  const { reserve } = yield* driver
    .make({
      ...config,
      minConnections: 0,
      maxConnections: size,
      multiplex: false,
      // Reconnect regularly. After a failover, an old connection could keep reading from the former primary.
      connectionTTL: config.connectionTTL ?? "1 minute"
    })
    .pipe(Effect.provide(Reactivity.layer), Effect.orDie)
  return {
    reserve,
    isOwn: true,
    shortage: `the database is unreachable, or all ${size} connections of SharedLogSql are busy; if the database is up, a program can increase the \`connections\` option`,
    warnings: warningsOf(client)
  }
})

const borrow = (client: SqlClient): Pool => ({
  reserve: client.reserve,
  isOwn: false,
  shortage:
    "the database is unreachable, or the application's pool is exhausted. The application's transactions may be holding every connection while they wait for Sealog. If the database is up, provide a separate SqlClient to SharedLogSql",
  warnings: warningsOf(client)
})

function warningsOf(client: SqlClient): Warnings {
  const warnings = warningsByClient.get(client) ?? new Warnings()
  warningsByClient.set(client, warnings)
  return warnings
}
