/**
 * Serves what `sealog serve --database` of each version from 1.9.0 on has stored. Each service was encrypted
 * while it ran, and then killed. `COMMIT-service.tgz` holds:
 *
 *     database.sql     the `pg_dump` of its tables
 *     holder           its data directory
 *     kek              its KEK
 *     admin.access     the access file of a client
 *     contents.jsonl   an export of everything that must be read back
 */
import { join } from "node:path"
import { describe, expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { fresh, it } from "../support/DatabaseService.ts"
import * as Process from "../support/ProcessSealog.ts"
import { exported, unpackedArchive, versions } from "./StoredDirectories.ts"

const cases = versions.slice(versions.indexOf("c634461")).flatMap((release) => [
  [release, "with"],
  [release, "without"]
])

describe.concurrent.each(cases)("a service of release %s, %s its directory", (release, kind) => {
  it("serves all its data to its access file, and keeps a new write encrypted", function* () {
    const { holder, holds, sealog, server, succeed } = yield* fresh
    const stored = yield* unpackedArchive(`${release}-service.tgz`)
    const dump = join(stored, "database.sql")
    yield* server.output("psql", "--set=ON_ERROR_STOP=1", "--file", dump, server.url)
    const directory = kind === "with" ? ["--data-dir", join(stored, "holder")] : []
    const start = holder(0, ["--kek-file", join(stored, "kek"), ...directory])
    const access = ["--access", join(stored, "admin.access")]

    const first = yield* start
    yield* succeed("kv", "export", "--out", join(stored, "served.jsonl"), ...access)
    expect(exported(stored, "served")).toEqual(exported(stored, "contents"))
    expect((yield* sealog("kv", "get", "k/0")).stderr).toContain("AccessDenied")

    yield* succeed("kv", "put", "canary", "canary", ...access)
    yield* Effect.andThen(Process.stop(first, "SIGTERM"), start)
    expect(yield* succeed("kv", "get", "canary", ...access)).toBe("canary\n")
    expect(yield* holds("canary")).toBe(false)
  })
})
