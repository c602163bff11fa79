/**
 * Defines the flags of `sealog serve`. The implementation, `Serve`, is imported only when the command runs.
 * Other commands do not need the node's code, and start in a third of the time without it.
 */

import * as CliError from "effect/cli/CliError"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as DatabaseFlags from "../DatabaseFlags.ts"
import { DatabaseRefused } from "../Failure.ts"
import * as Flags from "../Flags.ts"
import * as KekSource from "../KekSource.ts"
import { CommandProcess } from "../Process.ts"
import type { InDatabase, OnDisk } from "./Options.ts"

export const command = Command.make(
  "serve",
  {
    directory: Flag.optional(
      Flag.withDescription(
        Flags.dataDirectory,
        "Data directory of the node; required without --database"
      )
    ),
    nodeName: Flag.optional(
      Flag.withDescription(
        Flags.nodeName,
        "Name of the node; required without --database. It cannot change once the data directory has been created"
      )
    ),
    database: Flag.optional(DatabaseFlags.database),
    ...DatabaseFlags.others,
    requiresIntactLog: Flags.requireIntactLog,
    acceptedLoss: Flags.acceptLoss,
    listen: Flags.listen,
    advertise: Flags.advertise,
    allowLocalUsers: Flags.allowLocalUsers,
    metricsListen: Flags.metricsListen,
    metricsNeedAccess: Flags.metricsNeedAccess,
    tlsCertificateFile: Flags.tlsCertificateFile,
    tlsKeyFile: Flags.tlsKeyFile,
    bootstrap: Flags.bootstrap,
    bootstrapSecret: Flags.bootstrapSecret,
    join: Flags.join,
    peerListen: Flags.peerListen,
    peerAdvertise: Flags.peerAdvertise,
    electionTimeoutMillis: Flags.electionTimeoutMillis,
    ...KekSource.flags,
    beginInPlaintext: Flags.beginInPlaintext,
    rebuildState: Flags.rebuildState,
    forgetRollback: Flags.forgetRollback,
    isExpiryOff: Flags.toggle(
      "no-expiry",
      "Keep and serve the keys whose deadline has passed, to rescue them after a restore"
    ),
    ballastBytes: Flags.ballastBytes,
    storeBytesMax: Flags.storeBytesMax,
    compactionEntries: Flags.compactionEntries,
    compactionTailEntries: Flags.compactionTailEntries,
    historyMebibytes: Flags.historyMebibytes,
    keyDays: Flags.keyDays,
    logAccess: Flags.logAccess,
    logFormat: Flags.logFormat,
    otlpEndpoint: Flags.otlpEndpoint
  },
  Effect.fnUntraced(
    function* (options) {
      const place = yield* placeOf({
        ...options,
        database: Option.getOrUndefined(options.database),
        directory: Option.getOrUndefined(options.directory),
        nodeName: Option.getOrUndefined(options.nodeName)
      })
      yield* DatabaseFlags.withholdUrl
      const { serve } = yield* Effect.promise(() => import("./Serve.ts"))
      yield* serve({
        ...options,
        ...place,
        advertise: Option.getOrUndefined(options.advertise),
        metricsListen: Option.getOrUndefined(options.metricsListen),
        tlsCertificateFile: Option.getOrUndefined(options.tlsCertificateFile),
        tlsKeyFile: Option.getOrUndefined(options.tlsKeyFile),
        bootstrap: Option.getOrUndefined(options.bootstrap),
        bootstrapSecret: Option.getOrUndefined(options.bootstrapSecret),
        join: Option.getOrUndefined(options.join),
        peerListen: Option.getOrUndefined(options.peerListen),
        peerAdvertise: Option.getOrUndefined(options.peerAdvertise),
        electionTimeoutMillis: Option.getOrUndefined(options.electionTimeoutMillis),
        otlpEndpoint: Option.getOrUndefined(options.otlpEndpoint)
      })
    },
    Effect.onInterrupt(() =>
      Effect.map(CommandProcess, (process) => {
        process.exitCode = 0
      })
    )
  )
).pipe(Command.withDescription("Run a node"))

/** Without `--database`, a missing flag is reported as the parser reports any required flag. */
function placeOf(
  flags: Omit<InDatabase, "database"> & { readonly database: string | undefined }
): Effect.Effect<InDatabase | OnDisk, CliError.ShowHelp | DatabaseRefused> {
  const { database, databaseLog, databasePasswordFile, directory, nodeName, requiresIntactLog } =
    flags
  const { acceptedLoss } = flags
  if (database !== undefined) {
    return Effect.succeed({
      acceptedLoss,
      database,
      databaseLog,
      databasePasswordFile,
      directory,
      nodeName,
      requiresIntactLog
    })
  }
  const [flag] =
    Object.entries({
      "database-log": databaseLog !== undefined,
      "database-password-file": databasePasswordFile !== undefined,
      "accept-loss": acceptedLoss !== undefined,
      "require-intact-log": requiresIntactLog
    }).find(([, isGiven]) => isGiven) ?? []
  if (flag !== undefined) {
    const message = `--${flag} needs --database, or SEALOG_DATABASE`
    return Effect.fail(new DatabaseRefused({ message }))
  }
  if (directory !== undefined && nodeName !== undefined) {
    return Effect.succeed({ database, directory, nodeName })
  }
  const option = directory === undefined ? "data-dir" : "name"
  const errors = [new CliError.MissingOption({ option })]
  return Effect.fail(new CliError.ShowHelp({ commandPath: ["sealog", "serve"], errors }))
}
