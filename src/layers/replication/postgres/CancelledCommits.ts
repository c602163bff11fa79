/**
 * Detects a commit whose wait for the synchronous standby was cancelled (SPEC §25).
 *
 * PostgreSQL reports such a commit as successful and only sends a warning. That warning is the only sign,
 * because an ordinary role cannot query the standby's position. `@effect/sql-pg` discards warnings, so this
 * module hooks into the driver's private message handler. A new driver version could break the hook, so the
 * hook is first checked on each connection with a test message.
 * Proof: `test/layers/replication/postgres/Standby.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Connection } from "effect/sql/SqlConnection"
import type { SqlError } from "effect/sql/SqlError"

interface Message {
  readonly _tag?: string
  readonly fields?: { readonly routine?: string }
}

interface Session {
  dispatch?: (message: Message) => void
}

/** How often a wait for the standby was cancelled on one connection. */
export interface CancelledCommits {
  readonly cancelledWaits: number
}

interface Tap {
  cancelledWaits: number
  /** Whether the hook received the test message. `undefined` until that message has been sent. */
  isWorking: boolean | undefined
}

const taps = new WeakMap<Session, Tap>()

/**
 * Sends the test message. PostgreSQL delivers INFO messages regardless of `client_min_messages`, and does not
 * write them to the server log by default.
 */
const probe = "DO $$ BEGIN RAISE INFO 'sealog'; END $$"

/**
 * Starts counting how often a wait for the standby is cancelled on this connection. Returns `undefined` if
 * the connection's warnings cannot be observed.
 */
export function observe(
  connection: Connection,
  isPermanent: (error: SqlError) => boolean
): Effect.Effect<CancelledCommits | undefined, SqlError> {
  const session = (connection as { connection?: { base?: Session } }).connection?.base
  if (typeof session?.dispatch !== "function") return Effect.undefined
  const tap = taps.get(session) ?? install(session, session.dispatch)
  if (tap.isWorking !== undefined) return Effect.succeed(tap.isWorking ? tap : undefined)
  return connection.execute(probe, [], undefined).pipe(
    Effect.catch((error) => (isPermanent(error) ? Effect.void : Effect.fail(error))),
    Effect.map(() => {
      tap.isWorking ??= false
      return tap.isWorking ? tap : undefined
    })
  )
}

function install(session: Session, dispatch: (message: Message) => void): Tap {
  const tap: Tap = { cancelledWaits: 0, isWorking: undefined }
  session.dispatch = (message) => {
    // Match the name of the PostgreSQL function, because the warning's text depends on the server's language.
    const routine = message?._tag === "NoticeResponse" ? message.fields?.routine : undefined
    if (routine !== undefined) tap.isWorking = true
    if (routine?.startsWith("SyncRep")) tap.cancelledWaits += 1
    dispatch.call(session, message)
  }
  taps.set(session, tap)
  return tap
}
