/**
 * A test program whose read of a secret hangs. Run it with one thread in Node's pool, and pass a named pipe
 * without a writer. With the argument `stuck`, it cannot be interrupted either.
 */
import { open } from "node:fs/promises"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import * as Result from "effect/Result"
import * as StopDeadline from "../../src/layers/command/serve/StopDeadline.ts"
import * as SecretFile from "../../src/layers/encryption/keys/SecretFile.ts"

const [pipe, mode] = process.argv.slice(2)

Effect.gen(function* () {
  yield* StopDeadline.ofProcess(mode === "stuck" ? 100 : 1 << 30)
  void open(pipe!)
  console.log("runs")
  const read = SecretFile.read(pipe!, 1, () => Result.void)
  yield* mode === "stuck" ? Effect.uninterruptible(read) : read
}).pipe(Effect.scoped, Effect.provideService(Logger.LogToStderr, true), NodeRuntime.runMain)
