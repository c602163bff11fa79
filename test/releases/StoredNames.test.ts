/**
 * SPEC §8, §15: the names in the data of earlier releases are plaintext, and no audit is clean beside them.
 * Once the store has raised itself, a scrub or a snapshot seals them.
 */
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import { randomWord, Scanner } from "../../scripts/processes/Scanner.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { json, sealog, stop, succeed } from "../support/ProcessSealog.ts"
import { exported, releases, sealingNames, unpacked } from "./StoredDirectories.ts"

type Place = ProcessCluster.Place
type Pairs = ReadonlyMap<string, string>
const { serveAt, socketOf } = ProcessCluster

const commit = "cb64c79"
const program = await ReleasedPrograms.commandOf(commit)
const missing = `no history here, reason: ${commit} is not in it`
const warning = /seals the names of keys/

/** Unpacks the release's node in phase 2. */
const storedNode = Effect.fnUntraced(function* (release: (typeof releases)[number]) {
  const stored = yield* unpacked(release)
  const [free] = (yield* ProcessCluster.places(1)) as [Place]
  const place: Place = { ...free, nodeName: "lone-2", directory: join(stored, "lone", "phase2") }
  const pairs = new Map(exported(stored, "lone-phase2"))
  return { place, pairs, stored, kek: ["--kek-file", join(stored, "kek")] }
})

const expectReadable = Effect.fnUntraced(function* (place: Place, pairs: Pairs) {
  const { entries } = json(yield* sealog("kv", "range", "--json", ...socketOf(place))) as {
    readonly entries: ReadonlyArray<{ readonly keyBase64: string; readonly valueBase64: string }>
  }
  expect(new Map(entries.map((entry) => [entry.keyBase64, entry.valueBase64]))).toEqual(pairs)
})

/** Writes a key with a random name, and adds it to `pairs`. */
const putNew = Effect.fnUntraced(function* (place: Place, pairs: Map<string, string>) {
  const name = randomWord()
  yield* succeed("kv", "put", name, "new", ...socketOf(place))
  pairs.set(btoa(name), btoa("new"))
})

/** Returns whether any file of the node has a part of a name. The scanner cannot search for short names. */
const showsNames = ({ directory }: Place, pairs: Pairs): boolean => {
  const names = [...pairs.keys()].map(atob).filter((name) => /^[ -~]{8,}$/.test(name))
  expect(names).not.toEqual([])
  return new Scanner(names).searchDirectory(directory).length > 0
}

interface Audited {
  readonly nodeName: string
  readonly firstIndex: number
  readonly lastIndex: number
  readonly names: { readonly clearCount: number }
  readonly left: ReadonlyArray<{ readonly what: string }>
}

const audit = Effect.fnUntraced(function* (place: Place, code: number) {
  const ended = yield* sealog("encryption", "audit", "--json", ...socketOf(place))
  expect(ended.code, ended.stdout).toBe(code)
  return (json(ended, code) as { readonly members: ReadonlyArray<Audited> }).members
})

/** Returns the members whose plaintext names make the audit fail. */
const blamedForNames = (place: Place) =>
  Effect.map(audit(place, 1), (members) =>
    members
      .filter(({ left }) => left.some(({ what }) => what === "names"))
      .map(({ nodeName }) => nodeName)
      .toSorted()
  )

const finishUpgrade = Effect.fnUntraced(function* (place: Place, level: number) {
  const finished = json(yield* sealog("upgrade", "finish", "--json", ...socketOf(place)))
  expect(finished).toMatchObject({ level })
})

const scrub = Effect.fnUntraced(function* (place: Place, ...flags: ReadonlyArray<string>) {
  const ended = yield* sealog("encryption", "scrub", "--json", ...flags, ...socketOf(place))
  const { members } = json(ended) as { readonly members: ReadonlyArray<{ wasClean: boolean }> }
  return { stderr: ended.stderr, wereClean: members.map(({ wasClean }) => wasClean) }
})

