/** A program that runs the command lines in its argument, and prints how each has ended. Both are JSON. */
import * as Effect from "effect/Effect"
import * as CommandInProcess from "../../support/CommandInProcess.ts"

const lines = JSON.parse(process.argv[2]!) as ReadonlyArray<ReadonlyArray<string>>
const results = await Effect.runPromise(Effect.forEach(lines, (line) => CommandInProcess.run(line)))
process.stdout.write(JSON.stringify(results), () => process.exit())
