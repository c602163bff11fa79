/** Runs the multi-process and server examples as their header comments describe. */

import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as StepCounts from "../../examples/workflow/StepCounts.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import { heldAddress } from "../support/Ports.ts"

const spawned = (example: string, ...given: ReadonlyArray<string>) =>
  ProgramRun.runSource(`examples/${example}`, ...given)

const run = async (example: string, ...given: ReadonlyArray<string>) => {
  const ended = await spawned(example, ...given)
  expect(ended.code, `${ended.stdout}${ended.stderr}`).toBe(0)
  return ended.stdout.trim().split("\n")
}

/** These tests run at the same time, because the longest ones mostly wait. */
describe.concurrent("in the example programs,", () => {
  it("a cluster of three processes keeps its total balance after its leader is killed", async () => {
    const ports = await Effect.runPromise(keptPorts(3))
    const lines = await run("cluster/main.ts", ...ports.map(String))
    expect(lines).toContainEqual(expect.stringMatching(/^n\d is killed, and starts again$/))
    const done = lines.filter((line) => line.includes(" is done: "))
    expect(done).toHaveLength(3)
    // One process takes 60 from ada and the other two each give her 60. Each transfer counts once.
    expect(done.at(-1)).toMatch(/ada has 1060, 2000 in all$/)
  })

  it.effect("a cluster exits with code 1 and names the address if a member's port is in use", () =>
    Effect.gen(function* () {
      const busyPort = (yield* heldAddress).split(":")[1]!
      const ports = yield* keptPorts(2)
      const line = [busyPort, ...ports.map(String)]
      const ended = yield* Effect.promise(() => spawned("cluster/main.ts", ...line))
      expect(ended.code).toBe(1)
      expect(ended.stdout + ended.stderr).toContain(`cannot listen on 127.0.0.1:${busyPort}`)
    })
  )

  it("an HTTP service answers every request during its cutover", async () => {
    const [sealed, visits] = await run("http/main.ts")
    expect(sealed).toMatch(/^sealed while it served: \{"sealedAbove":\d+,/)
    expect(visits).toBe('{"visits":400}, 0 refused')
  })

  it("four competing clients sell each of 30 seats only once, and the sold seats are listed", async () => {
    const [sold, listed] = await run("client/main.ts")
    expect(sold).toBe("30 seats sold by 4 agencies")
    expect(listed).toMatch(/^30 seats are taken, the first by (north|south|east|west)$/)
  })

  it("a workflow repeats no step whose result was stored, although a process is killed during each step", async () => {
    const ports = await Effect.runPromise(keptPorts(6))
    const lines = await run("workflow/main.ts", ...ports.map(String))
    const killed = lines.flatMap((line) => / is killed in its (\w+),/.exec(line)?.[1] ?? [])
    expect(killed).toEqual(["payment", "pause", "packing", "approval", "dispatch"])
    expect(lines.slice(-8)).toEqual([
      ...StepCounts.report(lines),
      "all steps are done",
      "the payload has a secret token; the raw files are searched for it",
      "Effect's SQL storage: found in cluster.sqlite",
      expect.stringMatching(/^Sealog: not found in [1-9]\d+ files$/)
    ])
  })

  it("three processes share one rate limit, and killing one of them does not reset the limit", async () => {
    const ports = await Effect.runPromise(keptPorts(3))
    const lines = await run("limits/main.ts", ...ports.map(String))
    const linesWith = (text: string) => lines.filter((line) => line.includes(text))
    const tokens = linesWith(" passes with token ").map((line) => Number(line.split(" ").at(-1)))
    expect(linesWith(" is killed, ")).toHaveLength(1)
    expect(new Set(linesWith(" is refused: ")).size).toBe(3)
    expect(new Set(tokens).size).toBe(tokens.length)
    expect(tokens.filter((token) => !(token >= 1 && token <= 30))).toEqual([])
    // Only a call without an answer, or the last call of the killed process, can waste a token.
    expect(30 - tokens.length).toBeLessThanOrEqual(linesWith(" gets no answer").length + 1)
    expect(lines.at(-1)).toBe(`${tokens.length} calls passed; the limit of 30 held`)
  })
})
