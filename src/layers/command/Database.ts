/**
 * Connects a command to PostgreSQL. Only a command with `--database` loads the driver.
 *
 * The driver never sees the URL, because it reads TLS parameters differently, and quotes a URL in errors.
 * Proof: `test/e2e/DatabaseUrls.test.ts`.
 */
import { readFileSync } from "node:fs"
import { userInfo } from "node:os"
import { type ConnectionOptions, createSecureContext } from "node:tls"
import type { PgPoolConfig } from "@effect/sql-pg/PgClient"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import { SqlClient } from "effect/sql/SqlClient"
import * as DatabaseUrl from "../../domain/database-log/DatabaseUrl.ts"
import type { SharedLogFormatUnknown } from "../../domain/database-log/Errors.ts"
import * as ErrorCode from "../../domain/ErrorCode.ts"
import * as PrintableText from "../../domain/PrintableText.ts"
import type { SharedLog } from "../../services/database-log/SharedLog.ts"
import { defaultTablePrefix } from "../database-log/Options.ts"
import { retry } from "../database-log/Retry.ts"
import * as SharedLogSql from "../database-log/SharedLogSql.ts"
import type { Row } from "../database-log/StatementRunner.ts"
import * as Statements from "../database-log/Statements.ts"
import * as SecretFile from "../encryption/SecretFile.ts"
import * as PathText from "../runtime/PathText.ts"
import * as RunningClock from "../runtime/RunningClock.ts"
import * as UrgentWarning from "../runtime/UrgentWarning.ts"
import * as Arguments from "./Arguments.ts"
import { type DatabaseFlags, logOf } from "./DatabaseFlags.ts"
import { DatabaseAway, DatabaseRefused } from "./Failure.ts"

/** How long a start or a statement waits for the database. */
const patienceMillis = 60_000
const answerMillis = 10_000
const passwordBytesMax = 4_096

type Failure = DatabaseAway | DatabaseRefused

const refuse = (message: string): DatabaseRefused => new DatabaseRefused({ message })

/** Returns the client and the log. */
export const connect: (
  flags: DatabaseFlags
) => Effect.Effect<
  Context.Context<SharedLog | SqlClient>,
  Failure | SharedLogFormatUnknown,
  Scope.Scope
> = Effect.fnUntraced(function* (flags) {
  const url = yield* Effect.mapError(Effect.fromResult(DatabaseUrl.parse(flags.database)), (why) =>
    refuse(`cannot use --database: ${why}`)
  )
  const isTyped = Arguments.valueOf("database", yield* Arguments.typed) !== undefined
  if (url.password !== undefined && isTyped) {
    return yield* refuse(
      "every local user can read a password on the command line; put the URL in SEALOG_DATABASE, or pass --database-password-file"
    )
  }
  const config = yield* configOf(url, flags.databasePasswordFile)
  const PgClient = yield* Effect.promise(() => import("@effect/sql-pg/PgClient"))
  const clients = yield* Effect.forEach(url.ways, (tls) =>
    Effect.flatMap(sslOf(tls), (ssl) =>
      Effect.orDie(Layer.build(PgClient.layer({ ...config, ssl })))
    )
  )
  const client = yield* firstAccepted(clients)
  const log = SharedLogSql.layer({ log: logOf(flags), patience: patienceMillis })
  const services = yield* Layer.build(log).pipe(
    Effect.provideContext(client),
    Effect.catchTag("SharedLogUnavailable", ({ cause }) => Effect.fail(failureOf(cause)))
  )
  const [lacking] = yield* ask(client, Statements.make(defaultTablePrefix).missingRights)
  if (lacking !== undefined) {
    return yield* refuse(
      `the database role lacks ${lacking.privilege} on ${lacking.name}; grant the rights that docs/reference/postgresql.md lists`
    )
  }
  return Context.merge(client, services)
})

const configOf = Effect.fnUntraced(function* (
  url: DatabaseUrl.DatabaseUrl,
  passwordFile: string | undefined
): Effect.fn.Return<PgPoolConfig, DatabaseRefused> {
  if (passwordFile !== undefined) yield* passwordIn(passwordFile)
  const username =
    url.user ??
    (yield* Effect.try({
      try: () => userInfo().username,
      catch: () => refuse("cannot use --database: it names no user")
    }))
  const fixed = url.password === undefined ? undefined : Redacted.make(url.password)
  return {
    host: url.host,
    port: url.port,
    database: url.database,
    username,
    password: passwordFile === undefined ? fixed : Effect.orDie(passwordIn(passwordFile)),
    applicationName: url.applicationName ?? "sealog",
    startupOptions: url.options,
    // PgBouncer's transaction mode loses prepared statements.
    prepare: false
  }
})

const cures = {
  ...SecretFile.cures,
  unreadable: "it cannot be read",
  notOneLine: "it must hold only the password, on one line"
}

