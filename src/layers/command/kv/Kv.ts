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
import * as CommandKvDelete from "./Delete.ts"
import * as CommandKvGet from "./Get.ts"
import * as CommandKvHistory from "./History.ts"
import * as CommandKvPut from "./Put.ts"
import * as CommandKvRange from "./Range.ts"
import * as CommandKvTransfer from "./Transfer.ts"
import * as CommandKvTxn from "./Txn.ts"
import * as CommandKvWatch from "./Watch.ts"

/** What it needs of the machine; any of its errors is one sentence to whoever typed it. */
type Environment = GlobalFlag.Setting.Identifier<"json"> | FileSystem.FileSystem | Stdio.Stdio

export const command: Command.Command<"kv", object, object, Error, Environment> = Command.make(
  "kv"
).pipe(
  Command.withDescription("Read and write keys"),
  Command.withSubcommands([
    CommandKvPut.command,
    CommandKvGet.command,
    CommandKvDelete.command,
    CommandKvRange.command,
    CommandKvWatch.command,
    CommandKvHistory.command,
    CommandKvTxn.command,
    CommandKvTransfer.exportation,
    CommandKvTransfer.importation
  ])
)