/** Starts a node that has plaintext names, and seals them as an operator would. */
const sealNames = Effect.fnUntraced(function* (
  place: Place,
  kek: ReadonlyArray<string>,
  pairs: Map<string, string>
) {
  const node = yield* serveAt(place, kek)
  yield* putNew(place, pairs)
  expect(yield* blamedForNames(place)).toEqual([place.nodeName])
  expect((yield* sealog("status", "--check", ...socketOf(place))).code).toBe(1)
  expect(showsNames(place, pairs)).toBe(true)
  yield* succeed("encryption", "enable", "--yes", ...socketOf(place))
  yield* expectReadable(place, pairs)
  yield* stop(node, "SIGTERM")
  expect(showsNames(place, pairs)).toBe(false)
})

describe("one `encryption enable`", () => {
  for (const release of releases.filter(
    (name) => name !== commit && !sealingNames.includes(name)
  )) {
    it.live(`encrypts the key names in a data directory written by release ${release}`, () =>
      Effect.flatMap(storedNode(release), ({ kek, pairs, place }) => sealNames(place, kek, pairs))
    )
  }
})

describe("a snapshot file that release e7b9fa7 saved", () => {
  it.live("is restored with its key names encrypted", () =>
    Effect.gen(function* () {
      const { kek, pairs, place, stored } = yield* storedNode("50f7301")
      const restored = { ...place, directory: join(stored, "restored") }
      const file = join(import.meta.dirname, "e7b9fa7.snapshot")
      const into = ["--data-dir", restored.directory, "--name", restored.nodeName]
      yield* succeed("snapshot", "restore", file, ...into, ...kek)
      expect(showsNames(restored, pairs)).toBe(false)
      yield* serveAt(restored, kek)
      yield* expectReadable(restored, pairs)
      yield* audit(restored, 0)
      expect(showsNames(restored, pairs)).toBe(false)
    })
  )
})

describe(`a data directory written by release ${commit}`, () => {
  it.live(
    "is not clean here although its own release says so, until a scrub has encrypted its key names",
    (context) =>
      Effect.gen(function* () {
        if (program === undefined) return context.skip(missing)
        const { kek, pairs, place } = yield* storedNode(commit)

        // The earlier release goes to its own newest level, and leaves the node clean by its own audit.
        const earlier = yield* serveAt(place, kek, { program })
        for (const line of ["upgrade finish", "encryption enable --yes"]) {
          const ended = yield* NodeProcess.runReleased(
            program,
            ...line.split(" "),
            ...socketOf(place)
          )
          expect(ended.code, ended.stderr).toBe(0)
        }
        yield* stop(earlier, "SIGTERM")

        // The level stays low here, as it would with a member down.
        const held = yield* serveAt(place, kek, NodeProcess.atLevel(Level.commonToPinned))
        const [before] = yield* audit(place, 1)
        expect(before!.left.map(({ what }) => what)).toEqual(["names", "nodeKey", "level"])
        expect((yield* scrub(place)).stderr).not.toMatch(warning)
        expect(showsNames(place, pairs)).toBe(true)
        yield* stop(held, "SIGTERM")

        const node = yield* serveAt(place, kek)
        expect(yield* blamedForNames(place)).toEqual([place.nodeName])
        const { stderr, wereClean } = yield* scrub(place)
        expect(wereClean).toEqual([false])
        expect(stderr).toMatch(
          new RegExp(`${warning.source}.*needs at least \\d+ MiB.*done in`, "s")
        )
        expect(yield* audit(place, 0)).toMatchObject([{ names: { clearCount: 0 } }])
        expect((yield* scrub(place)).wereClean).toEqual([true])
        yield* stop(node, "SIGKILL")
        expect(showsNames(place, pairs)).toBe(false)

        const refused = yield* (yield* ProcessCluster.startAt(place, kek, { program })).end
        expect(refused).toMatchObject({ code: 1, stdout: "" })
        expect(refused.stderr).toMatch(/FormatVersionUnknown/)
        yield* serveAt(place, kek)
        yield* expectReadable(place, pairs)
      })
  )
})

const compactionEntries = 8
const compacting = [
  "--compaction-entries",
  `${compactionEntries}`,
  "--compaction-tail-entries",
  "2"
]

