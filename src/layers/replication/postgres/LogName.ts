/**
 * Adds the log's name to every line that its node logs, because the nodes of all logs have the same name.
 *
 * Proof: `test/layers/node/SharedProcedures.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import { SharedLog } from "../../../services/replication/SharedLog.ts"

export const layer: Layer.Layer<never, never, SharedLog> = Layer.effect(
  References.CurrentLogAnnotations,
  Effect.gen(function* () {
    const { name } = yield* SharedLog
    const annotations = yield* References.CurrentLogAnnotations
    return name === undefined ? annotations : { ...annotations, log: name }
  })
)
