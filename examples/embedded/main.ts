/**
 * The ledger on LMDB:
 * `npm run example -- embedded --data-dir DIRECTORY`.
 *
 * This file has all the wiring of an embedded node: a state machine, a source for the key-encryption key
 * (KEK), and a directory. The program shuts down cleanly with exit code 0. Run it again, and the balances
 * are still there.
 */
import { randomFillSync } from "node:crypto"
import { existsSync, mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { parseArgs } from "node:util"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { KekProviderFile, NodeName, Sealog } from "../../src/index.ts"
import * as Ledger from "./Ledger.ts"
import * as LedgerMachine from "./LedgerMachine.ts"
import { program } from "./Program.ts"

const directoryOf = () => {
  try {
    return parseArgs({ options: { "data-dir": { type: "string" } } }).values["data-dir"]
  } catch (cause) {
    console.error(cause instanceof Error ? cause.message : String(cause))
    process.exit(1)
  }
}
const directory = directoryOf() ?? "data/embedded"

/** Creates the KEK file on the first run. In production, keep the KEK away from the node's directory. */
const kekFile = (path: string) =>
  Layer.unwrap(
    Effect.sync(() => {
      if (!existsSync(path)) {
        writeFileSync(path, randomFillSync(Buffer.allocUnsafeSlow(32)), { mode: 0o600, flag: "wx" })
      }
      return KekProviderFile.layer({ path })
    })
  )

mkdirSync(directory, { recursive: true })
const node = Sealog.layer({
  directory: join(directory, "node"),
  nodeName: NodeName.make("ledger-1"),
  beginSealed: true
}).pipe(Layer.provide([LedgerMachine.layer, kekFile(join(directory, "kek"))]))

program.pipe(Effect.provide(Ledger.layer.pipe(Layer.provideMerge(node))), NodeRuntime.runMain)
