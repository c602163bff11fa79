/**
 * Defines the flags of `sealog serve`. The implementation, `Serve`, is imported only when the command runs.
 * Other commands do not need the node's code, and start in a third of the time without it.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Flags from "../Flags.ts"
import * as KekSource from "../KekSource.ts"
import { CommandProcess } from "../Process.ts"

export const command = Command.make(
  "serve",
  {
    directory: Flags.dataDirectory,
    nodeName: Flags.nodeName,
    listen: Flags.listen,
    advertise: Flags.advertise,
    metricsListen: Flags.metricsListen,
    metricsNeedAccess: Flags.metricsNeedAccess,
    tlsCertificateFile: Flags.tlsCertificateFile,
    tlsKeyFile: Flags.tlsKeyFile,
    bootstrap: Flags.bootstrap,
    bootstrapSecret: Flags.bootstrapSecret,
    join: Flags.join,
    peerListen: Flags.peerListen,
    peerAdvertise: Flags.peerAdvertise,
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
      const { serve } = yield* Effect.promise(() => import("./Serve.ts"))
      yield* serve({
        ...options,
        advertise: Option.getOrUndefined(options.advertise),
        metricsListen: Option.getOrUndefined(options.metricsListen),
        tlsCertificateFile: Option.getOrUndefined(options.tlsCertificateFile),
        tlsKeyFile: Option.getOrUndefined(options.tlsKeyFile),
        bootstrap: Option.getOrUndefined(options.bootstrap),
        bootstrapSecret: Option.getOrUndefined(options.bootstrapSecret),
        join: Option.getOrUndefined(options.join),
        peerListen: Option.getOrUndefined(options.peerListen),
        peerAdvertise: Option.getOrUndefined(options.peerAdvertise),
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
