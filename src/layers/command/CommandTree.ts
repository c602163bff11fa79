/** The table of the commands of `sealog`. Proof: `test/layers/command/CommandTree.test.ts`. */
import * as Command from "effect/cli/Command"
import * as Output from "./Output.ts"
import * as Subcommands from "./Subcommands.ts"
import * as ConfigFile from "./serve/ConfigFile.ts"

export type CommandTree = Command.Command<"sealog", never, unknown, unknown, Command.Environment>

const loaders: Subcommands.Loaders = {
  serve: async () => (await import("./serve/Definition.ts")).command,
  kv: async (rest) => (await import("./kv/Kv.ts")).load(rest),
  lease: async () => (await import("./Lease.ts")).command,
  lock: async () => (await import("./Lock.ts")).command,
  run: async () => (await import("./run/Run.ts")).command,
  http: async () => (await import("./Http.ts")).command,
  ui: async () => (await import("./Ui.ts")).command,
  status: async () => (await import("./Status.ts")).command,
  check: async () => (await import("./Check.ts")).command,
  compact: async () => (await import("./Compact.ts")).command,
  member: async () => (await import("./Member.ts")).command,
  access: async () => (await import("./Access.ts")).command,
  upgrade: async () => (await import("./Upgrade.ts")).command,
  leader: async () => (await import("./Leader.ts")).command,
  encryption: async () => (await import("./encryption/Encryption.ts")).command,
  purge: async () => (await import("./Purge.ts")).command,
  kek: async () => (await import("./Kek.ts")).command,
  secret: async () => (await import("./Secret.ts")).command,
  snapshot: async () => (await import("./Snapshot.ts")).command,
  recover: async () => (await import("./Recover.ts")).command,
  report: async () => (await import("./Report.ts")).command,
  log: async () => (await import("./Dump.ts")).log,
  sidecar: async () => (await import("./Dump.ts")).sidecar
}

/** Returns as much of the tree as `line` needs. An empty line needs the whole tree. */
export async function load(line: ReadonlyArray<string>): Promise<CommandTree> {
  // A script of completions covers all commands, wherever its flag stands.
  const path = line.some((word) => word.startsWith("--completions")) ? [] : line
  return Command.make("sealog").pipe(
    Command.withDescription("Replicated, encrypted log and key-value store"),
    Command.withSubcommands(await Subcommands.load(loaders, path)),
    // Keep `withGlobalFlags` after `withSubcommands`. `withGlobalFlags` affects only the subcommands that
    // were added before it.
    Command.withGlobalFlags([Output.Json, ConfigFile.File])
  )
}
