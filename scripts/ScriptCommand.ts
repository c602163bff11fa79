/**
 * Runs a script that takes flags. An error is printed as one line on stderr, with exit code 1. The script
 * ignores the user's settings for Sealog, unless it asks for them.
 *
 * Proof: `test/scripts/ScriptCommand.test.ts`.
 */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as NodeServices from "@effect/platform-node/NodeServices"
import * as CliError from "effect/cli/CliError"
import * as CliOutput from "effect/cli/CliOutput"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { version } from "../src/domain/Version.ts"
import * as UserSettings from "./processes/UserSettings.ts"

/** Prints a progress line to stderr. Stdout is reserved for the script's result. */
export const say = (line: string) => Effect.sync(() => console.error(line))

/** Leaves out the help that would surround the error about a mistyped flag. */
const presenter = CliOutput.layerPresenter({
  present: (event) =>
    event._tag === "InvalidInvocation" ? Effect.void : CliOutput.defaultPresenter.present(event)
})

const messageOf = (error: { readonly message: string }): string =>
  error instanceof CliError.ShowHelp && error.errors.length > 0
    ? error.errors.map(({ message }) => message.replace(/\s+/g, " ")).join("; ")
    : error.message

const run = <Name extends string, Input, Context, E extends { readonly message: string }>(
  command: Command.Command<Name, Input, Context, E, NodeServices.NodeServices>
) =>
  Command.run(command, { version }).pipe(
    Effect.tapError((error) => say(`${command.name}: ${messageOf(error)}`)),
    Effect.provide([NodeServices.layer, presenter])
  )

/** Runs the command as the main program of the process. */
export const runMain = <
  Name extends string,
  Input,
  Context,
  E extends { readonly message: string }
>(
  command: Command.Command<Name, Input, Context, E, NodeServices.NodeServices>
): void => {
  UserSettings.ignore()
  NodeRuntime.runMain(run(command), { disableErrorReporting: true })
}

/** Returns the values of the flags. After an error, or after `--help`, it ends the process instead. */
export async function parse<const Flags extends Command.Command.Config>(
  name: string,
  flags: Flags,
  { obeysUserSettings = false }: { readonly obeysUserSettings?: boolean } = {}
): Promise<Command.Command.Config.Infer<Flags>> {
  if (!obeysUserSettings) UserSettings.ignore()
  let values: Command.Command.Config.Infer<Flags> | undefined
  const command = Command.make(name, flags, (parsed) =>
    Effect.sync(() => {
      values = parsed
    })
  )
  const exit = await Effect.runPromiseExit(run(command))
  return values ?? process.exit(Exit.isSuccess(exit) ? 0 : 1)
}
