#!/usr/bin/env node
/**
 * The entry point of the `sealog` command. It has no logic; the commands are in `layers/command/`.
 *
 * `serve` prints one line of JSON when it is ready. Logs and errors go to stderr.
 *
 * Proof: `test/e2e/Config.test.ts`, `test/e2e/CommandOutput.test.ts`.
 */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as NodeServices from "@effect/platform-node/NodeServices"
import * as Effect from "effect/Effect"
import * as CommandLine from "./layers/command/CommandLine.ts"
import * as Failure from "./layers/command/Failure.ts"
import * as TerminalMode from "./layers/command/TerminalMode.ts"

// Ignore SIGUSR1. By default it starts Node's debugger, through which the encryption keys could be read.
process.on("SIGUSR1", () => {})
TerminalMode.leaveToPager()

CommandLine.run.pipe(
  Effect.provide(NodeServices.layer),
  NodeRuntime.runMain({ disableErrorReporting: true, teardown: Failure.teardown })
)
