/**
 * Ends a connection to a server that has become read-only, so that a new connection can reach the primary.
 *
 * The server ends the session. If the client only closed its socket, a pooler would use that session again.
 * Proof: `test/layers/replication/postgres/ServerSettings.test.ts`, `test/e2e/DatabaseUrls.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Predicate from "effect/Predicate"
import type { Connection } from "effect/sql/SqlConnection"
import * as ErrorCode from "../../../domain/ErrorCode.ts"
import * as Isolation from "./Isolation.ts"

/** Whether the server's error says that it is read-only. */
export const isRefusal = (cause: unknown): boolean =>
  ErrorCode.of(cause) === "25006" ||
  // A standby whose default level is SERIALIZABLE refuses every statement as an unsupported feature.
  (Predicate.hasProperty(cause, "routine") &&
    cause.routine === "GetSerializableTransactionSnapshot")

/** Only the login role may end the session. A pooler can pick another session, hence the condition. */
const endSession = `SELECT pg_terminate_backend(pg_backend_pid()) FROM set_config('role', 'none', true)
  WHERE current_setting('transaction_read_only') = 'on'`

/** Ends the connection if it is read-only. Never pass a connection of the application's pool. */
export const leave = (connection: Connection, answerMillis: number): Effect.Effect<void> =>
  Effect.ignore(Isolation.readCommitted(answerMillis)(connection, endSession, []))
