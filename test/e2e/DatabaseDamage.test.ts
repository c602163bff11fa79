/** SPEC §26: each message about a service's damaged cache gives advice that works, and loses no key. */
import {
  cpSync,
  existsSync,
  globSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync
} from "node:fs"
import { describe, expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { lmdbPageBytes } from "../../src/domain/Limits.ts"
import { edit, postdate } from "../damage-rounds/FileDamage.ts"
import { fresh, it } from "../support/DatabaseService.ts"
import * as Process from "../support/ProcessSealog.ts"

const restart = "restart the node, which rebuilds a damaged cache"

/** A plaintext service, so that a test finds the key in the file. A stop has written the key there. */
const filled = Effect.gen(function* () {
  const service = yield* fresh
  const cached = ["--data-dir", service.path("a")]
  const start = service.holder(0, cached)
  const first = yield* start
  yield* service.succeed("kv", "put", "the-key", "the-secret")
  yield* Process.stop(first, "SIGTERM")
  const cache = service.path("a/database-cache")
  const file = globSync(`${cache}/state/*/data.mdb`)[0]!
  const flip = (text: string, offset: number): void => {
    const bytes = readFileSync(file)
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1))
      bytes[at + offset]! ^= 1
    writeFileSync(file, bytes, { flag: "r+" })
  }
  const expectRepaired = Effect.fnUntraced(function* (value = "the-secret") {
    yield* start
    expect(yield* service.succeed("kv", "get", "the-key")).toBe(`${value}\n`)
    yield* service.succeed("check")
    yield* service.succeed("status", "--check")
  })
  return { ...service, cache, cached, expectRepaired, file, flip }
})

describe.concurrent("the cache of a service on PostgreSQL", () => {
  it("is repaired by the restart that a read, a backup, `check` and `status` advise", function* () {
    const { cached, expectRepaired, flip, holder, path, sealog } = yield* filled
    const instance = yield* holder(0, cached)
    flip("the-secret", 0)
    for (const command of ["check", "status"]) {
      const { stderr, stdout } = yield* sealog(command)
      expect(stdout + stderr).toContain(restart)
      expect(stdout + stderr).not.toMatch(/last copy|Delete|recover|--rebuild-state/)
    }
    expect((yield* sealog("kv", "get", "the-key")).stderr).toContain(restart)
    expect((yield* sealog("snapshot", "save", "--out", path("backup"))).stderr).toContain(restart)
    yield* Process.stop(instance, "SIGTERM")
    yield* expectRepaired()
  })

  it("is repaired by the restart that a halt advises, which applies the failed write", function* () {
    const { cached, expectRepaired, flip, holder, sealog } = yield* filled
    const instance = yield* holder(0, cached)
    // This offset is in the row's header, which a put must read.
    flip("the-key", 27)
    yield* Effect.forkScoped(sealog("kv", "put", "the-key", "newer"))
    const { code, stderr } = yield* instance.end
    expect(code).toBe(70)
    expect(stderr.trimEnd().split("\n").at(-1)).toContain(restart)
    yield* expectRepaired("newer")
  })

  it("is created again by the restart that is advised after its deletion", function* () {
    const { cache, cached, expectRepaired, holder, sealog } = yield* filled
    const instance = yield* holder(0, cached)
    rmSync(cache, { recursive: true })
    expect((yield* sealog("compact")).stderr).toContain(restart)
    yield* Process.stop(instance, "SIGTERM")
    yield* expectRepaired()
  })

  it("can be deleted, as advised, if its file does not open", function* () {
    const { cache, cached, expectRepaired, file, start } = yield* filled
    truncateSync(file)
    expect((yield* (yield* start(0, cached)).end).stderr).toContain("you can delete this folder")
    rmSync(cache, { recursive: true })
    yield* expectRepaired()
  })

  it("is rebuilt at the next start if one of its pages crashes the holder", function* () {
    const { cached, expectRepaired, file, holder, start } = yield* filled
    edit(file, "leaf of the free list", postdate)
    expect((yield* (yield* start(0, cached)).end).signal).not.toBeNull()
    // This frees the seat, so the next start has only the probe to wait for.
    yield* Process.stop(yield* holder(1, []), "SIGTERM")
    yield* expectRepaired()
  })

  it("is kept after the holder was killed, if it is sound", function* () {
    const { cached, file, holder } = yield* filled
    yield* Process.stop(yield* holder(0, cached), "SIGKILL")
    const { stderr } = yield* Process.stop(yield* holder(0, cached), "SIGTERM")
    expect(stderr).not.toContain("damaged")
    expect(existsSync(file)).toBe(true)
  })

  it("is refused with advice after one crash if even its position cannot be read", function* () {
    const { cached, file, holder, start } = yield* filled
    yield* Process.stop(yield* holder(0, cached), "SIGKILL")
    truncateSync(file, 2 * lmdbPageBytes)
    const run = Effect.flatMap(start(0, cached), ({ end }) => end)
    expect((yield* run).signal).toBe("SIGBUS")
    for (let count = 0; count < 2; count++)
      Process.assertRefused(yield* run, /SIGBUS.*you can delete this folder/)
  })

  it("is never called empty by `recover`, which leads to the rescue and back into the database", function* () {
    const { cache, path } = yield* filled
    const recover = (directory: string) =>
      Process.sealog("recover", "--data-dir", directory, "--into", path("new"), "--skip-damaged")
    for (const directory of [path("a"), cache])
      expect((yield* recover(directory)).stderr).toContain("postgresql.md#if-the-database-fails")
    cpSync(`${cache}/state`, path("copy/state"), { recursive: true })
    expect((yield* recover(path("copy"))).stdout).toContain("sealog log move")
  })
})
