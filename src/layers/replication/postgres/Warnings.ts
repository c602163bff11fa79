/**
 * Logs each problem of a database once, however many logs meet it (SPEC §25). The warnings are urgent,
 * because an opening can wait for the database for minutes.
 *
 * Proof: `test/layers/replication/postgres/Warnings.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Predicate from "effect/Predicate"
import * as PrintableText from "../../../domain/PrintableText.ts"
import type { SharedLogUnavailable } from "../../../domain/replication/postgres/Errors.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as UrgentWarning from "../../base/runtime/UrgentWarning.ts"

/** One success does not end a cause: old connections can work while new connections fail. */
const quietMillis = 60_000
const causesMax = 64

/** Mutable. All logs of one `SqlClient` share an instance. */
export class Warnings {
  private readonly messages = new Set<string>()
  /** When each logged cause last occurred. */
  private readonly causes = new Map<string, number>()

  /** Logs a constant message about the setup, unless it was logged before. */
  once(message: string): Effect.Effect<void> {
    return Effect.suspend(() => {
      if (this.messages.has(message)) return Effect.void
      this.messages.add(message)
      return UrgentWarning.log(message)
    })
  }

  /** Logs a failure, unless its cause is already logged and has not ended. */
  failed({ cause, message }: SharedLogUnavailable, advice: string): Effect.Effect<void> {
    return Effect.flatMap(RunningClock.nowMillis, (nowMillis) => {
      const code = Predicate.hasProperty(cause, "code") ? ` (${String(cause.code)})` : ""
      // PgBouncer has one code for most causes, so the text counts too. Its numbers vary for one cause.
      const key = `${String(cause).replace(/\d+/g, "")}${code}`
      const isLogged = this.causes.delete(key)
      this.causes.set(key, nowMillis)
      if (this.causes.size > causesMax) this.causes.delete(this.causes.keys().next().value!)
      if (isLogged) return Effect.void
      return UrgentWarning.log(PrintableText.inLine(`${redact(message)}${code}; ${advice}`))
    })
  }

  /** Ends the causes that have not occurred for a while, so that the next outage is logged. */
  readonly succeeded: Effect.Effect<void> = Effect.map(RunningClock.nowMillis, (nowMillis) => {
    for (const [key, lastMillis] of this.causes) {
      if (nowMillis - lastMillis >= quietMillis) this.causes.delete(key)
    }
  })
}

/** A driver may quote its connection string in an error. */
const redact = (text: string): string =>
  text
    .replace(/:\/\/\S*@/g, "://<redacted>@")
    .replace(/(password\s*=\s*)('(\\.|[^'\\])*'|\S+)/gi, "$1<redacted>")
