/**
 * `sealog kv …`: the commands that read and write keys.
 *
 * `kv get` exits with 1 if the key is missing, so that a script can test for a key with `if sealog kv get …`.
 * Proof: `test/e2e/Kv.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Subcommands from "../Subcommands.ts"

const loaders: Subcommands.Loaders = {
  put: async () => (await import("./Put.ts")).command,
  get: async () => (await import("./Get.ts")).command,
  delete: async () => (await import("./Delete.ts")).command,
  range: async () => (await import("./Range.ts")).command,
  watch: async () => (await import("./Watch.ts")).command,
  history: async () => (await import("./History.ts")).command,
  txn: async () => (await import("./Txn.ts")).command,
  export: async () => (await import("./ImportExport.ts")).exportation,
  import: async () => (await import("./ImportExport.ts")).importation,
  restore: async () => (await import("./Restore.ts")).command
}

/** `rest` holds the words after `kv`. */
export const load = async (rest: ReadonlyArray<string>): Promise<Subcommands.Subcommand> =>
  Command.make("kv").pipe(
    Command.withDescription("Read and write keys"),
    Command.withSubcommands(await Subcommands.load(loaders, rest))
  )
