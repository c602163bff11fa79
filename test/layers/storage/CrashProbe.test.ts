/** SPEC §26: a state file that would crash the process, or open with an empty table, is found. */

import type { ChildProcess } from "node:child_process"
import { channel } from "node:diagnostics_channel"
import { readFileSync, statSync, writeFileSync } from "node:fs"
import { basename, join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Scope from "effect/Scope"
import { lmdbPageBytes } from "../../../src/domain/Limits.ts"
import * as StateDamage from "../../../src/domain/replication/integrity/StateDamage.ts"
import { groupId } from "../../../src/layers/node/Node.ts"
import * as CrashProbe from "../../../src/layers/storage/CrashProbe.ts"
import * as LmdbEnvironment from "../../../src/layers/storage/LmdbEnvironment.ts"
import * as LogEnvironmentMemory from "../../../src/layers/storage/LogEnvironmentMemory.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { StateReads } from "../../../src/layers/storage/StateReadsLmdb.ts"
import { readerOfTables } from "../../../src/layers/storage/StateRowsLmdb.ts"
import type { LocalStore } from "../../../src/services/storage/LocalStore.ts"
import { edit, pagesInUse, postdate, zero } from "../../damage-rounds/FileDamage.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

const setUp = Effect.gen(function* () {
  const directory = yield* temporaryDirectory
  const open = LmdbEnvironment.acquire({
    directory,
    environment: "state",
    tables: ["values", "empty", "kv", "leases"],
    mapSizeBytes: 2 ** 30
  })
  yield* Effect.scoped(
    Effect.map(open, ({ root, tables }) =>
      root.transactionSync(() => {
        for (let at = 0; at < 256; at++)
          tables.values.put(Buffer.of(at), Buffer.alloc(at, `<${at}>`))
      })
    )
  )
  const path = join(directory, "state")
  return { open, path, file: join(path, "data.mdb") }
})

describe("the crash probe, which checks an LMDB file in a child process", () => {
  it.live("reports no damage for an intact file, and does not change the file", () =>
    Effect.gen(function* () {
      const { file, path } = yield* setUp
      const before = readFileSync(file)
      expect(yield* CrashProbe.walk(path)).toBeUndefined()
      expect(readFileSync(file).equals(before)).toBe(true)
    })
  )

  it.live("runs at most three child processes at a time", () =>
    Effect.gen(function* () {
      const { path } = yield* setUp
      let [count, peak] = [0, 0]
      const onSpawn = (message: unknown) => {
        peak = Math.max(peak, ++count)
        ;(message as { process: ChildProcess }).process.once("exit", () => count--)
      }
      const spawns = channel("child_process")
      spawns.subscribe(onSpawn)
      yield* Effect.addFinalizer(() => Effect.sync(() => spawns.unsubscribe(onSpawn)))
      yield* Effect.replicateEffect(CrashProbe.walk(path), 5, { concurrency: "unbounded" })
      expect(peak).toBe(3)
    })
  )

  it.live.each([0, 1])(
    "reports damage if one half of an LMDB page is zeroed (index of the half: %i)",
    (half) =>
      Effect.gen(function* () {
        const { file, path } = yield* setUp
        const bytes = readFileSync(file)
        const from = (Math.floor(bytes.indexOf("<150>") / lmdbPageBytes) + half / 2) * lmdbPageBytes
        writeFileSync(file, bytes.fill(0, from, from + lmdbPageBytes / 2))
        expect(yield* CrashProbe.walk(path)).toBeDefined()
      })
  )

  it.live("detects a damaged LMDB page that would crash the process only on a write", () =>
    Effect.gen(function* () {
      const { file, path } = yield* setUp
      const bytes = readFileSync(file)
      // LMDB writes in place to a page whose commit id lies in the future.
      bytes[Math.floor(bytes.indexOf("<150>") / lmdbPageBytes) * lmdbPageBytes + 9] = 1
      writeFileSync(file, bytes)
      expect(yield* CrashProbe.walk(path)).toMatch(/^SIG/)
    })
  )

  it.live.each([
    { field: "commit id", change: postdate },
    { field: "number", change: (page) => page.writeUInt8(1, 3) },
    { field: "kind", change: (page) => page.writeUInt8(0x42, 18) },
    { field: "free space", change: (page) => page.writeUInt16LE(lmdbPageBytes - 24, 22) },
    { field: "row count", change: (page) => page.writeUInt16LE(page.readUInt16LE(20) - 2, 20) },
    { field: "row length", change: (page) => page.writeUInt8(1, 24 + page.readUInt16LE(24) + 2) }
  ])("detects a wrong $field in a page of LMDB's free list", ({ change }) =>
    Effect.gen(function* () {
      const { file, path } = yield* setUp
      edit(file, "leaf of the free list", change)
      expect(yield* CrashProbe.walk(path)).toBe("malformed")
    })
  )

  it.live("ends at a branch of LMDB's free list that leads back to itself", () =>
    Effect.gen(function* () {
      const { file, path } = yield* setUp
      edit(file, "leaf of the free list", (page) => {
        // A branch with one node of 8 bytes, which holds the page's own number.
        const node = lmdbPageBytes - 8
        page.copy(page, node, 0, 8)
        page.set(Buffer.from(Uint16Array.of(1, 2, node - 24, node - 24).buffer), 18)
      })
      expect(yield* CrashProbe.walk(path)).toBe("malformed")
    })
  )

  it.live.each(["leaf of kv", "overflow of kv"])(
    "detects a commit id from the future at the beginning of a large table (%s)",
    (what) =>
      Effect.gen(function* () {
        const { file, open, path } = yield* setUp
        const { root, tables } = yield* open
        root.transactionSync(() => {
          for (let at = 0; at < 6000; at++)
            tables.kv.put(Buffer.of(at >> 8, at), Buffer.alloc(at === 0 ? lmdbPageBytes : 1))
        })
        edit(file, what, postdate)
        expect(yield* CrashProbe.walk(path)).toBe("malformed")
      })
  )

  it.live("reports no damage while a file grows and shrinks by rows of many sizes", () =>
    Effect.gen(function* () {
      const { file, open, path } = yield* setUp
      const { root, tables } = yield* open
      const { below } = seededNumbers(1)
      const kinds = new Set<string>()
      for (const putPercent of [100, 50, 0, 50]) {
        // A reader keeps the freed pages from being used again, so the free list grows.
        const reader = root.useReadTransaction()
        for (const count of [3000, ...Array(10).fill(200)]) {
          root.transactionSync(() => {
            for (let at = 0; at < count; at++) {
              const id = below(2000)
              const key = Buffer.from(`${id}`.padEnd(id % 500))
              if (below(100) >= putPercent) tables.kv.remove(key)
              else tables.kv.put(key, Buffer.alloc(below(2 ** below(16))))
            }
          })
        }
        reader.done()
        for (const { what } of pagesInUse(readFileSync(file), lmdbPageBytes)) kinds.add(what)
        expect(yield* CrashProbe.walk(path)).toBeUndefined()
      }
      for (const kind of ["branch", "overflow"]) expect(kinds).toContain(`${kind} of the free list`)
    })
  )

  it.live("reports SIGBUS for a value whose damaged length reaches past the end of the file", () =>
    Effect.gen(function* () {
      const { file, path } = yield* setUp
      const bytes = readFileSync(file)
      // A row begins with its length, in a header of 8 bytes that the key follows.
      bytes[bytes.indexOf(Buffer.of(150, 0, 0, 0, 0, 0, 1, 0, 150)) + 2] = 0x40
      writeFileSync(file, bytes)
      expect(yield* CrashProbe.walk(path)).toBe("SIGBUS")
    })
  )

  it.live(
    "continues past an unreadable table, and reports SIGBUS for a value in another table that points beyond the file",
    () =>
      Effect.gen(function* () {
        const { file, open, path } = yield* setUp
        yield* Effect.scoped(
          Effect.map(open, ({ tables }) => tables.kv.putSync(Buffer.of(1), Buffer.of(1)))
        )
        zero(file, "leaf of kv", 0)
        expect(yield* CrashProbe.walk(path)).toBe("incomplete")
        const bytes = readFileSync(file)
        bytes[bytes.indexOf(Buffer.of(150, 0, 0, 0, 0, 0, 1, 0, 150)) + 2] = 0x40
        writeFileSync(file, bytes)
        expect(yield* CrashProbe.walk(path)).toBe("SIGBUS")
      })
  )
})

describe("a starting node", () => {
  const withLog = Effect.fnUntraced(function* <A, E>(
    test: Effect.Effect<A, E, LocalStore | Scope.Scope>
  ) {
    return yield* Effect.provide(
      test,
      LogEnvironmentMemory.layer({ groupId, disk: new MemoryDisk() })
    )
  })
  const startsOn = Effect.fnUntraced(function* (path: string, isForced = false) {
    const guard = Effect.map(
      CrashProbe.guard({ path, logPath: join(path, "none"), isForced }),
      ({ refusal, walkRisk }) => refusal?.environment ?? walkRisk
    )
    return { clean: Effect.scoped(guard), unclean: Scope.provide(guard, yield* Scope.make()) }
  })

  it.live(
    "checks the state file for damage after two unclean exits in a row, and then at each start until the file is undamaged",
    () =>
      Effect.gen(function* () {
        const { file, path } = yield* setUp
        const sound = readFileSync(file)
        zero(file, "leaf of values", 1)
        const { clean, unclean } = yield* startsOn(path)
        for (const run of [unclean, clean, unclean, unclean]) expect(yield* run).toBeUndefined()
        for (const run of [clean, unclean, unclean]) expect(yield* run).toBe("proven")
        // A loop of crashes ends with one refusal, which locks nothing.
        expect([yield* clean, yield* clean]).toEqual(["state", "proven"])
        writeFileSync(file, sound)
        expect(yield* clean).toBeUndefined()
      }).pipe(withLog)
  )

  it.live(
    "refuses a truncated state file at once and every time, unless only unused LMDB pages are missing",
    () =>
      Effect.gen(function* () {
        const { file, open } = yield* setUp
        const { tables } = yield* open
        const usedBytes = () =>
          lmdbPageBytes *
          (1 +
            Math.max(...pagesInUse(readFileSync(file), lmdbPageBytes).map(({ number }) => number)))
        for (let count = 0; count < 20 && usedBytes() === statSync(file).size; count++)
          tables.kv.putSync(Buffer.of(1), Buffer.of(count))
        const copy = yield* temporaryDirectory
        const sound = readFileSync(file).subarray(0, usedBytes())
        expect(sound.length).toBeLessThan(statSync(file).size)
        const { clean } = yield* startsOn(copy)
        const cutAt = (bytes: number) =>
          Effect.suspend(() => {
            writeFileSync(join(copy, basename(file)), sound.subarray(0, bytes))
            return clean
          })
        expect(yield* cutAt(sound.length)).toBeUndefined()
        for (let bytes = 2 * lmdbPageBytes; bytes < sound.length; bytes += lmdbPageBytes)
          expect(yield* cutAt(bytes)).toBe("state")
      }).pipe(withLog)
  )

  it.live(
    "refuses to open a state file that has lost rows if a rebuild of the state is forced",
    () =>
      Effect.gen(function* () {
        const { file, path } = yield* setUp
        expect(yield* (yield* startsOn(path, true)).clean).toBeUndefined()
        zero(file, "leaf of values", 0)
        expect(yield* (yield* startsOn(path, true)).clean).toBe("state")
      }).pipe(withLog)
  )
})

it.live.each([9, 150, 255])(
  "a table scan throws instead of ending early if the LMDB page that holds row %i is damaged",
  (at) =>
    Effect.gen(function* () {
      const { file, open } = yield* setUp
      const bytes = readFileSync(file)
      // Gives every key of the page the length 0. The page flag 0x20 would do that too, but lmdb-js then
      // copies each value from an uninitialized pointer, which can kill this process.
      const from = Math.floor(bytes.indexOf(`<${at}>`) / lmdbPageBytes) * lmdbPageBytes
      const rows = bytes.subarray(from + 24, from + lmdbPageBytes)
      for (let key = 0; key < 256; key++) {
        const header = rows.lastIndexOf(Buffer.of(key, 0, 0, 0, 0, 0, 1, 0, key))
        if (header !== -1) rows[header + 6] = 0
      }
      writeFileSync(file, bytes)
      const { root, tables } = yield* open
      const { empty, values } = tables
      expect([...values.getKeys()].length).toBeLessThan(256)
      const { walk } = readerOfTables(
        StateReads.latest({ root, tables: { kv: values, leases: empty } as never }, groupId)
      )
      expect(() => [...walk!("kv", Buffer.of(), "up")]).toThrow("is damaged")
      expect(() => [...walk!("kv", Buffer.of(at), "down")]).toThrow("is damaged")
      expect([...walk!("leases", Buffer.of(at), "up")]).toEqual([])
    })
)

it.live(
  "a scan of a small undamaged table returns the right keys from any start, in both directions",
  () =>
    Effect.gen(function* () {
      const environment = yield* (yield* setUp).open
      const { kv } = environment.tables
      const { walk } = readerOfTables(StateReads.latest(environment as never, groupId))
      const keys = [[0], [0, 0], [1], [255]].map((bytes) => Buffer.from(bytes))
      for (let subset = 0; subset < 2 ** keys.length; subset++) {
        const stored = keys.filter((_, at) => (subset >> at) & 1)
        yield* Effect.promise(() =>
          Promise.all(keys.map((key) => (stored.includes(key) ? kv.put(key, key) : kv.remove(key))))
        )
        for (const start of keys) {
          const seen = (direction: "up" | "down") =>
            [...walk!("kv", start, direction)].map(({ key }) => Buffer.from(key))
          expect(seen("up")).toEqual(stored.filter((key) => key.compare(start) >= 0))
          expect(seen("down").reverse()).toEqual(stored.filter((key) => key.compare(start) <= 0))
        }
      }
    })
)

it.live(
  "opening an LMDB file reports damage, instead of an empty table, if a table's name is corrupted",
  () =>
    Effect.gen(function* () {
      const { file, open } = yield* setUp
      writeFileSync(file, readFileSync(file, "latin1").replaceAll("values", "valuer"), "latin1")
      expect(StateDamage.isDamage(yield* Effect.flip(open))).toBe(true)
    })
)
