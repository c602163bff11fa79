/** SPEC §15: a rolling upgrade of an encrypted cluster under load, a rollback, and `upgrade finish`. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Redacted from "effect/Redacted"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import * as SessionWriters from "../../scripts/processes/SessionWriters.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import type { LeaseId } from "../../src/domain/Ids.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as AccessFile from "../../src/domain/membership/access/AccessFile.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as RpcIdempotent from "../../src/layers/client/Idempotent.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const released = ReleasedPrograms.previous
const before = await ReleasedPrograms.commandOf(released)
const now = BuiltPrograms.pathOf("src/main.ts")
const missing = `no history here, reason: ${released} is not in it`

const finishUpgrade = (...flags: ReadonlyArray<string>) =>
  Process.sealog("upgrade", "finish", ...flags)

describe("an encrypted cluster of the last release", () => {
  it.live(
    "keeps its access files, a lease, a watch and its values through an upgrade under load, also if it goes back after a scrub and a rebuild",
    (context) =>
      Effect.gen(function* () {
        if (before === undefined) return context.skip(missing)
        const founded = yield* foundSealed(before)
        const { access, client, cluster, keeper, run: oldClient, watcher } = founded
        const { endpoints, names } = cluster
        const first = names[0]!
        const asApp = ["--access", access.path, "--json"]
        const atFirst = [...ProcessCluster.socketOf(cluster.placeOf(first)), "--json"]
        const writers = yield* SessionWriters.start([endpoints], { access: access.content })
        const runs = restartsOf(cluster, writers)

        const upgraded = names.slice(0, 2)
        for (const name of upgraded) yield* runs(name, now, "a step of the first upgrade")
        yield* Process.succeed("encryption", "scrub", "--again", ...atFirst)
        yield* cluster.end(first, "SIGTERM")
        yield* cluster.rebuild(first, now)
        for (const name of upgraded) yield* runs(name, before, "a step back")
        yield* assertReadable(founded)

        for (const name of names) yield* runs(name, now, "a step of the second upgrade")
        yield* cluster.quiet
        yield* Process.succeed("status", "--check", ...atFirst)
        yield* Process.succeed("check", ...atFirst)
        yield* assertReadable(founded)
        const inClear = ["--endpoint", endpoints.map(Endpoint.format).join()]
        Process.assertRefused(
          yield* Process.sealog("kv", "get", "small", ...inClear),
          /AccessDenied/
        )

        assert.isUndefined(
          keeper.ended(),
          `the lease's keeper has ended: ${keeper.ended()?.stdout}`
        )
        assert.deepInclude<object>(yield* oldClient("kv", "get", leasedKey, ...asApp), {
          value: "1"
        })
        const changed = yield* oldClient("kv", "put", leasedKey, "2", ...asApp)
        assert.deepInclude(JSON.parse((yield* watcher.lines(2))[1]!), {
          revision: changed.revision
        })
        yield* writers.wroteOnce(client, [...founded.revisions, changed.revision])
      })
  )
})

describe("an upgraded leader of two voters", () => {
  it.live(
    "can be removed and then killed, and the remaining voter, which runs the last release, keeps serving",
    (context) =>
      Effect.gen(function* () {
        if (before === undefined) return context.skip(missing)
        const cluster = yield* ProcessCluster.start({ program: before })
        const old = yield* cluster.leader
        const [upgraded, spare] = cluster.names.filter((name) => name !== old)
        const at = (name: string) => ["--endpoint", cluster.placeOf(name).listen]
        yield* cluster.end(upgraded!, "SIGTERM")
        yield* cluster.restart(upgraded!, now)
        for (const line of [
          ["kv", "put", "before", "1"],
          ["leader", "transfer", upgraded!],
          ["member", "remove", spare!],
          ["member", "remove", upgraded!]
        ]) {
          yield* Process.succeed(...line, ...at(upgraded!))
        }
        for (const name of [upgraded!, spare!]) yield* cluster.end(name, "SIGKILL")
        yield* Process.succeed("kv", "put", "after", "2", ...at(old))
        assert.strictEqual((yield* Process.sealog("kv", "get", "before", ...at(old))).stdout, "1\n")
      })
  )
})

describe("sealog upgrade finish", () => {
  it.live(
    "reports that a new cluster already has the newest format level, and the cluster then survives kills and admits a member",
    () =>
      Effect.gen(function* () {
        const { endpoints, names, ...cluster } = yield* ProcessCluster.start()
        yield* cluster.leader
        const writers = yield* SessionWriters.start([endpoints, endpoints.toReversed()])
        yield* writers.more(5, "the beginning")
        const at = ["--endpoint", cluster.placeOf(names[2]!).listen]
        const finished = yield* finishUpgrade("--json", ...at)
        assert.deepStrictEqual(Process.json(finished), {
          level: Level.newest,
          wasAlreadyActive: true
        })
        for (const name of names) {
          yield* cluster.end(name, "SIGKILL")
          yield* writers.more(5, `SIGKILL of ${name}`)
          yield* cluster.restart(name)
        }
        const client = yield* RpcClientSocket.connect(endpoints)
        const joining = yield* cluster.join(cluster.newcomer)
        yield* joining.said(/received the request to join; to approve/)
        const { nodeName, peer } = cluster.newcomer
        const added = yield* Process.sealog("member", "add", `${nodeName}=${peer}`, ...at)
        assert.strictEqual(added.code, 0, added.stderr)
        yield* writers.wroteOnce(client)
        assert.strictEqual((yield* client.call("AdminStatus")).level, Level.newest)
      })
  )
})

type Cluster = Effect.Success<ReturnType<typeof ProcessCluster.start>>
type Writers = Effect.Success<ReturnType<typeof SessionWriters.start>>

/** Restarts a node with the program of a release. Clients write before, during and after the restart. */
const restartsOf = (cluster: Cluster, writers: Writers) =>
  Effect.fnUntraced(function* (name: string, program: string, what: string) {
    yield* writers.more(5, what)
    yield* cluster.end(name, "SIGTERM")
    yield* writers.more(5, `the stop of ${name}`)
    yield* cluster.restart(name, program)
  })

