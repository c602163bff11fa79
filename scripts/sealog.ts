/** `npm run -s sealog -- …`: runs the command line from the current sources, bundled to start fast. */
import { pathToFileURL } from "node:url"
import * as BuiltCommand from "./build/BuiltCommand.ts"

await import(pathToFileURL(BuiltCommand.path).href)
