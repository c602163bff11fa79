/** Tests ignore the warnings of a busy machine, and no other output. */
import { format } from "node:util"
import * as Console from "effect/Console"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import { expect, it } from "vitest"
import { lineOf } from "../../src/domain/base/telemetry/NodeEvent.ts"
import * as LoadWarnings from "./LoadWarnings.ts"

const { consoleJson, consoleLogFmt, defaultLogger } = Logger

it.each(Object.entries({ consoleJson, consoleLogFmt, defaultLogger }))(
  "the tests' output filter removes the warning about a blocked thread, and nothing else, with the logger %s",
  (_, logger) => {
    const printed: Array<string> = []
    const log = (...parts: Array<unknown>) => void printed.push(`${format(...parts)}\n`)
    const { message } = lineOf({ _tag: "ThreadHeld", millis: 900, unreportedCount: 0 })
    Effect.forEach([message, "another warning", message], (text) => Effect.logWarning(text)).pipe(
      Effect.annotateLogs({ node: "n".repeat(64), millis: 900, unreportedCount: 0 }),
      Effect.provide(Logger.layer([logger])),
      Effect.provideService(Console.Console, { ...console, log }),
      Effect.runSync
    )
    expect(LoadWarnings.without(`${printed.join("")}result\n`)).toBe(`${printed[1]}result\n`)
  }
)
