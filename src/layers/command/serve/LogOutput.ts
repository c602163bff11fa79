/**
 * Writes the diagnostic log of `sealog serve` to stderr, one line per event, as text (logfmt) or JSON.
 *
 * Lines are buffered until the node has passed its startup checks and is serving. If the start fails, the
 * buffer is dropped, so the error is the only output (`command/Failure`). There is one exception: if the node
 * has to wait for other nodes, it says so at once, because the operator may have to act.
 * `UrgentWarning` does the same for other problems.
 * Proof: `test/e2e/Log.test.ts`, `test/e2e/Serve.test.ts`.
 */

import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import type { LogLevel } from "effect/LogLevel"
import * as References from "effect/References"
import type { NodeEventTag } from "../../../domain/telemetry/NodeEvent.ts"
import { IsUrgent } from "../../runtime/UrgentWarning.ts"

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
  "RebuildWaiting"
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
  readonly write: (line: string) => void
}

export function make({ format, isLogged, write }: Options): LogOutput {
  let buffer: Array<string> | undefined = []
  const logger = Logger.make((options) => {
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
