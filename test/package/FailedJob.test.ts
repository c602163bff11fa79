/**
 * A job that throws its failure ends its process with an error, although it has called Sealog. That also
 * holds if a later Effect changes the internal method that `CallerGuard` wraps, and no call hangs then.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import * as LoadWarnings from "../support/LoadWarnings.ts"
import { servedNode } from "../support/ServedNode.ts"

/** The job fails right after its last call. */
const jobOn = (layer: string) => `
const { Cause, Effect, Exit, Layer, Stream } = await import("effect")
const { KekProviderNone, Kv, KvSpan, MemoryDisk, NodeName, Sealog, SealogLocks, SealogWatch } =
  await import("./src/index.ts")
const { SealogClient } = await import("./src/client.ts")
const job = Effect.gen(function* () {
  const { changes } = yield* SealogWatch.subscribe({ span: KvSpan.key("a") })
  yield* SealogLocks.withLock(Kv.put("a", "1"), "lock")
  yield* Stream.runHead(changes)
  console.log(yield* Kv.getText("a"))
}).pipe(Effect.scoped, Effect.provide(SealogLocks.layer()))
Effect.runCallback(
  job.pipe(
    Effect.andThen(Kv.put("b", "2")),
    Effect.andThen(Effect.fail(new Error("the job failed"))),
    Effect.provide(${layer})
  ),
  { onExit: (exit) => { if (Exit.isFailure(exit)) throw Cause.squash(exit.cause) } }
)
`

const onNode = jobOn(`Layer.provide(
  Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName: NodeName.make("n1") }),
  KekProviderNone.layer
)`)

async function expectFailure(program: string): Promise<void> {
  const args = ["--input-type=module", "-e", program]
  const ended = await ProgramRun.run(process.execPath, args, {
    variables: ProgramRun.keepsCompiled
  })
  expect({ ...ended, stdout: LoadWarnings.without(ended.stdout) }).toEqual({
    code: 1,
    stdout: "1\n",
    stderr: expect.stringMatching(/^Error: the job failed$/m)
  })
}

describe("a failed job exits with an error", () => {
  it("after it has closed its node", () => expectFailure(onNode))

  it("in the step in which its last call ends, while its node is still open", async () => {
    const program = `
      import { Cause, Effect, Layer, ManagedRuntime } from "effect"
      import { KekProviderNone, Kv, MemoryDisk, NodeName, Sealog } from "./src/index.ts"
      const node = Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName: NodeName.make("n1") })
      const runtime = ManagedRuntime.make(Layer.provide(node, KekProviderNone.layer))
      runtime.runCallback(Effect.andThen(Kv.put("a", "1"), Effect.fail(new Error("the job failed"))), {
        onExit: (exit) => { void runtime.dispose(); throw Cause.squash(exit.cause) }
      })`
    const args = ["--input-type=module", "-e", program]
    const ended = await ProgramRun.run(process.execPath, args, {
      variables: ProgramRun.keepsCompiled
    })
    expect(ended).toMatchObject({ code: 1, stdout: expect.stringContaining("the job failed") })
  })

  it.live("after it has closed its client", () =>
    Effect.flatMap(servedNode, ({ address }) =>
      Effect.promise(() =>
        expectFailure(jobOn(`SealogClient.layer({ endpoints: [${JSON.stringify(address)}] })`))
      )
    )
  )
})

/** Each change replaces the head of the method, and the start of each call to it. */
const changes = [
  { change: "renames it", head: "resume(effect) {", call: ".resume(" },
  { change: "adds a parameter", head: "evaluate(_, effect) {", call: ".evaluate(0, " },
  { change: "moves it to each fiber", head: "evaluate = this.resume; resume(effect) {" },
  { change: "makes it read-only", head: "get evaluate() { return this.resume } resume(effect) {" }
]

it.each(changes)(
  "calls end, and a failed job exits with an error, if Effect takes the method `evaluate` and $change",
  ({ call = ".evaluate(", head }) =>
    expectFailure(`
      import { ok } from "node:assert"
      import { registerHooks } from "node:module"
      let isChanged = false
      registerHooks({
        load(url, context, next) {
          const loaded = next(url, context)
          if (!url.includes("/effect/dist/")) return loaded
          const source = String(loaded.source)
            .replace(/(?<=\\b(this|fiber|child))\\.evaluate\\(/g, "${call}")
            .replace(/^  evaluate\\(effect\\) \\{$/m, () => ((isChanged = true), "${head}"))
          return { ...loaded, source }
        }
      })
      await import("effect")
      ok(isChanged, "Effect no longer has this method; adapt CallerGuard and this test")
      ${onNode}`)
)
