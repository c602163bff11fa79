/**
 * `sealog kv …`: the commands on keys.
 *
 * A missing key is an answer and no failure of the node, but exits with 1, so that a script can ask
 * `if sealog kv get …`. Proof: `test/e2e/Kv.test.ts`.
 */
import * as Command from "effect/cli/Command"
import type * as GlobalFlag from "effect/cli/GlobalFlag"
import type * as FileSystem from "effect/FileSystem"
import type * as Stdio from "effect/Stdio"
import * as Delete from "./Delete.ts"
import * as Get from "./Get.ts"
import * as History from "./History.ts"
import * as Put from "./Put.ts"
import * as Range from "./Range.ts"
import * as Transfer from "./Transfer.ts"
import * as Txn from "./Txn.ts"
import * as Watch from "./Watch.ts"

/** What it needs of the machine; any of its errors is one sentence to whoever typed it. */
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
    Transfer.exportation,
    Transfer.importation
  ])
)
