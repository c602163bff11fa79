/**
 * Hands the lines of the access log to Effect's loggers, whatever the minimum level (SPEC §21).
 *
 * These lines hold names of keys. So they bypass `Telemetry.report`, which feeds `sealog report`, and they
 * belong to no span. A line that cannot be written is dropped and counted, so a request never waits for it.
 * Proof: `test/layers/server/rpc/AccessLog.test.ts`, `test/e2e/AccessLog.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as References from "effect/References"
import * as Tracer from "effect/Tracer"
import * as Limits from "../../../domain/Limits.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"

const messages = {
  KeyRequested: "a client sent a request",
  KeyChanged: "a client changed a key"
} as const

export type Log = (event: keyof typeof messages, fields: object) => void

/** Set only for a line of the access log. A logger calls it if the write of that line fails. */
export const CountLoss: Context.Reference<(() => void) | undefined> = Context.Reference<
  (() => void) | undefined
>("sealog/CountLoss", { defaultValue: () => undefined })

const backlogBytesMax = 8 * Limits.mebibyte

/** Node.js queues without a limit what a pipe does not accept. Effect's default logger writes to stdout. */
const isOutputStalled = (): boolean =>
  process.stderr.writableLength + process.stdout.writableLength > backlogBytesMax

export const make: Effect.Effect<Log, never, NodeStatus | Telemetry> = Effect.gen(function* () {
  const { counters } = yield* Telemetry
  const { nodeName } = (yield* NodeStatus).read()
  const countLoss = () => {
    counters.lostAccessLines += 1
  }
  const run = Effect.runSyncExitWith(
    (yield* Effect.context<never>()).pipe(
      Context.omit(Tracer.ParentSpan),
      Context.add(References.MinimumLogLevel, "All"),
      Context.add(CountLoss, countLoss)
    )
  )
  let shownLostCount = 0
  return (event, fields) => {
    if (isOutputStalled()) return countLoss()
    const annotations: Record<string, unknown> = { node: nodeName, event }
    if (counters.lostAccessLines > shownLostCount) {
      shownLostCount = counters.lostAccessLines
      annotations.lostCount = shownLostCount
    }
    for (const [name, value] of Object.entries(fields)) {
      if (value !== undefined) annotations[name] = value
    }
    const exit = run(Effect.annotateLogs(Effect.logInfo(messages[event]), annotations))
    if (Exit.isFailure(exit)) countLoss()
  }
})