const leasedKey = "leased"

/**
 * Founds three encrypted members of a release. Two clients of the same release use an access file: one keeps
 * a lease alive, and the other watches the key of that lease.
 */
const foundSealed = Effect.fnUntraced(function* (program: string) {
  const { kekFile } = yield* Process.fresh
  const directory = yield* Process.temporaryDirectory
  const cluster = yield* ProcessCluster.start({ program, kekFile, launch: NodeProcess.inPlaintext })
  const run = (...line: ReadonlyArray<string>) =>
    Effect.map(NodeProcess.runReleased(program, ...line), (ended) => Process.json(ended) as Answer)
  const values = {
    small: Buffer.from("written in clear"),
    large: Buffer.alloc(Limits.valueBytesMax, "written before the upgrade ")
  }
  const largeFile = join(directory, "large")
  writeFileSync(largeFile, values.large)

  const inClear = ["--endpoint", cluster.endpoints.map(Endpoint.format).join(), "--json"]
  yield* run("kv", "put", "small", values.small.toString(), ...inClear)
  yield* run("encryption", "enable", "--yes", ...inClear)
  const path = join(directory, "app.access")
  yield* run("access", "add", "app", "--role", "write", "--out", path, ...inClear)
  const content = readFileSync(path, "utf8")
  const file = AccessFile.parse(Buffer.from(content))!

  const asApp = ["--access", path, "--json"]
  yield* run("kv", "put", "large", "--file", largeFile, ...asApp)
  // Keep changes from now on, so that the watcher misses none, whenever it starts.
  yield* run("kv", "history", ...asApp)
  const client = yield* RpcClientSocket.connect(cluster.endpoints, { credentials: file })
  const { leaseId } = yield* run("lease", "grant", "20", ...asApp)
  // On a busy machine, starting the next two processes can take longer than the lease lives.
  const renew = RpcIdempotent.ask(client.call("LeaseKeepAlive", { leaseId }))
  yield* renew
  const renewing = yield* Effect.forkScoped(Effect.forever(Effect.delay(renew, "1 second")))
  const { revision } = yield* run("kv", "put", leasedKey, "1", "--lease", leaseId, ...asApp)
  const keeper = yield* NodeProcess.start(["lease", "keep", leaseId, ...asApp], { program })
  const watch = ["kv", "watch", leasedKey, "--revision", `${revision}`, ...asApp]
  const watcher = yield* NodeProcess.start(watch, { program })
  yield* Effect.all([keeper.firstLine, watcher.firstLine])
  yield* Fiber.interrupt(renewing)
  return {
    access: { path, file, content: Redacted.make(content) },
    client,
    cluster,
    keeper,
    /** All revisions assigned so far. */
    revisions: Array.from({ length: revision }, (_, at) => at + 1),
    /** Runs a command of that release, and returns its answer. */
    run,
    values,
    watcher
  }
})

/** The answer fields that these tests use. Each command returns only some of them. */
interface Answer {
  readonly leaseId: LeaseId
  readonly revision: number
}

type Founded = Effect.Success<ReturnType<typeof foundSealed>>

/** Reads the key from this member only, using the access file. */
const readAt = ({ access }: Founded, endpoint: Endpoint.Endpoint, key: string) =>
  RpcClientSocket.connect(endpoint, { credentials: access.file }).pipe(
    Effect.flatMap((member) => RpcIdempotent.ask(member.get(key))),
    Effect.scoped
  )

/** Asserts that every member returns every value intact. */
const assertReadable = Effect.fnUntraced(function* (founded: Founded) {
  for (const endpoint of founded.cluster.endpoints) {
    for (const [key, value] of Object.entries(founded.values)) {
      const entry = yield* readAt(founded, endpoint, key)
      assert.isTrue(value.equals(entry!.value), `${key} at ${Endpoint.format(endpoint)}`)
    }
  }
})
