/**
 * `sealog kv …`: the commands that read and write keys.
 *
 * `kv get` exits with 1 if the key is missing, so that a script can test for a key with `if sealog kv get …`.
 * Proof: `test/e2e/Kv.test.ts`.
 */
import * as Command from "effect/cli/Command"
import type * as GlobalFlag from "effect/cli/GlobalFlag"
import type * as FileSystem from "effect/FileSystem"
import type * as Stdio from "effect/Stdio"
import * as Delete from "./Delete.ts"
import * as Get from "./Get.ts"
import * as History from "./History.ts"
import * as ImportExport from "./ImportExport.ts"
import * as Put from "./Put.ts"
import * as Range from "./Range.ts"
import * as Restore from "./Restore.ts"
import * as Txn from "./Txn.ts"
import * as Watch from "./Watch.ts"

/** The services that the subcommands require. */
type Environment = GlobalFlag.Setting.Identifier<"json"> | FileSystem.FileSystem | Stdio.Stdio

export const command: Command.Command<"kv", object, object, Error, Environment> = Command.make(
  "kv"
).pipe(
  Command.withDescription("Read and write keys"),
  Command.withSubcommands([
    Put.command,
    Get.command,
    Delete.command,
    Range.command,
    Watch.command,
    History.command,
    Txn.command,
    ImportExport.exportation,
    ImportExport.importation,
    Restore.command
  ])
)
