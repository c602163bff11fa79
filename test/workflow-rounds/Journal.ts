/**
 * One file to which all processes of a run append their events. Each event is one synchronous append, so
 * the file has them in chronological order, and a kill loses none.
 */
import { appendFileSync, closeSync, openSync, readSync } from "node:fs"
import * as Effect from "effect/Effect"

/** `step` is `ORDER/NAME`. `result` is `STEP#UUID`, different in each execution. `runner` names a process. */
export type Event =
  | { readonly _tag: "Ready"; readonly runner: string; readonly listedPorts: ReadonlyArray<number> }
  | { readonly _tag: "Ordered"; readonly order: string }
  | { readonly _tag: "Fault"; readonly runner: string; readonly fault: string }
  /** The workflow reaches a step. Effect looks for a stored result after this. */
  | { readonly _tag: "Reached"; readonly runner: string; readonly step: string }
  | { readonly _tag: "Began"; readonly runner: string; readonly step: string }
  /** A watch of the store has seen the result. */
  | { readonly _tag: "Stored"; readonly result: string }
  /** The workflow continues with the result. */
  | { readonly _tag: "Received"; readonly runner: string; readonly result: string }
  /** A call of the workflow ended with an interruption, although its own runner was not stopping. */
  | { readonly _tag: "Interrupted"; readonly runner: string; readonly order: string }
  | {
      readonly _tag: "Answered"
      readonly runner: string
      readonly order: string
      readonly results: ReadonlyArray<string>
    }

export const stepNames = ["payment", "packing", "dispatch", "invoice"] as const
export const pollMillis = 20

export const open = Effect.fnUntraced(function* (path: string) {
  const file = yield* Effect.acquireRelease(
    Effect.sync(() => openSync(path, "a+")),
    (file) => Effect.sync(() => closeSync(file))
  )
  const buffer = Buffer.alloc(1 << 16)
  let position = 0
  return {
    append: (event: Event) => Effect.sync(() => appendFileSync(file, `${JSON.stringify(event)}\n`)),
    /** Returns the events that were appended since the last read. */
    read: Effect.sync(() => {
      const events: Array<Event> = []
      for (;;) {
        const bytes = buffer.subarray(0, readSync(file, buffer, { position }))
        const end = bytes.lastIndexOf("\n")
        if (end < 0) return events
        position += end + 1
        for (const line of bytes.toString("utf8", 0, end).split("\n")) events.push(JSON.parse(line))
      }
    })
  }
})

export type Journal = Effect.Success<ReturnType<typeof open>>
