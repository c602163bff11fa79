/**
 * `sealog serve` as the command line knows it. What it does is in `Serve`, loaded only to be done:
 * the other commands need no node, and start in a third of the time without.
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
    ballastBytes: Flags.ballastBytes,
    compactionEntries: Flags.compactionEntries,
    compactionTailEntries: Flags.compactionTailEntries,
    keyDays: Flags.keyDays,
    logFormat: Flags.logFormat,
    otlpEndpoint: Flags.otlpEndpoint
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
