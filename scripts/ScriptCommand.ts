/** Runs a script that takes flags. An error is printed as one line on stderr, with exit code 1. */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as NodeServices from "@effect/platform-node/NodeServices"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import { version } from "../src/domain/Version.ts"

/** Prints a progress line to stderr. Stdout is reserved for the script's result. */
export const say = (line: string) => Effect.sync(() => console.error(line))

/** Runs the command as the main program of the process. */
export const runMain = <
  Name extends string,
  Input,
  Context,
  E extends { readonly message: string }
>(
  command: Command.Command<Name, Input, Context, E, NodeServices.NodeServices>
): void =>
  Command.run(command, { version }).pipe(
    Effect.tapError((error) => say(`${command.name}: ${error.message}`)),
    Effect.provide(NodeServices.layer),
    NodeRuntime.runMain({ disableErrorReporting: true })
  )
