/**
 * Holds the counters of one node, and writes the node's events to Effect's logger as structured lines.
 *
 * The program that builds the node chooses the loggers, the format and the minimum level. Each line carries
 * the node, the group, and the event's tag and fields.
 * Proof: `test/layers/base/telemetry/NodeEvents.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Counters } from "../../../domain/base/telemetry/Counters.ts"
import {
  fieldsOf,
  isRoutine,
  lineOf,
  type NodeEvent,
  type RoutineLevel
} from "../../../domain/base/telemetry/NodeEvent.ts"
import type { GroupId, NodeName } from "../../../domain/Ids.ts"
import { RoutineLogLevel } from "../../../services/base/RoutineLogLevel.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"

export interface Options {
  readonly nodeName: NodeName
  readonly groupId: GroupId
}

/** Logs an event. This function does not add the node's name, so it can run before the node exists. */
export const log = (event: NodeEvent, routineLevel: RoutineLevel = "Info"): Effect.Effect<void> => {
  const { message, severity } = lineOf(event)
  const level = isRoutine(event) ? routineLevel : severity
  return Effect.annotateLogs(Effect.logWithLevel(level)(message), fieldsOf(event))
}

/** How many recent events are kept for a fault report. */
const recentMax = 256

const make = Effect.fnUntraced(function* ({ groupId, nodeName }: Options) {
  const context = yield* Effect.context<never>()
  const routineLevel = Context.get(context, RoutineLogLevel)
  const labels = { node: nodeName, group: groupId }
  const empty = () => 0
  const clock = yield* Clock.Clock
  const recent: Array<string> = []
  return Telemetry.of({
    counters: new Counters(),
    depths: {
      inboxCount: empty,
      pendingCount: empty,
      pendingBytes: empty,
      clientConnectionCount: empty,
      answerBytes: empty
    },
    recentEvents: () => recent,
    report: (event) => {
      const at = new Date(clock.currentTimeMillisUnsafe()).toISOString()
      recent.push(JSON.stringify({ at, ...fieldsOf(event) }))
      if (recent.length > recentMax) recent.shift()
      // Ignore a logger that throws. The node must keep running, and there is nowhere to log the error.
      Effect.runSyncExitWith(context)(Effect.annotateLogs(log(event, routineLevel), labels))
    }
  })
})

export const layer = (options: Options): Layer.Layer<Telemetry> =>
  Layer.effect(Telemetry, make(options))
