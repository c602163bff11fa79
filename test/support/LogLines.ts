/** Collects a node's log lines in a list. */
import * as Logger from "effect/Logger"
import * as References from "effect/References"
import * as LoadWarnings from "./LoadWarnings.ts"

export interface LogLine {
  readonly level: string
  readonly message: unknown
  readonly fields: Readonly<Record<string, unknown>>
}

export class LogLines {
  readonly all: Array<LogLine> = []

  readonly logger: Logger.Logger<unknown, void> = Logger.make(({ fiber, logLevel, message }) => {
    const fields = fiber.getRef(References.CurrentLogAnnotations)
    this.all.push({ level: logLevel, message: [message].flat().join(" "), fields })
  })

  get events(): ReadonlyArray<unknown> {
    return this.all.map(({ fields }) => fields.event)
  }

  /** The warnings, without those that a busy machine causes. */
  get warnings(): ReadonlyArray<LogLine> {
    return this.all.filter(
      ({ level, message }) => level === "Warn" && !LoadWarnings.isOfLoad(message)
    )
  }

  /** The fields of every line of this event. */
  of(event: string): ReadonlyArray<Readonly<Record<string, unknown>>> {
    return this.all.flatMap(({ fields }) => (fields.event === event ? [fields] : []))
  }
}
