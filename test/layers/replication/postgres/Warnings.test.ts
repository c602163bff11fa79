/** SPEC §25: each cause of a database failure is logged once, and without credentials. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import { SharedLogUnavailable } from "../../../../src/domain/replication/postgres/Errors.ts"
import * as LogOutput from "../../../../src/layers/command/serve/LogOutput.ts"
import { Warnings } from "../../../../src/layers/replication/postgres/Warnings.ts"
import { LogLines } from "../../../support/LogLines.ts"

const setUp = () => {
  const [lines, warnings] = [new LogLines(), new Warnings()]
  const fail = (text: string, code = "08P01", log = "log") => {
    const cause = Object.assign(new Error(text), { code })
    const failure = new SharedLogUnavailable({ log, operation: "append", cause })
    return Effect.provide(warnings.failed(failure, "retrying"), Logger.layer([lines.logger]))
  }
  return { fail, lines: lines.all, succeed: warnings.succeeded }
}

it.effect(
  "each cause of database failures is logged once, even if a thousand logs meet it and some statements succeed",
  () =>
    Effect.gen(function* () {
      const { fail, lines, succeed } = setUp()
      for (let nth = 0; nth < 1_000; nth++) {
        yield* fail("SASL authentication failed", "08P01", `log ${nth}`)
        yield* fail("no more connections allowed", "08P01")
        yield* fail(`could not read block ${nth}`, "XX001")
        yield* Effect.all([fail("", "ECONNREFUSED"), fail("", "ETIMEDOUT"), succeed])
      }
      expect(lines).toHaveLength(5)
      expect(lines[3]?.message).toContain("ECONNREFUSED")
    })
)

it.effect(
  "a database failure is logged again only if it has not occurred for a minute and a statement has succeeded since",
  () =>
    Effect.gen(function* () {
      const { fail, lines, succeed } = setUp()
      yield* Effect.replicateEffect(Effect.all([TestClock.adjust("1 hour"), fail("down")]), 2)
      yield* Effect.replicateEffect(
        Effect.all([TestClock.adjust(59_000), succeed, fail("down")]),
        2
      )
      expect(lines).toHaveLength(1)
      yield* Effect.all([TestClock.adjust("1 minute"), succeed, fail("down")])
      expect(lines).toHaveLength(2)
    })
)

it.effect(
  "the warning about a database failure omits the passwords and line breaks of the original error",
  () =>
    Effect.gen(function* () {
      const { fail, lines } = setUp()
      yield* fail(
        "postgres://app:a@secret@db/app?password=secret\nor password = 'a \\' secret' port=1"
      )
      expect(lines[0]?.message).toMatch(/@db\/app.*port=1/)
      expect(lines[0]?.message).not.toMatch(/secret|\n/)
    })
)

it.effect("a service logs the problems of its database at once, even before it serves", () =>
  Effect.gen(function* () {
    const lines: Array<string> = []
    const write = (line: string) => void lines.push(line)
    const { layer } = LogOutput.make({ format: "text", isLogged: () => true, write })
    const warnings = new Warnings()
    const outage = new SharedLogUnavailable({ log: "log", operation: "read", cause: "down" })
    const all = [
      Effect.logWarning("held back"),
      warnings.failed(outage, "retrying"),
      warnings.once("fsync")
    ]
    yield* Effect.provide(Effect.all(all), layer)
    expect(lines).toEqual([
      expect.stringContaining("down; retrying"),
      expect.stringContaining("fsync")
    ])
  })
)
