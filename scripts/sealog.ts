/** `npm run -s sealog -- …`: runs the command line from the current sources, bundled to start fast. */
import { pathToFileURL } from "node:url"
import * as BuiltPrograms from "../test/processes/BuiltPrograms.ts"

await import(pathToFileURL(BuiltPrograms.pathOf("src/main.ts")).href)
