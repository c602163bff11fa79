/** SPEC §8, §17: an environment is created completely or not at all, wherever its creation is interrupted. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, truncateSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout } from "node:timers/promises"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { afterAll, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as LmdbEnvironment from "../../../src/layers/storage/LmdbEnvironment.ts"
import * as Mount from "../../support/Mount.ts"

setFlagsFromString("--expose-gc")
const collectGarbage: () => void = runInNewContext("gc")

const root = mkdtempSync(join(tmpdir(), "sealog-environment-"))
let directoryCount = 0
const fresh = () => {
  directoryCount += 1
  const directory = join(root, String(directoryCount))
  mkdirSync(directory)
  return directory
}

afterAll(() => rmSync(root, { recursive: true, force: true }))

const key = Buffer.from("key")
/** Opens the environment, runs `use` on its only table, and closes it. */
const using = <A>(directory: string, use: (table: LmdbEnvironment.TableDatabase) => Promise<A>) =>
  Effect.scoped(
    Effect.flatMap(
      LmdbEnvironment.acquire({
        directory,
        environment: "log",
        tables: ["entries"],
        mapSizeBytes: 1 << 26
      }),
      ({ tables }) => Effect.promise(() => use(tables.entries))
    )
  )
const write = (directory: string) =>
  using(directory, (table) => table.put(key, Buffer.from("value")))
const read = (directory: string) =>
  using(directory, async (table) => Buffer.from(table.get(key) ?? "").toString())

describe("an LMDB environment (SPEC §8, §17)", () => {
  it.live("is created at its first opening, and leaves no temporary folder", () =>
    Effect.gen(function* () {
      const directory = fresh()
      yield* write(directory)
      expect(yield* read(directory)).toBe("value")
      expect(readdirSync(directory)).toEqual(["log"])
    })
  )

  it("lets its table objects be garbage-collected after it is closed", async () => {
    const reference = await Effect.runPromise(using(fresh(), async (table) => new WeakRef(table)))
    // lmdb-js has set a timer that ends its read transaction. This timer runs after it.
    await setTimeout(0)
    collectGarbage()
    expect(reference.deref() === undefined).toBe(true)
  })

  it.live("is created again if a power loss interrupted its creation", () =>
    Effect.gen(function* () {
      const directory = fresh()
      mkdirSync(join(directory, "log.unfinished"))
      writeFileSync(join(directory, "log.unfinished/data.mdb"), Buffer.alloc(16_384))
      yield* write(directory)
      expect(yield* read(directory)).toBe("value")
      expect(readdirSync(directory)).toEqual(["log"])
    })
  )

  it.live.each<readonly [what: string, damage: (file: string) => void]>([
    ["has lost its first pages", (file) => writeFileSync(file, Buffer.alloc(32_768))],
    ["is empty", (file) => truncateSync(file, 0)],
    ["is gone", (file) => rmSync(file)]
  ])(
    "is refused, and neither opened nor recreated, if its data file is damaged: the file %s",
    ([_what, damage]) =>
      Effect.gen(function* () {
        const directory = fresh()
        yield* write(directory)
        damage(join(directory, "log/data.mdb"))
        const refused = yield* Effect.flip(read(directory))
        expect(refused).toMatchObject({ _tag: "DataDirectoryFailure", operation: "open log" })
        expect(refused.message).toMatch(/data\.mdb is damaged .*restore/)
      })
  )

  it.live(
    "is created on an empty disk of its own, but not on a disk that has lost its data file",
    (context) =>
      Effect.gen(function* () {
        const directory = fresh()
        const path = join(directory, "log")
        mkdirSync(path)
        const disk = yield* Mount.tmpfsAt(path, { sizeMebibytes: 8 })
        if (typeof disk === "string") return context.skip(`no tmpfs here, reason: ${disk}`)
        for (const name of ["lost+found", "new.unfinished"]) mkdirSync(join(path, name))
        yield* write(directory)
        expect(yield* read(directory)).toBe("value")
        rmSync(join(path, "data.mdb"))
        expect((yield* Effect.flip(read(directory))).message).toContain("it is missing")
      })
  )
})
