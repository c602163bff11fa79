/** An instance that could not serve the log exits, and the running service does not notice. */
import { copyFileSync, readFileSync, writeFileSync } from "node:fs"
import { describe, expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import { fresh, type Instance, it } from "../support/DatabaseService.ts"
import * as Process from "../support/ProcessSealog.ts"

/** Waits for the exit, and checks that `/healthz` never passed. */
const refusalOf = Effect.fnUntraced(function* (instance: Instance) {
  while (instance.ended() === undefined) {
    expect((yield* instance.page("healthz")).status).not.toBe(200)
    yield* Effect.sleep(20)
  }
  const { code, stderr } = yield* instance.end
  expect(code).toBe(1)
  return stderr
})

describe.concurrent("a new instance of a service on PostgreSQL", () => {
  it("exits without harm if its KEK is wrong or missing, or its release is too old", function* () {
    const { holder, kek, otherKek, start, succeed, term } = yield* fresh
    yield* holder(0, kek)
    const before = yield* term
    expect(yield* refusalOf(yield* start(1, otherKek))).toContain("KEK does not open it")
    expect(yield* refusalOf(yield* start(1, []))).toContain("has no KEK")
    const old = yield* start(1, kek, { SEALOG_TEST_LEVEL: `${Level.newest - 1}` })
    expect(yield* refusalOf(old)).toContain(`has level ${Level.newest}`)
    const member = yield* start(1, [...kek, "--peer-listen", "127.0.0.1:1"])
    expect(yield* refusalOf(member)).toContain("--peer-listen does not go with --database")
    yield* succeed("kv", "put", "a", "1")
    expect(yield* term).toBe(before)
  })

  it("exits without harm if it could not listen or write, but may share the holder's address", function* () {
    const { addresses, holder, kek, server, start, succeed, term, url } = yield* fresh
    const first = yield* holder(0, kek)
    const before = yield* term
    const serve = (listen: string) =>
      Process.start(["serve", "--database", url, "--listen", listen, ...kek])
    // This address is reserved for documentation, so the machine does not have it.
    expect((yield* (yield* serve("192.0.2.1:7070")).end).stderr).toContain("(ListenFailure)")
    yield* server.query("CREATE ROLE reader LOGIN IN ROLE pg_read_all_data")
    const reader = yield* start(1, kek, { SEALOG_DATABASE: url.replace("postgres@", "reader@") })
    expect(yield* refusalOf(reader)).toContain("lacks INSERT on sealog_log")
    expect(yield* term).toBe(before)

    const beside = yield* serve(addresses[0])
    yield* beside.said(/a takeover fails unless the holder frees this address/)
    yield* Process.stop(first, "SIGTERM")
    yield* beside.firstLine
    yield* succeed("kv", "put", "a", "1")
  })

  it("exits as a standby once the log is encrypted with another KEK, or its KEK is removed", function* () {
    const { holder, kek, otherKek, path, standby, succeed, term } = yield* fresh
    copyFileSync(path("kek"), path("own"))
    const first = yield* holder(0, ["--kek-file", path("own"), "--begin-in-plaintext"])
    const before = yield* term
    const without = yield* standby(1, [])
    copyFileSync(path("other"), path("late"))
    const late = yield* standby(2, ["--kek-file", path("late")])
    // Without slots, a holder would wrap its snapshots for the KEK that it started with.
    copyFileSync(path("kek"), path("late"))
    yield* succeed("encryption", "enable", "--yes")
    expect((yield* without.end).stderr).toContain("has no KEK")
    expect((yield* late.end).stderr).toContain("KEK does not open it")

    const outdated = yield* standby(1, kek)
    yield* succeed("kv", "put", "a", "1")
    yield* succeed("encryption", "slot", "add", "new", ...otherKek)
    const renewed = yield* standby(2, otherKek)
    copyFileSync(path("other"), path("own"))
    const removal = yield* succeed("encryption", "rotate-kek", "new", ...otherKek)
    expect(removal.trim().split("\n").at(-1)).toMatch(/write-ahead log.*stopped processes/)
    expect((yield* outdated.end).stderr).toContain("KEK does not open it")
    expect(yield* term).toBe(before)
    yield* Process.stop(first, "SIGTERM")
    yield* renewed.serves
    expect(yield* succeed("kv", "get", "a")).toBe("1\n")
  })

  it("reads every value if its cache is older than the retirement of a data key", function* () {
    const { addresses, holder, kek, path, succeed } = yield* fresh
    const cached = (place: number) => holder(place, [...kek, "--data-dir", path(`cache${place}`)])
    const clientOf = (place: number) => PlainClient.connect(Endpoint.parse(addresses[place])!)
    const names = Array.from({ length: 100 }, (_, at) => `k${100 + at}`)
    const first = yield* cached(0)
    const writer = yield* clientOf(0)
    yield* Effect.forEach(names, (name) => writer.put(name, `of ${name}`), { concurrency: 20 })
    const { replacedKeyId } = yield* writer.call("RotateDek", { purpose: "storage" })
    yield* Process.stop(first, "SIGTERM")
    // This cache has the rewrite's entry, but its rows are still under the old key.
    const second = yield* cached(1)
    yield* (yield* clientOf(1)).call("RewriteByCopy")
    yield* Process.stop(second, "SIGTERM")
    const third = yield* cached(2)
    yield* succeed("encryption", "rewrite")
    yield* succeed("encryption", "retire-dek", `${replacedKeyId}`)
    yield* Process.stop(third, "SIGKILL")
    for (const place of [1, 0]) {
      const instance = yield* cached(place)
      expect(yield* succeed("kv", "range", "--all")).toBe(
        names.map((name) => `${name}\tof ${name}\n`).join("")
      )
      yield* succeed("status", "--check")
      yield* Process.stop(instance, "SIGTERM")
    }
  })

  it("creates no table or row with --require-intact-log, and warns of a new log without it", function* () {
    const { holder, path, server, start, url } = yield* fresh
    // Newer versions of pg_dump add lines with a random key.
    const dump = Effect.map(server.output("pg_dump", url), (text) =>
      text.replace(/^\\\w+ .*/gm, "")
    )
    const expectRefusal = Effect.fnUntraced(function* (flags, environment) {
      const before = yield* dump
      expect(yield* refusalOf(yield* start(0, flags, environment))).toContain("(SharedLogMissing)")
      expect(yield* dump).toBe(before)
    })
    yield* expectRefusal(["--require-intact-log"])
    const first = yield* holder(0, [])
    yield* first.said(/creates an empty log/)
    yield* Process.stop(first, "SIGTERM")
    yield* expectRefusal(["--database-log", "typo"], { SEALOG_REQUIRE_INTACT_LOG: "true" })
    writeFileSync(path("config"), "SEALOG_REQUIRE_INTACT_LOG=true\n")
    yield* Process.stop(yield* holder(0, ["--config", path("config")]), "SIGTERM")
    for (const statement of ["TRUNCATE sealog_format, sealog_log", "DROP TABLE sealog_log"]) {
      yield* server.query(statement)
      yield* expectRefusal(["--config", path("config")])
    }
    const onDisk = ["serve", "--listen", "127.0.0.1:0", "--require-intact-log"]
    expect((yield* Process.sealogProcess(...onDisk)).stderr).toContain("needs --database")
  })

  it("warns of rows that went back to plaintext, and gets nothing from a client with an access file", function* () {
    const { holder, holds, kek, moment, path, sealog, succeed } = yield* fresh
    const first = yield* holder(0, [...kek, "--begin-in-plaintext"])
    const restore = yield* moment
    yield* succeed("encryption", "enable", "--yes")
    yield* succeed("access", "add", "admin", "--role", "admin", "--out", path("admin"))
    yield* Process.stop(first, "SIGTERM")
    yield* restore
    yield* (yield* holder(0, kek)).said(/has a KEK, but the log in the database is not encrypted/)
    const access = JSON.parse(readFileSync(path("admin"), "utf8"))
    writeFileSync(path("admin"), JSON.stringify({ ...access, waitSeconds: 2 }))
    const put = yield* sealog("kv", "put", "canary", "1", "--access", path("admin"))
    expect(put).toMatchObject({ code: 1, stderr: expect.stringContaining("(EndpointUnreachable)") })
    expect(yield* holds("canary")).toBe(false)
  })
})
