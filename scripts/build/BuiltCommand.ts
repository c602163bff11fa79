/** The `sealog` command, bundled. The first process to import this module builds the bundle. */
import * as BundleCache from "./BundleCache.ts"

const program = "src/main.ts"

const directory = await BundleCache.prepare({
  programs: [program],
  folders: ["src", "scripts/build"],
  variable: "SEALOG_TEST_COMMAND"
})

export const path: string = BundleCache.pathOf(directory, program)
