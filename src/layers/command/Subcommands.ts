/**
 * Loads only the subcommand that a command line names, so that a short command does not build the flags and
 * schemas of all others. Proof: `test/layers/command/CommandTree.test.ts`.
 */
import type * as Command from "effect/cli/Command"
import type * as GlobalFlag from "effect/cli/GlobalFlag"

export type Subcommand = Command.Command<
  // biome-ignore lint/suspicious/noExplicitAny: the type of a command is invariant in its name
  any,
  never,
  unknown,
  unknown,
  Command.Environment | GlobalFlag.Setting.Identifier<"json">
>

/** The subcommands by name, in the order of the help text. A loader gets the words after its name. */
export type Loaders = Readonly<Record<string, (rest: ReadonlyArray<string>) => Promise<Subcommand>>>

/** If the first word names no subcommand, loads them all, because the help and the suggestions list them. */
export function load(
  loaders: Loaders,
  [first, ...rest]: ReadonlyArray<string>
): Promise<ReadonlyArray<Subcommand>> {
  const named = Object.entries(loaders).find(([name]) => name === first)?.[1]
  return Promise.all(named ? [named(rest)] : Object.values(loaders).map((loader) => loader([])))
}
