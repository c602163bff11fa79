/** A test program that cannot be interrupted, so only its stop deadline can end it. */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as StopDeadline from "../../src/layers/command/serve/StopDeadline.ts"

const stuck = Effect.andThen(
  Effect.sync(() => console.log("runs")),
  Effect.never
)

// `Effect.never` alone does not keep the process alive.
setInterval(() => {}, 1 << 30)

StopDeadline.ofProcess(100).pipe(
  Effect.andThen(Effect.uninterruptible(stuck)),
  Effect.scoped,
  NodeRuntime.runMain
)
