/**
 * The log level for a node's routine events. `sealog serve` uses the default, `Info`. An embedded node uses
 * `Debug`, unless the option `routineLogLevel` is set.
 * Proof: `test/layers/node/QuietNode.test.ts`.
 */
import * as Context from "effect/Context"
import type * as NodeEvent from "../../domain/base/telemetry/NodeEvent.ts"

export const RoutineLogLevel: Context.Reference<NodeEvent.RoutineLevel> =
  Context.Reference<NodeEvent.RoutineLevel>("sealog/RoutineLogLevel", {
    defaultValue: () => "Info"
  })
