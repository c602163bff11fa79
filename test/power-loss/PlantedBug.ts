/**
 * Bugs that a power-loss campaign must find. They are planted with `node --import`, which replaces a module
 * as it is loaded, so production code contains none of them.
 */
import { registerHooks } from "node:module"
import * as PlantedLogOptions from "../support/PlantedLogOptions.ts"

interface Replacement {
  readonly of: RegExp
  readonly importedBy: string
  /** The replacement, a module in this folder. */
  readonly by: string
}

const replacements: Readonly<Record<string, Replacement>> = {
  namesNotSynced: {
    of: /^node:fs$/,
    importedBy: "storage/LmdbFile.ts",
    by: "PlantedFs.ts"
  },
  stateSplit: {
    of: /\/StateStoreLmdb\.ts$/,
    importedBy: "node/Node.ts",
    by: "PlantedStateStore.ts"
  },
  namesSplit: {
    of: /\/StateRowsLmdb\.ts$/,
    importedBy: "storage/StateWriteBehind.ts",
    by: "PlantedRows.ts"
  }
}

const variable = "SEALOG_TEST_PLANTED_POWER_LOSS_BUG"
const replacementEnvironment = (name: string) => ({
  NODE_OPTIONS: `--import=${import.meta.url}`,
  [variable]: name
})

/** The environment variables that plant each bug in a process. */
export const environments: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  /** The log is never flushed. */
  logNotSynced: PlantedLogOptions.environment({ noSync: true }),
  /** A commit's meta page can reach the disk before its data pages. */
  logOverlapping: PlantedLogOptions.environment({ overlappingSync: true }),
  /** No name in the data directory is flushed. */
  namesNotSynced: replacementEnvironment("namesNotSynced"),
  /** The values of a batch of entries are committed separately from the applied index. */
  stateSplit: replacementEnvironment("stateSplit"),
  /** The rows of a sealed file are committed separately from the nodes that hold their names. */
  namesSplit: replacementEnvironment("namesSplit")
}

const planted = replacements[process.env[variable] ?? ""]

if (planted !== undefined) {
  const { by, importedBy, of } = planted
  registerHooks({
    resolve: (specifier, context, next) =>
      of.test(specifier) && context.parentURL?.endsWith(`/src/layers/${importedBy}`) === true
        ? {
            url: new URL(by, import.meta.url).href,
            format: "module-typescript",
            shortCircuit: true
          }
        : next(specifier, context)
  })
}
