/** A service outlasts the troubles of its database, but never accepts a loss of writes in silence. */
import { cpSync, rmSync, writeFileSync } from "node:fs"
import { describe, expect, it as test } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import { fresh, type Instance, it, on } from "../support/DatabaseService.ts"
import * as Mount from "../support/Mount.ts"
import * as Process from "../support/ProcessSealog.ts"

const expectLoss = Effect.fnUntraced(function* (instance: Instance) {
  const { code, stderr } = yield* instance.end
  expect(stderr).toMatch(
    /has lost acknowledged writes.*Stop every instance.*\(SharedLogRolledBack\)\n$/
  )
  expect(code).toBe(70)
  return stderr
})

describe("a service on PostgreSQL", () => {
  it("is not ready while commits hang, even when idle, and goes on after a restart without a takeover", function* () {
    const { holder, kek, sealog, server, standby, succeed, term } = yield* fresh
    const first = yield* holder(0, kek)
    const second = yield* standby(1, kek)
    const before = yield* term
    const waitFor = (names: string) =>
      server.query(
        `ALTER SYSTEM SET synchronous_standby_names = '${names}'`,
        "SELECT pg_reload_conf()"
      )
    yield* waitFor("absent")
    // A standby would take over by now if the beats hung too.
    yield* first.shows(/the database has not confirmed a commit for 1[2-9] s/)
    expect((yield* first.page("healthz")).status).toBe(200)
    expect((yield* first.page("metrics")).text).toMatch(/^sealog_database_wait_seconds \d\d/m)
    expect((yield* sealog("status", "--check")).stderr).toContain("(DatabaseStalled)")
    yield* waitFor("")
    yield* first.serves
    yield* server.crash
    yield* succeed("kv", "put", "a", "1")
    yield* second.waits
    expect(yield* term).toBe(before)
  })

  it("begins no new log if its log's name ended at a # until now", function* () {
    const { holder, kek, path, start } = yield* fresh
    const withName = (name: string) => {
      writeFileSync(path("env"), `SEALOG_DATABASE_LOG=${name}`)
      return [...kek, "--config", path("env")]
    }
    yield* holder(0, withName("team#1"))
    yield* holder(1, withName("team #2"))
    const { end } = yield* start(2, withName("team#2"))
    Process.assertRefused(yield* end, /line 1: SEALOG_DATABASE_LOG has a #/)
    yield* holder(2, withName('"team#2"'))
  })

  it("goes on with every write after the promotion of a synchronous standby", function* () {
    const { primary, promote, standby } = yield* Postgres.startPair("synchronous")
    const address = yield* Postgres.address(primary)
    const { holder, kek, start, succeed } = yield* on(standby, address.url)
    const mistaken = yield* start(1, kek, { SEALOG_DATABASE: standby.url })
    yield* mistaken.said(/leads to a read-only standby/)
    yield* Process.stop(mistaken, "SIGTERM")
    const instance = yield* holder(0, kek)
    yield* succeed("kv", "put", "a", "1")
    yield* primary.kill
    yield* promote
    address.leadTo(standby)
    yield* instance.serves
    expect(yield* succeed("kv", "put", "b", "2")).toBe("revision 2\n")
    expect(yield* succeed("kv", "get", "a")).toBe("1\n")
  })

  it("stops after a loss that only the holder saw, and keeps the cache that has the lost write", function* () {
    const { holder, kek, moment, path, standby, start, succeed, url } = yield* fresh
    const cached = [...kek, "--data-dir", path("a")]
    const first = yield* holder(0, cached)
    const second = yield* standby(1, kek)
    yield* succeed("kv", "put", "early", "1")
    second.kill("SIGSTOP")
    const restore = yield* moment
    yield* succeed("kv", "put", "late", "2")
    yield* restore
    const refusal = yield* expectLoss(first)
    expect(refusal).toContain("recorded in the database. Stop every instance")
    const [flag, entry] = /--accept-loss ([\d-]+)/.exec(refusal)!
    second.kill("SIGCONT")
    yield* expectLoss(second)
    expect(yield* expectLoss(yield* start(1, kek))).toContain(flag)

    // The cache survives a start on a free seat, and a start beside a holder that has accepted the loss.
    expect(yield* expectLoss(yield* start(0, cached))).toContain(flag)
    const accepting = yield* holder(1, [...kek, "--require-intact-log", "--accept-loss", entry!])
    yield* accepting.said(/This start accepts the loss/)
    for (const key of ["x", "y", "z"]) yield* succeed("kv", "put", key, "3")
    expect(yield* expectLoss(yield* start(0, cached))).toContain("If you have already accepted")
    yield* Process.stop(accepting, "SIGTERM")

    cpSync(path("a/database-cache"), path("copy"), { recursive: true })
    rmSync(path("copy/log"), { recursive: true })
    const into = ["--into", path("saved"), "--skip-damaged", "--keep-access"]
    yield* Process.succeed("recover", "--data-dir", path("copy"), ...into, ...kek)
    const log = ["--database-log", "saved", ...kek]
    yield* Process.succeed("log", "move", "--data-dir", path("saved"), "--database", url, ...log)
    yield* holder(0, log)
    expect(yield* succeed("kv", "get", "late")).toBe("2\n")
  })

  test.live(
    "leaves a full disk for a standby with room, which may share the holder's address",
    (context) =>
      Effect.gen(function* () {
        context.skip(Postgres.missing !== undefined, Postgres.missing)
        const disk = yield* Mount.tmpfs({ sizeMebibytes: 400 })
        if (typeof disk === "string") return context.skip(`no tmpfs here, reason: ${disk}`)
        const { addresses, holder, kek, path, standby, succeed, url } = yield* fresh
        const first = yield* holder(0, [...kek, "--data-dir", `${disk.path}/a`])
        expect(yield* disk.remount("size=200m")).toBeUndefined()
        const full = yield* standby(1, [...kek, "--data-dir", `${disk.path}/b`])
        const flags = ["--database", url, "--listen", addresses[0], "--data-dir", path("c")]
        yield* (yield* Process.start(["serve", ...flags, ...kek])).firstLine
        yield* first.said(/event=SeatLost.*cache is full/)
        yield* succeed("kv", "put", "a", "1")
        expect(full.stderr()).not.toContain("SeatTaken")
      })
  )

  it("stops a standby that saw an entry which is lost together with its holder", function* () {
    const { holder, kek, moment, standby, succeed } = yield* fresh
    const first = yield* holder(0, kek)
    const restore = yield* moment
    yield* succeed("kv", "put", "late", "1")
    const second = yield* standby(1, kek)
    yield* Process.stop(first, "SIGKILL")
    yield* restore
    yield* expectLoss(second)
  })
})
