/** Instances of the last release and of this release share one seat (SPEC §25). */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import { Kv, SealogClient } from "../../src/client.ts"
import { fresh, until } from "../support/DatabaseService.ts"
import * as Process from "../support/ProcessSealog.ts"

const program = await ReleasedPrograms.commandOf(ReleasedPrograms.previous)
const missing = program === undefined ? "the history lacks the last release" : Postgres.missing

it.live(
  "instances of the last release and of this release replace each other under writes",
  (context) =>
    Effect.gen(function* () {
      context.skip(missing !== undefined, missing)
      const { addresses, holder, kek, path, standby, succeed } = yield* fresh
      const cached = (place: number) => [...kek, "--data-dir", path(`cache${place}`)]
      let current = yield* holder(0, cached(0), {}, program)
      let [count, isWriting] = [0, true]
      const writer = yield* Effect.gen(function* () {
        for (; isWriting; yield* Effect.sleep(10)) {
          yield* Kv.put(`k${count}`, "1")
          count += 1
        }
        for (let at = 0; at < count; at++) expect(yield* Kv.getText(`k${at}`)).toBe("1")
      }).pipe(
        Effect.provide(SealogClient.layer({ endpoints: addresses, deadline: "2 minutes" })),
        Effect.forkChild
      )
      const someWrites = Effect.suspend(() => {
        const target = count + 20
        return Effect.raceFirst(until(Effect.sync(() => count >= target)), Fiber.join(writer))
      })
      for (const [place, release] of [
        [1, undefined],
        [2, program],
        [0, undefined]
      ]) {
        const next = yield* standby(place, cached(place), {}, release)
        yield* someWrites
        expect((yield* Process.stop(current, "SIGTERM")).code).toBe(0)
        current = next
        yield* someWrites
      }
      isWriting = false
      yield* Fiber.join(writer)
      expect(JSON.parse(yield* succeed("status", "--json")).revision).toBe(count)
    })
)
