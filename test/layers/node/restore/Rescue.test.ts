/** `recover --skip-damaged` saves the keys after each kind of damage, and without a log (SPEC §26). */
import * as fs from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as NodeProcess from "../../../../scripts/processes/NodeProcess.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as Node from "../../../../src/layers/node/Node.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { edit, pagesInUse, postdate, zero } from "../../../damage-rounds/FileDamage.ts"
import {
  fileOf,
  keyCount,
  optionsOf,
  sessionId,
  tailCount
} from "../../../damage-rounds/SingleRounds.ts"
import * as Process from "../../../support/ProcessSealog.ts"
import { leavesOf, makeRescues, rowCountOf, whole } from "./Rescues.ts"

const { folder, recover, setUp } = makeRescues()

describe.each([false, true])("with a damaged state file (encrypted: %s)", (isEncrypted) => {
  it.live.each([
    { damaged: 2, zeroed: [3], source: 8 },
    { damaged: 0, zeroed: [1], source: 8 },
    { damaged: -3, zeroed: [0, -4], source: -9 }
  ])(
    "`recover --skip-damaged` skips no sound page if leaf $damaged shows a row of a distant leaf",
    ({ damaged, source, zeroed }) =>
      Effect.gen(function* () {
        const { directory, state } = yield* setUp(isEncrypted)
        const leaves = leavesOf(state)
        zero(state, "leaf of kv", ...zeroed)
        const file = fs.readFileSync(state)
        const [to, from] = [damaged, source].map((place) => 8192 * leaves.at(place)!.number)
        // The page keeps its number, and shows only the first row of the other page.
        file.copy(file, to! + 8, from! + 8, from! + 8192)
        file.writeUInt16LE(2, to! + 20)
        fs.writeFileSync(state, file)
        expect((yield* recover(directory)).lostCount).toBe(rowCountOf(leaves, [damaged, ...zeroed]))
      })
  )

  it.live(
    "`recover` rescues every key although an LMDB page of the history is zeroed, and does not change source files behind symbolic links",
    () =>
      Effect.gen(function* () {
        const { directory, log, state } = yield* setUp(isEncrypted, true)
        zero(state, "leaf of history", 3)
        for (const name of ["log", "state"]) {
          fs.renameSync(join(directory, name), `${directory}-${name}`)
          fs.symlinkSync(`${directory}-${name}`, join(directory, name))
        }
        const bytes = () => Buffer.concat([log, state].map((file) => fs.readFileSync(file)))
        const before = bytes()
        expect(yield* recover(directory)).toMatchObject(whole)
        expect(bytes().equals(before)).toBe(true)
      })
  )

  it.live(
    "a node halts when it replays writes whose session row is damaged, and `recover` rescues those writes",
    () =>
      Effect.gen(function* () {
        const { directory, state } = yield* setUp(isEncrypted, true)
        const [sound, damaged] = ["ab", "aa"].map((last) =>
          Buffer.from(`01${sessionId.slice(0, -2)}${last}`, "hex").toString("latin1")
        )
        fs.writeFileSync(
          state,
          fs.readFileSync(state, "latin1").replaceAll(sound!, damaged!),
          "latin1"
        )
        const node = yield* Process.serve(optionsOf(folder, directory))
        yield* node.said(/Halted.*sessions.*sealog recover/)
        expect(
          (yield* Process.sealog("status", "--check", "--endpoint", node.address)).code
        ).not.toBe(0)
        yield* Process.stop(node, "SIGTERM")
        const stderr = expect.stringContaining(
          `${tailCount} of the recovered writes may have been retries`
        )
        for (const flags of [[], ["--skip-damaged"]]) {
          const result = yield* recover(directory, flags)
          expect(result).toMatchObject({ code: 0, keyCount, possibleRetryCount: tailCount, stderr })
          fs.rmSync(`${directory}-new`, { recursive: true })
        }
      })
  )
})

it.live.each([
  "header",
  "leaf of the list of tables",
  "leaf of applied",
  "leaf of sessions",
  "leaf of writers"
])("`recover` rescues every key although this LMDB page of the state file is zeroed: %s", (what) =>
  Effect.gen(function* () {
    const { directory, state } = yield* setUp(true)
    zero(state, what, 0)
    expect(yield* recover(directory)).toMatchObject(whole)
  })
)

it.live.each([
  { damage: "crash a commit", change: postdate, flags: [], result: { code: 0, keyCount } },
  { damage: "are zeroed", change: (page) => page.fill(0), flags: ["--skip-damaged"], result: whole }
])(
  "`recover` rescues every write although LMDB's free lists of the log and the state $damage",
  ({ change, flags, result }) =>
    Effect.gen(function* () {
      const { directory, log, state } = yield* setUp(true, true)
      for (const file of [log, state]) edit(file, "leaf of the free list", change)
      expect(yield* recover(directory, flags)).toMatchObject(result)
    })
)

it.live(
  "a malformed LMDB page costs no key, and only one in the state needs `--skip-damaged`",
  () =>
    Effect.gen(function* () {
      const { directory, log, state } = yield* setUp(true, true)
      const changeNumber = (page: Buffer) => page.writeUInt8(1, 3)
      edit(log, "leaf of local", changeNumber)
      edit(state, "leaf of kv", changeNumber)
      expect((yield* recover(directory, [])).message).toMatch(
        /state.*malformed.*pass --skip-damaged/
      )
      expect(yield* recover(directory)).toMatchObject(whole)
    })
)

it.live(
  "`recover` rescues every key although an LMDB page of the session table is zeroed, and counts the replayed writes that may be duplicates",
  () =>
    Effect.gen(function* () {
      const { directory, state } = yield* setUp(true, true)
      zero(state, "leaf of sessions", 0)
      expect(yield* recover(directory)).toMatchObject({ ...whole, possibleRetryCount: tailCount })
    })
)

