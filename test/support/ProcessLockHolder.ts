/** A test program that tries to lock the directory in its argument, prints the outcome, and keeps running. */
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as DataDirectoryLock from "../../src/layers/storage/DataDirectoryLock.ts"
import { DataDirectory } from "../../src/services/storage/DataDirectory.ts"

const directory = process.argv[2]!

Layer.effectDiscard(
  Effect.andThen(
    DataDirectory,
    Effect.sync(() => console.log("locked"))
  )
).pipe(
  Layer.provide(DataDirectoryLock.layer({ directory })),
  Layer.launch,
  Effect.catchTag("DataDirectoryLocked", () => Effect.sync(() => console.log("refused"))),
  Effect.catchTag("DataDirectoryFailure", ({ message }) =>
    Effect.sync(() => console.log(`failed: ${message}`))
  ),
  NodeRuntime.runMain
)

// Layer.launch waits forever, but holds no handle that keeps Node running.
setInterval(() => {}, 1 << 30)
