/** Run by a test: a program that nobody can interrupt, with a last bound to its stop. */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as StopDeadline from "../../src/layers/command/serve/StopDeadline.ts"

const stuck = Effect.andThen(
  Effect.sync(() => console.log("runs")),
  Effect.never
)

// Waiting for ever keeps no process alive.
setInterval(() => {}, 1 << 30)

StopDeadline.ofProcess(100).pipe(
  Effect.andThen(Effect.uninterruptible(stuck)),
  Effect.scoped,
  NodeRuntime.runMain
)
