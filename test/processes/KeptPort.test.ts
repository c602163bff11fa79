/** Checks that `keptPorts` never hands out a port twice, within a process or across processes. */
import { spawn } from "node:child_process"
import { text } from "node:stream/consumers"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"

it.effect("the port allocator `keptPorts` never returns a port twice", () =>
  Effect.gen(function* () {
    const pairs = yield* Effect.forEach(Array.from({ length: 300 }), () => keptPorts(2))
    const ports = pairs.flat()
    expect(ports).toHaveLength(600)
    expect(new Set(ports).size).toBe(ports.length)
  })
)

/** A program that holds 400 ports until it is killed. */
const holderProgram = `
  import * as Effect from "effect/Effect"
  import { keptPorts } from "${new URL("../../scripts/processes/KeptPort.ts", import.meta.url)}"
  process.stdout.end(JSON.stringify(await Effect.runPromise(keptPorts(400))))
  process.stdin.resume()`

it.live("keptPorts never gives one port to two processes, even if neither listens on it", () =>
  Effect.gen(function* () {
    const child = yield* Effect.acquireRelease(
      Effect.sync(() => spawn(process.execPath, ["--input-type=module", "--eval", holderProgram])),
      (child) => Effect.sync(() => child.kill("SIGKILL"))
    )
    const others = new Set(JSON.parse(yield* Effect.promise(() => text(child.stdout))))
    expect(others.size).toBe(400)
    // With randomly chosen ports, the two sets would be disjoint only once in 20,000,000 runs.
    const ports = yield* keptPorts(800)
    expect(ports.filter((port) => others.has(port))).toEqual([])
  })
)
