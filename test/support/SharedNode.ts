/**
 * Shares one node among the tests of a file, which saves the start of a process for each test.
 *
 * A test that shares a node names its keys and locks with its own `prefix`, and expects no absolute
 * revision. A test that stops, encrypts or reconfigures a node, or needs an empty store, starts its own.
 */
import { afterAll } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import * as Process from "./ProcessSealog.ts"

/**
 * Returns an effect that gives each test the result of `start` and a new key prefix. Call this at the top
 * level of a test file. `start` runs on first use, and its scope closes after the file's last test.
 */
export const make = <A extends object, E>(start: Effect.Effect<A, E, Scope.Scope>) => {
  const scope = Scope.makeUnsafe()
  afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))
  let startUp: Promise<A> | undefined
  let useCount = 0
  return Effect.promise(async () => {
    // This runs outside the test's fiber, so that a test that times out does not interrupt it.
    startUp ??= Effect.runPromise(Scope.provide(start, scope))
    return { ...(await startUp), prefix: `test-${++useCount}/` }
  })
}

/** Starts a single plaintext node without a KEK. */
export const plaintext = Effect.flatMap(Process.temporaryDirectory, (directory) =>
  Process.serve({ directory, nodeName: "a" })
)
