#!/usr/bin/env node
/**
 * The entry point of the `sealog` command. It has no logic; the commands are in `layers/command/`.
 *
 * `serve` prints one line of JSON when it is ready. Logs and errors go to stderr.
 */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as NodeServices from "@effect/platform-node/NodeServices"
import * as Effect from "effect/Effect"
import * as CommandLine from "./layers/command/CommandLine.ts"
import * as CommandFailure from "./layers/command/Failure.ts"

// Without a handler, SIGUSR1 starts Node's debugger, which could read keys.
process.on("SIGUSR1", () => {})

CommandLine.run.pipe(
  Effect.provide(NodeServices.layer),
  NodeRuntime.runMain({ disableErrorReporting: true, teardown: CommandFailure.teardown })
)
