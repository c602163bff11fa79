/** SPEC §15: rolling upgrades of a cluster under load, a rollback, and `upgrade finish`. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Redacted from "effect/Redacted"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import * as SessionWriters from "../../scripts/processes/SessionWriters.ts"
import * as AccessFile from "../../src/domain/access/AccessFile.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import type { LeaseId } from "../../src/domain/Ids.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as Level from "../../src/domain/level/Level.ts"
import * as RpcIdempotent from "../../src/layers/client/Idempotent.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

/** The releases under which the clusters of these tests are founded. */
const released = "e4d73ba"
const secondReleased = "cb64c79"
const thirdReleased = "0986e36b"
const [before, secondBefore, thirdBefore, now] = [
  await ReleasedPrograms.commandOf(released),
  await ReleasedPrograms.commandOf(secondReleased),
  await ReleasedPrograms.commandOf(thirdReleased),
  BuiltPrograms.pathOf("src/main.ts")
]

const finishUpgrade = (...flags: ReadonlyArray<string>) =>
  Process.sealog("upgrade", "finish", ...flags)

describe("a cluster of the first release", () => {
  it.live(
    "can be upgraded and downgraded node by node under load, and refuses a downgrade once its last member is upgraded",
    (context) =>
      Effect.gen(function* () {
        if (before === undefined)
          return context.skip(`no history here, reason: ${released} is not in it`)
        const cluster = yield* ProcessCluster.start({ program: before })
        const { endpoints, names } = cluster
        yield* cluster.leader
        const writers = yield* SessionWriters.start([endpoints, endpoints.toReversed()])
        const runs = restartsOf(cluster, writers)
        const at = ["--endpoint", endpoints.map(Endpoint.format).join()]
        const finish = () => finishUpgrade(...at)
        const [first, ...others] = names as unknown as [string, ...ReadonlyArray<string>]
        yield* runs(first, now, "the beginning")
        const tooEarly = yield* finish()
        assert.strictEqual(tooEarly.code, 1)
        yield* runs(first, before, "one of three upgraded")
        yield* runs(first, now, "a step back")
        for (const name of others) yield* runs(name, now, "the upgrade of another one")
        yield* cluster.leader
        const finished = yield* finish()
        assert.strictEqual(finished.code, 0, finished.stderr)
        yield* writers.more(5, "the end of the upgrade")
        // From here on, a rollback is refused.
        yield* cluster.end(first, "SIGTERM")
        const refused = yield* cluster.attempt(first, [], before)
        const { code, stderr } = yield* refused.end
        assert.strictEqual(code, 1)
        assert.match(stderr, /format|FormatVersionUnknown/)
        yield* cluster.restart(first, now)
        yield* writers.wroteOnce(yield* RpcClientSocket.connect(endpoints))
      })
  )
})

describe("an encrypted cluster of the second release", () => {
  it.live(
    "keeps its access files, a lease and its values through an upgrade under load, and a downgrade",
    (context) =>
      Effect.gen(function* () {
        if (secondBefore === undefined)
          return context.skip(`no history here, reason: ${secondReleased} is not in it`)
        const founded = yield* foundSealed(secondBefore)
        const { access, client, cluster, keeper, values, watcher } = founded
        const { endpoints, names } = cluster
        const asApp = ["--access", access.path, "--json"]
        const early = Process.json(yield* Process.sealog("kv", "get", "small", ...asApp))
        assert.deepInclude(early, { value: values.small.toString() })

        const writers = yield* SessionWriters.start([endpoints, endpoints.toReversed()], {
          access: access.content
        })
        const restarts = restartsOf(cluster, writers)
        const runs = Effect.fnUntraced(function* (name: string, program: string, what: string) {
          yield* restarts(name, program, what)
          const restarted = Endpoint.parse(cluster.placeOf(name).listen)!
          const entry = yield* readAt(founded, restarted, leasedKey)
          assert.isDefined(entry, `the lease ended during the restart of ${name}`)
        })
        const [first, ...others] = names as unknown as [string, ...ReadonlyArray<string>]
        const atFirst = ["--endpoint", join(cluster.placeOf(first).directory, "SOCKET"), "--json"]
        const finish = finishUpgrade(...atFirst)
        yield* runs(first, now, "the beginning")
        // The upgraded member refuses, both when it forwards to an earlier leader and when it leads.
        Process.assertRefused(yield* finish, /CapabilityCheckFailed/)
        Process.json(yield* Process.sealog("leader", "transfer", first, ...atFirst))
        Process.assertRefused(yield* finish, /CapabilityCheckFailed/)
        yield* runs(first, secondBefore, "one of three upgraded")
        yield* runs(first, now, "a step back")
        for (const name of others) yield* runs(name, now, "the upgrade of another one")

        assert.isUndefined(keeper.ended(), "the client that keeps the lease has ended")
        keeper.kill("SIGTERM")
        assert.deepInclude(Process.json(yield* finish), { level: Level.newest })
        const late = yield* founded.run("kv", "put", "late", "1", ...asApp)
        const inClear = ["--endpoint", endpoints.map(Endpoint.format).join()]
        const stranger = yield* Process.sealog("kv", "get", "small", ...inClear)
        Process.assertRefused(stranger, /AccessDenied/)
        yield* assertReadable(founded)
        // The first line is the put, and the second line is the end of the lease.
        const ended = JSON.parse((yield* watcher.lines(2))[1]!) as Changed
        assert.deepInclude(ended.changes[0], { change: "delete", key: leasedKey })
        assert.isUndefined(yield* client.get(leasedKey))
        yield* writers.wroteOnce(client, [...founded.revisions, late.revision, ended.revision])
      })
  )
})

