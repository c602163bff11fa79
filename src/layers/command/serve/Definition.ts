/**
 * `sealog serve` as the command line knows it. What it does is in `CommandServe`, loaded only to be done:
 * the other commands need no node, and start in a third of the time without.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as CommandFlags from "../Flags.ts"
import * as KekSource from "../KekSource.ts"
import { CommandProcess } from "../Process.ts"

export const command = Command.make(
  "serve",
  {
    directory: CommandFlags.dataDirectory,
    nodeName: CommandFlags.nodeName,
    listen: CommandFlags.listen,
    advertise: CommandFlags.advertise,
    metricsListen: CommandFlags.metricsListen,
    metricsNeedAccess: CommandFlags.metricsNeedAccess,
    tlsCertificateFile: CommandFlags.tlsCertificateFile,
    tlsKeyFile: CommandFlags.tlsKeyFile,
    bootstrap: CommandFlags.bootstrap,
    bootstrapSecret: CommandFlags.bootstrapSecret,
    join: CommandFlags.join,
    peerListen: CommandFlags.peerListen,
    peerAdvertise: CommandFlags.peerAdvertise,
    ...KekSource.flags,
    beginInPlaintext: CommandFlags.beginInPlaintext,
    ballastBytes: CommandFlags.ballastBytes,
    compactionEntries: CommandFlags.compactionEntries,
    compactionTailEntries: CommandFlags.compactionTailEntries,
    keyDays: CommandFlags.keyDays,
    logFormat: CommandFlags.logFormat,
    otlpEndpoint: CommandFlags.otlpEndpoint
  },
  Effect.fnUntraced(
    function* (given) {
      const { serve } = yield* Effect.promise(() => import("./Serve.ts"))
      yield* serve({
        ...given,
        advertise: Option.getOrUndefined(given.advertise),
        metricsListen: Option.getOrUndefined(given.metricsListen),
        tlsCertificateFile: Option.getOrUndefined(given.tlsCertificateFile),
        tlsKeyFile: Option.getOrUndefined(given.tlsKeyFile),
        bootstrap: Option.getOrUndefined(given.bootstrap),
        bootstrapSecret: Option.getOrUndefined(given.bootstrapSecret),
        join: Option.getOrUndefined(given.join),
        peerListen: Option.getOrUndefined(given.peerListen),
        peerAdvertise: Option.getOrUndefined(given.peerAdvertise),
        otlpEndpoint: Option.getOrUndefined(given.otlpEndpoint)
      })
    },
    Effect.onInterrupt(() =>
      Effect.map(CommandProcess, (process) => {
        process.exitCode = 0
      })
    )
  )
).pipe(Command.withDescription("Run a node"))