const childCountOf = Effect.fnUntraced(function* (directory: string) {
  const line = ["recover", "--skip-damaged", "--data-dir", directory, "--into", `${directory}-new`]
  const recovery = yield* NodeProcess.start([...line, "--kek-file", join(folder, "kek")], {
    environment: { NODE_DEBUG: "child_process" }
  })
  return (yield* recovery.end).stderr.match(/^CHILD_PROCESS \d+: spawn/gm)!.length
})

/** Cuts off the last four leaves of keys, or fewer if `meta` lies behind them. */
function truncate(state: string): { readonly keptBytes: number; readonly leafCount: number } {
  const pages = pagesInUse(fs.readFileSync(state), 8192)
  const highestOf = (pattern: RegExp) =>
    pages
      .flatMap(({ number, what }) => (pattern.test(what) ? number : []))
      .toSorted((a, b) => b - a)
  const leaves = highestOf(/^leaf of kv$/)
  // Only a readable `meta` shows that the rows have checksums.
  const keptBytes = 8192 * Math.max(leaves[3]!, highestOf(/of (meta|the list of tables)$/)[0]! + 1)
  fs.truncateSync(state, keptBytes)
  return { keptBytes, leafCount: leaves.length }
}

it.live(
  "`recover` reads a truncated plaintext state file with fewer child processes than one per LMDB leaf page",
  () =>
    Effect.gen(function* () {
      const { directory, state } = yield* setUp(false)
      const { leafCount } = truncate(state)
      expect(yield* childCountOf(directory)).toBeLessThan(leafCount)
    })
)

// Encrypted rows have random ids, so the layout and the number of processes differ between prepared files.
it.live(
  "`recover` needs no more child processes for a truncated state file than for the same file with zeroed pages",
  () =>
    Effect.gen(function* () {
      const [truncated, zeroed] = [yield* setUp(true), yield* setUp(true)]
      const { keptBytes } = truncate(truncated.state)
      fs.writeFileSync(zeroed.state, fs.readFileSync(zeroed.state).fill(0, keptBytes))
      expect(yield* childCountOf(truncated.directory)).toBeLessThanOrEqual(
        yield* childCountOf(zeroed.directory)
      )
    })
)

it.live(
  "`recover` rescues every key of a plaintext state file although the LMDB page that records its format is zeroed",
  () =>
    Effect.gen(function* () {
      const { directory, state } = yield* setUp(false, true)
      zero(state, "leaf of meta", 0)
      expect(yield* recover(directory)).toMatchObject(whole)
    })
)

it.live("a recovered node denies access to local users if its access records were lost", () =>
  Effect.gen(function* () {
    const { directory, state } = yield* setUp(true)
    zero(state, "leaf of members", 0)
    expect(yield* recover(directory)).toMatchObject({ ...whole, lostRecords: ["members"] })
    const { address } = yield* Process.serve(optionsOf(folder, `${directory}-new`))
    expect((yield* Process.sealog("kv", "get", "k/1000", "--endpoint", address)).stderr).toContain(
      "access"
    )
  })
)

const activeKeysIn = (directory: string) =>
  StateStore.useSync(({ reader }) =>
    Object.values(Result.getOrThrow(ReplicatedState.loadHead(reader, Node.groupId))!.sidecar.active)
  ).pipe(Effect.provide(Node.storesOffline({ directory })))

it.live(
  "if the log is lost, recover warns that the latest writes may be missing, and creates new data keys",
  () =>
    Effect.gen(function* () {
      const { directory, log } = yield* setUp(true)
      const oldKeys = yield* activeKeysIn(directory)
      fs.truncateSync(log, 3 * 8192)
      const stderr = expect.stringContaining("the latest writes may be missing")
      expect(yield* recover(directory)).toMatchObject({ ...whole, lostRecords: ["log"], stderr })
      expect(new Set([...oldKeys, ...(yield* activeKeysIn(`${directory}-new`))]).size).toBe(4)
    })
)

it.live("if the state is lost, recover rebuilds it from a log that was never compacted", () =>
  Effect.gen(function* () {
    const directory = `${(yield* setUp(false)).directory}-young`
    const node = yield* Process.serve(optionsOf(folder, directory))
    yield* Process.succeed("kv", "put", "a", "1", "--endpoint", node.address)
    yield* Process.stop(node, "SIGTERM")
    fs.truncateSync(fileOf(directory, "state"), 8192)
    expect(yield* recover(directory)).toMatchObject({ ...whole, keyCount: 1 })
  })
)

it.live.each([
  { files: ["state"], savedCount: 2 },
  { files: ["log"], savedCount: 2 },
  { files: ["state", "log"], savedCount: 1 }
] as const)(
  "if the log was never compacted, `recover` rescues $savedCount of 2 keys when one value is damaged in these files: $files",
  ({ files, savedCount }) =>
    Effect.gen(function* () {
      const directory = `${(yield* setUp(false)).directory}-young`
      const launch = NodeProcess.inPlaintext
      const node = yield* Process.serve({ ...optionsOf(folder, directory), launch })
      for (const words of [["history"], ["put", "a", "the first value"], ["put", "b", "2"]])
        yield* Process.succeed("kv", ...words, "--endpoint", node.address)
      yield* Process.stop(node, "SIGTERM")
      for (const path of files.map((file) => fileOf(directory, file))) {
        const text = fs.readFileSync(path, "latin1")
        expect(text).toContain("first value")
        fs.writeFileSync(path, text.replaceAll("first value", "wrong value"), "latin1")
      }
      expect(yield* recover(directory)).toMatchObject({
        keyCount: savedCount,
        lostCount: 2 - savedCount
      })
    })
)