describe("an encrypted cluster of the third release", () => {
  it.live(
    "can be downgraded after its files were rewritten while one member is old, and upgraded again, and still serves clients of the old release",
    (context) =>
      Effect.gen(function* () {
        if (thirdBefore === undefined)
          return context.skip(`no history here, reason: ${thirdReleased} is not in it`)
        const founded = yield* foundSealed(thirdBefore)
        const { access, client, cluster, keeper, run: oldClient, watcher } = founded
        const { endpoints, names } = cluster
        const first = names[0]!
        const asApp = ["--access", access.path, "--json"]
        const atFirst = [...ProcessCluster.socketOf(cluster.placeOf(first)), "--json"]
        const writers = yield* SessionWriters.start([endpoints], { access: access.content })
        const runs = restartsOf(cluster, writers)
        const putToken = Process.sealog("kv", "put", "token", "ada", "--ttl", "1d", ...asApp)
        const passesCheck = Effect.andThen(
          cluster.quiet,
          Process.succeed("status", "--check", ...atFirst)
        )

        // The last member holds the level back.
        const upgraded = names.slice(0, 2)
        for (const name of upgraded) yield* runs(name, now, "a step of the first upgrade")
        yield* Process.succeed("encryption", "scrub", "--again", ...atFirst)
        yield* cluster.end(first, "SIGTERM")
        yield* cluster.rebuild(first, now)
        Process.assertRefused(yield* putToken, /UpgradeUnfinished/)

        for (const name of upgraded) yield* runs(name, thirdBefore, "a step back")
        yield* assertReadable(founded)
        // An old node must refuse the put, instead of storing a key that never expires.
        Process.assertRefused(yield* putToken, /UpgradeUnfinished/)

        for (const name of names) {
          yield* runs(name, now, "a step of the second upgrade")
          if (name !== first) continue
          Process.assertRefused(yield* finishUpgrade(...atFirst), /CapabilityCheckFailed/)
        }
        assert.deepInclude(Process.json(yield* finishUpgrade(...atFirst)), { level: Level.newest })
        yield* passesCheck
        // After this comparison, each member copies its state into a file with checksums.
        yield* Process.succeed("check", ...atFirst)
        yield* writers.more(5, "the end of the upgrade")
        yield* assertReadable(founded)

        const token = Process.json(yield* putToken) as Answer
        assert.property(
          Process.json(yield* Process.sealog("kv", "get", "token", ...asApp)),
          "expiresAt"
        )
        assert.deepInclude<object>(yield* oldClient("kv", "get", "token", ...asApp), {
          value: "ada"
        })
        assert.isUndefined(
          keeper.ended(),
          `the lease's keeper has ended: ${keeper.ended()?.stdout}`
        )
        assert.deepInclude<object>(yield* oldClient("kv", "get", leasedKey, ...asApp), {
          value: "1"
        })
        assert.strictEqual((yield* oldClient("status", ...atFirst)).level, Level.newest)
        const changed = yield* oldClient("kv", "put", leasedKey, "2", ...asApp)
        assert.deepInclude(JSON.parse((yield* watcher.lines(2))[1]!), {
          revision: changed.revision
        })
        yield* writers.wroteOnce(client, [...founded.revisions, token.revision, changed.revision])

        yield* cluster.end(first, "SIGTERM")
        const refused = yield* cluster.attempt(first, [], thirdBefore)
        Process.assertRefused(yield* refused.end, /FormatVersionUnknown/)
      })
  )
})

describe("an upgraded leader of two voters", () => {
  it.live(
    "can be removed and then killed, and the remaining voter, which runs the third release, keeps serving",
    (context) =>
      Effect.gen(function* () {
        if (thirdBefore === undefined)
          return context.skip(`no history here, reason: ${thirdReleased} is not in it`)
        const cluster = yield* ProcessCluster.start({ program: thirdBefore })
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
        assert.strictEqual((yield* client.status).level, Level.newest)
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

/** One line of `sealog kv watch --json`. */
interface Changed {
  readonly revision: number
  readonly changes: ReadonlyArray<{ readonly change: string; readonly key: string }>
}

/**
 * Founds three encrypted members of an earlier release, at the newest level of that release. Two clients of
 * the same release use an access file: one keeps a lease alive, and the other watches the key of that
 * lease.
 */
const foundSealed = Effect.fnUntraced(function* (program: string) {
  const { kekFile } = yield* Process.fresh
  const directory = yield* Process.temporaryDirectory
  const cluster = yield* ProcessCluster.start({ program, kekFile })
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
  yield* run("upgrade", "finish", ...inClear)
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
  readonly level: number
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
