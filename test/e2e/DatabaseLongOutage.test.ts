/** A holder whose patience with the database has ended becomes a standby, and later serves again. */
import { expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import { it, on } from "../support/DatabaseService.ts"

it("a service serves again after an outage of over a minute, and after a program has fenced it", function* () {
  const { primary } = yield* Postgres.startAlone
  const address = yield* Postgres.address(primary)
  const { holder, kek, path, succeed } = yield* on(primary, address.url)
  const instance = yield* holder(0, [...kek, "--data-dir", path("a")])
  yield* succeed("kv", "put", "a", "1")
  address.leadTo(undefined)
  yield* Effect.sleep("45 seconds")
  yield* instance.waits
  expect((yield* instance.page("healthz")).status).toBe(200)
  address.leadTo(primary)
  yield* instance.serves
  expect(yield* succeed("kv", "put", "b", "2")).toBe("revision 2\n")

  yield* primary.query("UPDATE sealog_log SET term = term + 1, leader = 'program'")
  yield* instance.said(/event=SeatLost.*opened elsewhere/)
  yield* instance.serves
  expect(yield* succeed("kv", "get", "b")).toBe("2\n")
})
