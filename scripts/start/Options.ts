/** The options of `npm start`. Proof: `test/start/Plan.test.ts`. */
import { parseArgs } from "node:util"
import * as Data from "effect/Data"
import * as Plan from "./Plan.ts"

export interface Options extends Plan.PlanOptions {
  /** Whether to remove the nodes' data before starting. */
  readonly reset: boolean
  /** Whether to print the nodes' routine events too. */
  readonly verbose: boolean
}

export class OptionsRefused extends Data.TaggedError("OptionsRefused")<{
  readonly message: string
}> {}

export const usage = `usage: npm start -- [--reset] [--begin-in-plaintext] [--verbose] [--port PORT] [--data-dir DIRECTORY]
  --begin-in-plaintext
              do not encrypt a new cluster, so that you can try \`sealog encryption enable\`
  --verbose   print the nodes' whole logs, and not only warnings and errors
  --reset     remove what the three nodes have stored, and begin anew
  --port      first of the ports, ${Plan.portDefault} if not given: clients PORT to PORT+2, peers PORT+5 to PORT+7,
              metrics PORT+20 to PORT+22
  --data-dir  where the nodes store, ./data if not given`

/** Returns the parsed options, or the reason why they are invalid. */
export function parse(args: ReadonlyArray<string>): Options | OptionsRefused {
  try {
    const { values } = parseArgs({
      args: [...args],
      options: {
        reset: { type: "boolean", default: false },
        "begin-in-plaintext": { type: "boolean", default: false },
        verbose: { type: "boolean", default: false },
        port: { type: "string", default: `${Plan.portDefault}` },
        "data-dir": { type: "string", default: "data" }
      }
    })
    const port = Number(values.port)
    if (!Number.isInteger(port) || port < 1 || port > Plan.portMax) {
      return new OptionsRefused({ message: `--port must be from 1 to ${Plan.portMax}\n${usage}` })
    }
    const {
      "begin-in-plaintext": beginsInPlaintext,
      "data-dir": directory,
      reset,
      verbose
    } = values
    return { beginsInPlaintext, directory, port, reset, verbose }
  } catch (error) {
    const { message } = error as Error
    return new OptionsRefused({ message: `${message}\n${usage}` })
  }
}
