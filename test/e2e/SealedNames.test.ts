/**
 * SPEC §8: an encrypted cluster leaves no name and no value in its files, its output, its metrics or its
 * reports. The evidence comes from `Scanner`, which shares no code with the product.
 */
import { readFileSync } from "node:fs"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { randomWord, Scanner } from "../../scripts/processes/Scanner.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const { json, sealog, stop, succeed } = Process
const { socketOf } = ProcessCluster
type Place = ProcessCluster.Place

const nodeFlags = ["--metrics-listen", "127.0.0.1:0", "--log-level", "all"]
const compacting = ["--compaction-entries", "12", "--compaction-tail-entries", "4"]

/** Records every secret that a test has sent, and the keys that must be readable. */
class Ledger {
  readonly secrets: Array<string> = []
  readonly values = new Map<string, string>()
  readonly prefix = `${this.word()}/`

  word(): string {
    this.secrets.push(randomWord())
    return this.secrets.at(-1)!
  }

  /** Returns a pair that the caller must write. The key is new unless it is given. */
  pair(key = `${this.prefix}${randomWord()}`, value = this.word()) {
    // The prefix is a secret already. The second slice has the windows that span its end.
    const end = this.prefix.length
    if (!this.values.has(key)) this.secrets.push(key.slice(end), key.slice(end - 7, end + 7))
    this.values.set(key, value)
    return { key, value }
  }
}

/** Writes enough names to fill several nodes of the name tree. Then it replaces and deletes some keys. */
const writeKeys = Effect.fnUntraced(function* (ledger: Ledger, at: ReadonlyArray<string>) {
  const txn = (then: ReadonlyArray<unknown>) =>
    Effect.map(Process.sealogReading(JSON.stringify({ then }), "kv", "txn", "--json", ...at), json)
  for (let round = 0; round < 3; round++) {
    yield* txn(Array.from({ length: 50 }, () => ({ put: ledger.pair() })))
  }
  const [replaced, deleted] = [...ledger.values.keys()].slice(-2) as [string, string]
  yield* succeed("kv", "put", replaced, ledger.pair(replaced).value, ...at)
  yield* succeed("kv", "delete", deleted, ...at)
  ledger.values.delete(deleted)
})

/** Uses the features that store a name: keys, the history, leases and locks. */
const useFeatures = Effect.fnUntraced(function* (ledger: Ledger, place: Place) {
  const at = socketOf(place)
  const { since } = json(yield* sealog("kv", "history", "--json", ...at)) as { since: number }
  yield* writeKeys(ledger, at)
  const watch = ["kv", "watch", "--prefix", ledger.prefix, "--revision", `${since}`, "--json"]
  const [change] = yield* Process.lines(1, ...watch, ...at)
  expect(change).toContain(ledger.prefix)

  for (const isRevoked of [false, true]) {
    const lease = json(yield* sealog("lease", "grant", "3600", "--json", ...at))
    const { leaseId } = lease as { readonly leaseId: string }
    const { key, value } = ledger.pair()
    yield* succeed("kv", "put", key, value, "--lease", leaseId, ...at)
    if (!isRevoked) continue
    yield* succeed("lease", "revoke", leaseId, ...at)
    ledger.values.delete(key)
  }
  const locked = yield* Process.sealogProcess("lock", ledger.word(), ...at, "--", "true")
  expect(locked.code, locked.stderr).toBe(0)
})

/** Grants access to a prefix, and writes a key as that client. The cluster must have data keys. */
const useGrant = Effect.fnUntraced(function* (ledger: Ledger, place: Place) {
  const at = socketOf(place)
  const [access, prefix] = [`${place.directory}.access`, `${ledger.word()}/`]
  yield* succeed(
    ...["access", "add", "app", "--role", "write"],
    ...["--prefix", prefix, "--out", access, ...at]
  )
  const { key, value } = ledger.pair(`${prefix}${randomWord()}`)
  yield* succeed("kv", "put", key, value, "--access", access)
  // A refused request must not leave its key in a log line either.
  const refused = yield* sealog("kv", "put", ledger.prefix, value, "--access", access)
  Process.assertRefused(refused, /AccessDenied/)
})

const expectReadable = Effect.fnUntraced(function* (ledger: Ledger, place: Place) {
  const { entries } = json(yield* sealog("kv", "range", "--json", ...socketOf(place))) as {
    readonly entries: ReadonlyArray<{ readonly key: string; readonly value: string }>
  }
  expect(new Map(entries.map(({ key, value }) => [key, value]))).toEqual(ledger.values)
})

interface Audit {
  readonly members: ReadonlyArray<{
    readonly names: { readonly clearCount: number; readonly sealed: ReadonlyArray<unknown> }
    readonly left: ReadonlyArray<{ readonly what: string; readonly count?: number }>
  }>
}

const audit = Effect.fnUntraced(function* (place: Place, code: number) {
  const ended = yield* sealog("encryption", "audit", "--json", ...socketOf(place))
  expect(ended.code, ended.stdout).toBe(code)
  return (json(ended, code) as Audit).members
})

const findingsIn = ({ secrets }: Ledger, places: ReadonlyArray<Place>) => {
  const scanner = new Scanner(secrets)
  return places.flatMap(({ directory }) => scanner.searchDirectory(directory))
}

type Node = Pick<ProcessCluster.ClusterNode, "place" | "firstLine">

/** Returns the metrics and the `sealog report` of a running node. */
const diagnosticsOf = Effect.fnUntraced(function* ({ firstLine, place }: Node) {
  const { metrics: address } = JSON.parse(yield* firstLine) as { readonly metrics: string }
  const metrics = yield* Effect.promise(async () =>
    (await fetch(`http://${address}/metrics`)).text()
  )
  expect(metrics).toContain("sealog_revision")
  const out = `${place.directory}.report`
  yield* succeed("report", "--out", out, ...socketOf(place))
  const report = readFileSync(out, "utf8")
  expect(report).toContain("data.mdb")
  return `${metrics}\n${report}`
})

