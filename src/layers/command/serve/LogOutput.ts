/**
 * Writes the diagnostic log of `sealog serve` to stderr, one line per event, as text (logfmt) or JSON.
 *
 * Lines are buffered until the node has passed its startup checks and is serving. If the start fails, the
 * buffer is dropped, so the error is the only output (`command/Failure`). There is one exception: if the node
 * has to wait for other nodes, it says so at once, because the operator may have to act.
 * `UrgentWarning` does the same for other problems. A line of the access log is never buffered or filtered.
 * Proof: `test/e2e/Log.test.ts`, `test/e2e/Serve.test.ts`, `test/e2e/AccessLog.test.ts`.
 */

import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import type { LogLevel } from "effect/LogLevel"
import * as References from "effect/References"
import type { NodeEventTag } from "../../../domain/base/telemetry/NodeEvent.ts"
import { IsUrgent } from "../../base/runtime/UrgentWarning.ts"
import { CountLoss } from "../../server/rpc/AccessLines.ts"
import * as Output from "../Output.ts"
import { CommandProcess } from "../Process.ts"

export type LogFormat = "text" | "json"

/** The most lines to buffer during startup. Further lines are dropped. */
const bufferedLinesMax = 1_000

const formats: Record<LogFormat, Logger.Logger<unknown, string>> = {
  text: Logger.formatLogFmt,
  json: Logger.formatJson
}

const waitingEvents: ReadonlySet<unknown> = new Set<NodeEventTag>([
  "AdmissionWaiting",
  "IntroductionRefused",
  "RebuildStarted",
  "RebuildWaiting",
  "StandingBy"
])

const isWaitingEvent = ({ fiber }: Logger.Options<unknown>): boolean =>
  waitingEvents.has(fiber.getRef(References.CurrentLogAnnotations).event)

export interface LogOutput {
  readonly layer: Layer.Layer<never>
  /** Flushes the buffer. Later lines are written immediately. */
  readonly release: Effect.Effect<void>
}

export interface Options {
  readonly format: LogFormat
  readonly isLogged: (level: LogLevel) => boolean
  readonly write: Output.WriteLine
}

/** Node.js has no public way to set the mode of a pipe or a socket. A file has no handle. */
interface WithHandle {
  readonly _handle?: { readonly setBlocking?: (isBlocking: boolean) => void } | null
}

/**
 * Writes to stderr, and never waits for a pipe. All processes that share a pipe share its mode, and the start
 * of a child such as `--kek-command` makes the pipe blocking. So each write sets the mode again.
 */
export const toStderr: Effect.Effect<Output.WriteLine> = Effect.gen(function* () {
  const { stderr } = yield* CommandProcess
  const write = yield* Output.logger
  return (line, onLoss) => {
    if (stderr.isTTY !== true) (stderr as WithHandle)._handle?.setBlocking?.(false)
    write(line, onLoss)
  }
})

export function make({ format, isLogged, write }: Options): LogOutput {
  let buffer: Array<string> | undefined = []
  const logger = Logger.make((options) => {
    const countLoss = options.fiber.getRef(CountLoss)
    if (countLoss !== undefined) return write(formats[format].log(options), countLoss)
    if (!isLogged(options.logLevel)) return
    const line = formats[format].log(options)
    if (buffer === undefined || isWaitingEvent(options) || options.fiber.getRef(IsUrgent))
      write(line)
    else if (buffer.length < bufferedLinesMax) buffer.push(line)
  })
  return {
    layer: Logger.layer([logger]),
    release: Effect.sync(() => {
      for (const line of buffer ?? []) write(line)
      buffer = undefined
    })
  }
}
