/** Lets a task halt its node: the engine stops with the cause of this `Deferred` (SPEC §11). */
import * as Context from "effect/Context"
import type * as Deferred from "effect/Deferred"

export class TaskHalt extends Context.Service<TaskHalt, Deferred.Deferred<never>>()(
  "sealog/TaskHalt"
) {}
