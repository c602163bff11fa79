/** Tests that the failpoints hold a real process once at each step of the cutover, and that it resumes. */
import { mkdtemp, readdir, rm, writeFile } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { seededNumbers } from "../support/SeededNumbers.ts"
import * as Failpoint from "./Failpoint.ts"
import * as Failpoints from "./Failpoints.ts"
import * as Nodes from "./Nodes.ts"
import * as Operator from "./Operator.ts"

/** Starts a single-node cluster in phase 1. */
const startNode = Effect.gen(function* () {
  const directory = yield* Effect.acquireRelease(
    Effect.promise(() => mkdtemp(join(tmpdir(), "sealog-failpoints-"))),
    (path) => Effect.promise(() => rm(path, { recursive: true, force: true }))
  )
  const kekFile = join(directory, "kek")
  yield* Effect.promise(() => writeFile(kekFile, new Uint8Array(32).fill(7), { mode: 0o600 }))
  const failpoints = join(directory, "failpoints")
  yield* Failpoints.prepare(failpoints)
  const numbers = seededNumbers(1)
  const nodes = yield* Nodes.make({
    directory,
    kekFile,
    random: numbers.next,
    failpoints,
    beginsInPlaintext: true
  })
  yield* nodes.start(yield* nodes.place("n1"), [])
  yield* nodes.ready("n1")
  const operator = yield* Operator.make(nodes, numbers)
  yield* operator.order((client) => client.call("EnableStorageEnvelope"))
  return { failpoints, nodes, operator }
})

const reachedSteps = (directory: string) =>
  Effect.map(
    Effect.promise(() => readdir(directory)),
    (files) =>
      Failpoint.steps.filter((step) =>
        files.some((file) => Failpoint.nodeOf(file, step) !== undefined)
      )
  )

describe("a node with failpoints", () => {
  it.live(
    "pauses at each cutover step whose failpoint is set, and then completes the cutover",
    () =>
      Effect.gen(function* () {
        const { failpoints, nodes, operator } = yield* startNode
        yield* Effect.forEach(Failpoint.steps, (step) => Failpoints.arm(failpoints, step))
        const cutoverFiber = yield* Effect.forkChild(
          operator.order((client) => client.call("EnableRaftEnvelope"))
        )
        for (const [at, step] of Failpoint.steps.entries()) {
          assert.strictEqual(yield* Failpoints.reached(failpoints, step, nodes), "n1")
          assert.deepStrictEqual(yield* reachedSteps(failpoints), Failpoint.steps.slice(0, at + 1))
          yield* nodes.signal("n1", "SIGCONT")
        }
        assert.isDefined(yield* Fiber.join(cutoverFiber))
      })
  )

  it.live("completes a cutover without pausing if no failpoint is set", () =>
    Effect.gen(function* () {
      const { failpoints, operator } = yield* startNode
      assert.isDefined(yield* operator.order((client) => client.call("EnableRaftEnvelope")))
      assert.deepStrictEqual(yield* reachedSteps(failpoints), [])
    })
  )
})