/** Makes the member the leader, and writes until its log has lost every entry that it had before. */
const leadAndCompact = Effect.fnUntraced(function* (leader: Place, pairs: Map<string, string>) {
  yield* succeed("leader", "transfer", leader.nodeName, ...socketOf(leader))
  const log = Effect.map(sealog("encryption", "audit", "--json", ...socketOf(leader)), (ended) => {
    const { members } = JSON.parse(ended.stdout) as { readonly members: ReadonlyArray<Audited> }
    return members.find(({ nodeName }) => nodeName === leader.nodeName)!
  })
  const { lastIndex } = yield* log
  const { firstIndex } = yield* Effect.repeat(Effect.andThen(putNew(leader, pairs), log), {
    until: ({ firstIndex }) => firstIndex > lastIndex + 2,
    times: 200
  })
  expect(firstIndex).toBeGreaterThan(lastIndex + 2)
})

describe("a snapshot that the leader sends to a member", () => {
  it.live(
    "is stored with plaintext key names while the cluster runs two releases, and with sealed names from format level 11",
    (context) =>
      Effect.gen(function* () {
        const { previous } = ReleasedPrograms
        const lastRelease = yield* Effect.promise(() => ReleasedPrograms.commandOf(previous))
        if (lastRelease === undefined)
          return context.skip(`no history here, reason: ${previous} is not in it`)
        const { all, kek } = yield* ProcessCluster.setUp(3)
        // The level stays low at first, as it would with a member down.
        const held = NodeProcess.atLevel(Level.commonToPinned)
        const old = { ...held, program: lastRelease }
        const [n1, n2, n3] = all as [Place, Place, Place]
        const flags = [...kek, ...compacting]
        const limited = NodeProcess.atLevel(Level.sealedNames)
        const pairs = new Map<string, string>()
        const joinBySnapshot = Effect.fnUntraced(function* (
          [leader, newcomer]: readonly [Place, Place],
          launch: NodeProcess.Launch
        ) {
          yield* leadAndCompact(leader, pairs)
          const joinFlags = ProcessCluster.joinFlags(newcomer, leader)
          const node = yield* ProcessCluster.startAt(newcomer, [...flags, ...joinFlags], launch)
          yield* ProcessCluster.addMember(leader, newcomer)
          yield* Effect.all([node.said(/event=SnapshotInstalled/), node.firstLine])
          yield* expectReadable(newcomer, pairs)
          expect(showsNames(newcomer, pairs)).toBe(true)
          return node
        })
        const returnBySnapshot = Effect.fnUntraced(function* (leader: Place, place: Place) {
          yield* leadAndCompact(leader, pairs)
          yield* (yield* serveAt(place, flags, limited)).said(/event=SnapshotInstalled/)
          yield* expectReadable(place, pairs)
        })

        const founder = yield* serveAt(n1, [...flags, "--peer-listen", n1.peer], old)
        const second = yield* joinBySnapshot([n1, n2], held)
        const third = yield* joinBySnapshot([n2, n3], old)

        yield* stop(founder, "SIGTERM")
        const first = yield* serveAt(n1, kek, limited)
        yield* stop(third, "SIGTERM")
        const last = yield* serveAt(n3, flags, limited)
        // The level rises as soon as n2 answers. A leader that had compacted its log by then would send a
        // snapshot, and so seal the names of n2. n1 keeps its log.
        yield* succeed("leader", "transfer", n1.nodeName, ...socketOf(n1))
        yield* stop(second, "SIGTERM")
        yield* serveAt(n2, flags, limited)
        yield* expectReadable(n3, pairs)
        yield* finishUpgrade(n2, Level.sealedNames)
        for (const place of all) yield* expectReadable(place, pairs)
        expect(all.map((place) => showsNames(place, pairs))).toEqual([true, true, true])
        expect(yield* blamedForNames(n2)).toEqual(["n1", "n2", "n3"])

        // A member with a plaintext file sends the snapshot, and the receiver seals the names.
        yield* stop(last, "SIGTERM")
        yield* returnBySnapshot(n2, n3)
        expect(yield* blamedForNames(n2)).toEqual(["n1", "n2"])
        // A member with a sealed file sends the snapshot, which replaces a plaintext file.
        yield* stop(first, "SIGKILL")
        yield* returnBySnapshot(n3, n1)
        expect(yield* blamedForNames(n2)).toEqual(["n2"])
        expect(all.map((place) => showsNames(place, pairs))).toEqual([false, true, false])
      })
  )
})