const passwordIn = (path: string): Effect.Effect<Redacted.Redacted, DatabaseRefused> =>
  SecretFile.read(path, passwordBytesMax, (bytes) => {
    const password = /^\ufeff?(.+)([\r\n]\s*)?$/.exec(bytes.toString())?.[1]
    return password === undefined || password.includes("\0") || bytes.length > passwordBytesMax
      ? Result.fail({ reason: "notOneLine" as const })
      : Result.succeed(Redacted.make(password))
  }).pipe(
    Effect.mapBoth({
      onSuccess: ({ value }) => value,
      onFailure: ({ reason }) =>
        refuse(`cannot use the password file ${PathText.of(path)}: ${cures[reason]}`)
    })
  )

const sslOf = (
  tls: DatabaseUrl.Tls | undefined
): Effect.Effect<ConnectionOptions | false, DatabaseRefused> =>
  Effect.try({
    try: () => {
      if (tls === undefined) return false
      const [ca, cert, key] = [tls.authorityFile, tls.certificateFile, tls.keyFile].map((path) =>
        path === undefined ? undefined : readFileSync(path)
      )
      // This throws for a key that cannot be used. The driver would throw outside of any effect.
      createSecureContext({ ca, cert, key })
      return {
        ca,
        cert,
        key,
        ...(tls.minVersion && { minVersion: tls.minVersion }),
        rejectUnauthorized: tls.verifies !== "nothing",
        ...(tls.verifies === "authority" && { checkServerIdentity: () => undefined })
      }
    },
    catch: (cause) =>
      refuse(`cannot use sslrootcert, sslcert or sslkey of --database: ${(cause as Error).message}`)
  })

const ask = (
  client: Context.Context<SqlClient>,
  statement: string
): Effect.Effect<ReadonlyArray<Row>, Failure> =>
  Context.get(client, SqlClient)
    .unsafe<Row>(statement)
    .pipe(
      Effect.mapError(({ reason }) => reason.cause),
      RunningClock.timeout(answerMillis),
      Effect.mapError(failureOf)
    )

/** Returns the first client that reaches a primary, and waits while the database is away. */
const firstAccepted = Effect.fnUntraced(function* <Client extends Context.Context<SqlClient>>(
  clients: ReadonlyArray<Client>
): Effect.fn.Return<Client, Failure> {
  const attempt = Effect.gen(function* () {
    const refusals: Array<DatabaseRefused> = []
    for (const client of clients) {
      const result = yield* Effect.result(ask(client, "SELECT 1 WHERE pg_is_in_recovery()"))
      if (Result.isSuccess(result) && result.success.length === 0) return client
      const failure = Result.isFailure(result)
        ? result.failure
        : new DatabaseAway({ message: "the URL leads to a read-only standby, not to the primary" })
      if (failure._tag === "DatabaseAway") return yield* failure
      refusals.push(failure)
    }
    // If only one way got as far as the login, its refusal is the one to act on.
    return yield* refusals.find(({ message }) => /password/.test(message)) ?? refusals.at(-1)!
  })
  let warning: string | undefined
  const warn = ({ _tag, message }: Failure): Effect.Effect<void> => {
    if (_tag !== "DatabaseAway" || message === warning) return Effect.void
    warning = message
    return UrgentWarning.log(`${message}; retrying for up to ${patienceMillis / 1_000} s`)
  }
  const isAway = ({ _tag }: Failure): boolean => _tag === "DatabaseAway"
  return yield* retry(Effect.tapError(attempt, warn), patienceMillis, isAway)
})

/** The causes that no retry mends, by their code and message. */
const advice: ReadonlyArray<readonly [RegExp, string]> = [
  [
    /^ERR_TLS_CERT_ALTNAME_INVALID/,
    "use a host name that the certificate has, or add sslmode=verify-ca with sslrootcert=FILE to the URL"
  ],
  [/^CERT_(HAS_EXPIRED|NOT_YET_VALID)/, "check the server's certificate and this machine's clock"],
  [
    /^\w*(CERT|SIGNATURE|INVALID_CA)\w* /,
    "add sslrootcert=FILE to the URL, with the certificate of your provider's authority. sslmode=require without sslrootcert encrypts, but verifies nothing"
  ],
  [/^ERR_SSL_/, "check sslcert and sslkey in the URL"],
  [
    /does not support TLS/,
    "turn on TLS at the server, or add sslmode=disable to the URL if you trust the network"
  ],
  [
    /^28|password|SASL auth/i,
    "check the user, the password and sslmode. The password belongs in the URL in SEALOG_DATABASE, or in --database-password-file"
  ],
  [/^3D000|no such database/, "create that database, or correct its name in the URL"],
  [
    /^(42501|3F000)/,
    "the role must be allowed to create Sealog's tables, or to use them: see docs/reference/postgresql.md"
  ],
  [/^(22023|42704|42601)|unsupported startup parameter/, "check `options` in the URL"]
]

function failureOf(cause: unknown): Failure {
  const code = String(ErrorCode.of(cause) ?? "")
  const reason = PrintableText.inLine((cause instanceof Error && cause.message) || code)
  const remedy = advice.find(([pattern]) => pattern.test(`${code} ${reason}`))?.[1]
  return remedy === undefined
    ? new DatabaseAway({ message: `cannot reach the database: ${reason}` })
    : refuse(`cannot use the database: ${reason}; ${remedy}`)
}