/** Stops the nodes, and searches their diagnostics, their output and their files. */
const expectNothingLeft = Effect.fnUntraced(function* (
  ledger: Ledger,
  nodes: ReadonlyArray<Node & Parameters<typeof stop>[0]>
) {
  const scanner = new Scanner(ledger.secrets)
  for (const node of nodes.filter(({ ended }) => ended() === undefined)) {
    expect(scanner.search("diagnostics", yield* diagnosticsOf(node))).toEqual([])
  }
  for (const node of nodes) {
    const { stderr, stdout } = yield* stop(node, "SIGTERM")
    expect(stderr).toContain("event=Opened")
    expect(scanner.search("output", stdout + stderr)).toEqual([])
    expect(scanner.searchDirectory(node.place.directory)).toEqual([])
  }
})

const found = (places: ReadonlyArray<Place>, flags: ReadonlyArray<string>) =>
  Effect.forEach(
    places,
    (place) => ProcessCluster.serveAt(place, [...flags, ...ProcessCluster.bootstrapFlags(places)]),
    { concurrency: "unbounded" }
  )

describe("a cluster that began in plaintext", () => {
  it.live("has every key name and value readable on disk, and none after `encryption enable`", () =>
    Effect.gen(function* () {
      const { all, kek } = yield* ProcessCluster.setUp(2)
      const [first] = all as [Place]
      const nodes = yield* found(all, [...kek, ...nodeFlags, "--begin-in-plaintext"])
      const ledger = new Ledger()
      yield* useFeatures(ledger, first)
      yield* succeed("encryption", "enable-storage-envelope", ...socketOf(first))
      yield* useGrant(ledger, first)
      for (const place of all) yield* expectReadable(ledger, place)

      for (const { left, names } of yield* audit(first, 1)) {
        expect(names.clearCount).toBeGreaterThanOrEqual(ledger.values.size)
        expect(left).toContainEqual({ what: "names", count: names.clearCount })
      }
      for (const place of all) {
        const findings = findingsIn(ledger, [place])
        expect(new Set(findings.map(({ secret }) => secret))).toEqual(new Set(ledger.secrets))
        expect(findings).toContainEqual(
          expect.objectContaining({ secret: ledger.secrets[0], place: "state/0/data.mdb" })
        )
      }

      yield* succeed("encryption", "enable", "--yes", ...socketOf(first))
      for (const { names } of yield* audit(first, 0)) expect(names.clearCount).toBe(0)
      for (const place of all) yield* expectReadable(ledger, place)
      yield* expectNothingLeft(ledger, nodes)
    })
  )
})

describe("a cluster that began with a KEK", () => {
  it.live("never has a readable key name or value on disk", () =>
    Effect.gen(function* () {
      const { all, fileOf, kek } = yield* ProcessCluster.setUp(5)
      const [first, , , newcomer, restored] = all as [Place, Place, Place, Place, Place]
      const [founders, members] = [all.slice(0, 3), all.slice(0, 4)]
      const flags = [...kek, ...nodeFlags, ...compacting]
      const at = socketOf(first)
      const nodes = yield* found(founders, flags)
      const ledger = new Ledger()
      yield* useFeatures(ledger, first)
      yield* useGrant(ledger, first)
      for (const { names } of yield* audit(first, 0)) expect(names.sealed).toHaveLength(1)
      expect(findingsIn(ledger, founders), "after the first writes").toEqual([])

      yield* succeed("encryption", "rotate-dek", "--purpose", "storage", ...at)
      yield* succeed("encryption", "rewrite", ...at)
      yield* writeKeys(ledger, at)
      yield* stop(nodes[0]!, "SIGKILL")
      expect(findingsIn(ledger, founders), "after a rewrite and a kill").toEqual([])
      const restarted = yield* ProcessCluster.serveAt(first, flags)
      yield* expectReadable(ledger, first)

      const invitation = json(yield* sealog("member", "invite", "--json", ...at)) as {
        join: string
      }
      const joinFlags = ["--join", invitation.join, "--peer-listen", newcomer.peer]
      const joined = yield* ProcessCluster.serveAt(newcomer, [...flags, ...joinFlags])
      yield* joined.said(/event=SnapshotInstalled/)
      yield* expectReadable(ledger, newcomer)
      yield* audit(first, 0)
      expect(findingsIn(ledger, members), "after a snapshot to a new member").toEqual([])

      const backup = fileOf("backup")
      yield* succeed("snapshot", "save", "--out", backup, ...at)
      expect(new Scanner(ledger.secrets).search("backup", readFileSync(backup))).toEqual([])
      const into = ["--data-dir", restored.directory, "--name", restored.nodeName]
      yield* succeed("snapshot", "restore", backup, ...into, "--keep-access", ...kek)
      expect(findingsIn(ledger, [restored]), "after a restore").toEqual([])
      const copy = yield* ProcessCluster.serveAt(restored, flags)
      yield* expectReadable(ledger, restored)
      yield* audit(restored, 0)

      const scrub = json(yield* sealog("encryption", "scrub", "--again", "--json", ...at))
      expect(scrub).toMatchObject({ members: members.map(() => ({ wasClean: false })) })
      expect(yield* audit(first, 0)).toHaveLength(members.length)
      for (const place of members) yield* expectReadable(ledger, place)
      yield* expectNothingLeft(ledger, [...nodes, restarted, joined, copy])
    })
  )
})
