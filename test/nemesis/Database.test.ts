/** Clients of a service on PostgreSQL get correct answers through stops, kills, freezes and a failover. */
import { expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import { it, on } from "../support/DatabaseService.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as Episode from "./Episode.ts"
import * as Load from "./Load.ts"
import * as Watchers from "./Watchers.ts"

const scenario = Effect.fnUntraced(function* ({ recorder, say, witnessed }: Episode.Stage) {
  const { primary, promote, standby: server } = yield* Postgres.startPair("synchronous")
  const host = yield* Postgres.address(primary)
  const { addresses, holder, kek, path, standby, succeed, term } = yield* on(server, host.url)
  const endpoints = addresses.slice(0, 2).map((address) => Endpoint.parse(address)!)
  // One instance has a cache, and the other keeps its state in memory.
  const cached = [...kek, "--data-dir", path("cache")]
  let first = yield* holder(0, cached)
  let second = yield* standby(1, kek)
  const watcher = yield* Watchers.begin({ watcher: "the watcher", endpoints }, witnessed.watched)
  const load = yield* Load.begin({ seed: 1, recorder, endpoints: () => endpoints })
  const fault = Effect.fnUntraced(function* (name: string) {
    const target = recorder.answered + Episode.operationsBeforeFaults
    yield* load.answered(target, hangMillis)
    expect(recorder.answered, `before: ${name}`).toBeGreaterThanOrEqual(target)
    say(name)
  })

  yield* fault("promotion of the synchronous standby")
  // The standby is cut off first, so the primary shows writes that were never acknowledged.
  yield* server.query("ALTER SYSTEM SET primary_conninfo = ''", "SELECT pg_reload_conf()")
  yield* first.shows(/has not confirmed a commit for ([7-9]|\d\d) s/)
  yield* Effect.andThen(primary.kill, promote)
  host.leadTo(server)
  yield* fault("stop")
  yield* second.waits
  expect((yield* Process.stop(first, "SIGTERM")).code).toBe(0)
  yield* second.serves
  first = yield* standby(0, cached)
  yield* fault("kill")
  yield* Process.stop(second, "SIGKILL")
  second = yield* Effect.andThen(first.serves, standby(1, kek))
  yield* fault("crash of the database")
  yield* server.crash
  yield* fault("freeze")
  first.kill("SIGSTOP")
  yield* second.serves
  const afterFreeze = yield* term
  yield* fault("thaw")
  first.kill("SIGCONT")
  yield* first.waits
  yield* fault("stop after the thaw")
  expect(yield* term).toBe(afterFreeze)
  yield* Process.stop(second, "SIGTERM")
  yield* first.serves
  yield* fault("end")
  yield* load.end
  const { revision } = JSON.parse(yield* succeed("status", "--json"))
  yield* watcher.caughtUp(revision)
  return { lastRevision: revision, complaints: [], undecided: [] }
})

it("the history of a service on PostgreSQL is linearizable, and its watch skips nothing", function* () {
  const { judged } = yield* Episode.judgedOf({ seed: 1, say: console.log }, scenario)
  expect(judged).toMatchObject({ violations: [], undecided: [] })
})
