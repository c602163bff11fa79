/** The warnings that a healthy node logs on a busy machine. A test that compares output leaves them out. */
import { lineOf, type NodeEvent } from "../../src/domain/base/telemetry/NodeEvent.ts"

const messages = (["DiskWaitLong", "LogSyncSlow", "RequestSlow", "ThreadHeld"] as const).map(
  (_tag) => lineOf({ _tag } as NodeEvent).message
)

/** Whether this message, or this line in any format, is such a warning. */
export const isOfLoad = (line: unknown): boolean =>
  messages.some((message) => String(line).includes(message))

/** A line, with the indented fields and the closing brace that Effect's loggers print below it. */
const record = /^.+(?:\n(?: .*|\}))*\n?/gm

/** Returns the output of a process without these warnings. */
export const without = (output: string): string =>
  output.replace(record, (text) => (isOfLoad(text) ? "" : text))
