/**
 * What an operator does on the day everything is lost, with real processes (SPEC §16): a cluster is saved
 * under load, all its disks are gone, and it is restored; then its majority is lost, and it is recovered;
 * then a machine dies, and is replaced. After each step every value is read back.
 *
 * Proof: `test/disaster/Disaster.test.ts`.
 */
import { readFileSync, rmSync, statSync } from "node:fs"
import { join } from "node:path"
import { performance } from "node:perf_hooks"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Limits from "../../src/domain/Limits.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as Cluster from "../processes/Cluster.ts"
import * as NodeProcess from "../processes/NodeProcess.ts"
import * as TemporaryDirectory from "../processes/TemporaryDirectory.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"

export class DisasterWon extends Data.TaggedError("DisasterWon")<{ readonly message: string }> {}

export interface Report {
  readonly mebibytes: number
  /** Values compared with what was written, all times together. */
  readonly compared: number
  readonly savedMebibytesPerSecond: number
  readonly restoredMebibytesPerSecond: number
  /** At most meanwhile, of the member that was saved, beside its maps of the disk. */
  readonly memoryMebibytes: number
  readonly slowestWriteMillis: number
}

const valueBytes = 64 * Limits.kibibyte
const names = ["n1", "n2", "n3"] as const

const keyOf = (at: number) => `value-${at}`
/** Differs from every other one in each of its pages. */
const valueOf = (at: number) => Buffer.alloc(valueBytes, `value ${at} of the disaster; `)

const command = Effect.fnUntraced(function* (...line: ReadonlyArray<string>) {
  const ended = yield* CommandInProcess.run(line)
  if (ended.code === 0) return ended.stdout
  return yield* new DisasterWon({ message: `sealog ${line[0]} ${line[1]}: ${ended.stderr.trim()}` })
})

/** Two keys, one after the other with the same number: at any moment they differ by one at most. */
const makePairWriter = (client: RpcClientSocket.Client) => {
  const written = { count: 0, slowestMillis: 0 }
  const timed = Effect.fnUntraced(function* (key: string, count: number) {
    const began = performance.now()
    yield* client.put(key, String(count))
    written.slowestMillis = Math.max(written.slowestMillis, performance.now() - began)
  })
  const next = Effect.gen(function* () {
    const count = written.count + 1
    yield* timed("pair-first", count)
    yield* timed("pair-second", count)
    written.count = count
  })
  return { written, writing: Effect.forever(next) }
}

/** Reads everything back; returns how many values were compared. */
const checked = Effect.fnUntraced(function* (
  client: RpcClientSocket.Client,
  count: number,
  pairsMin: number
) {
  const compare = Effect.fnUntraced(function* (at: number) {
    const found = yield* client.get(keyOf(at))
    if (found !== undefined && valueOf(at).equals(found.value)) return
    const how = found === undefined ? "lost" : "another one"
    return yield* new DisasterWon({ message: `${keyOf(at)} is ${how}` })
  })
  yield* Effect.forEach(Array(count).keys(), compare, { concurrency: 8, discard: true })
  const [first, second] = yield* Effect.forEach(["pair-first", "pair-second"], (key) =>
    Effect.map(client.get(key), (found) => Number(Buffer.from(found?.value ?? []).toString()))
  )
  const isOneMoment = first! - second! === 0 || first! - second! === 1
  if (!isOneMoment || second! < pairsMin) {
    const message = `the pair is ${first}, ${second}, and ${pairsMin} had been acknowledged`
    return yield* new DisasterWon({ message })
  }
  return count + 2
})

/** What the process has of its own. */
const anonymousMebibytes = (pid: number): number =>
  Math.round(
    Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1024
  )

export const run = Effect.fnUntraced(function* (
  mebibytes: number,
  say: (text: string) => Effect.Effect<void>
) {
  const directory = yield* TemporaryDirectory.make("disaster")
  const of = (name: string) => join(directory, name)
  const [kekFile, secret, file] = [of("kek"), of("secret"), of("cluster.snapshot")]
  yield* command("kek", "generate", "--out", kekFile)
  yield* command("secret", "generate", "--out", secret)
  const cluster = yield* Cluster.start({
    ...{ directory, names, kekFile, flags: ["--bootstrap-secret", secret] }
  })
  const connected = (name: string) => RpcClientSocket.connect(cluster.endpointOf(name))
  const count = Math.ceil((mebibytes * Limits.mebibyte) / valueBytes)
  const client = yield* connected("n1")
  yield* client.enableStorageEnvelope
  yield* client.enableRaftEnvelope
  const put = (at: number) => client.put(keyOf(at), valueOf(at))
  yield* Effect.forEach(Array(count).keys(), put, { concurrency: 8, discard: true })
  yield* say(`${count} values of 64 KiB written`)

  // Saved from a follower, while somebody writes.
  const pair = makePairWriter(client)
  const writer = yield* Effect.forkChild(pair.writing, { startImmediately: true })
  yield* Cluster.until(
    "pair",
    Effect.sync(() => (pair.written.count >= 10 ? true : undefined))
  )
  const savedFrom = names.find((name) => name !== "n1")!
  const [pairsMin, savingAt] = [pair.written.count, performance.now()]
  const at = (name: string) => ["--endpoint", join(cluster.directoryOf(name), "SOCKET")]
  const { pid } = cluster.nodes.get(savedFrom)!
  let memoryMebibytes = 0
  const looking = Effect.sync(() => {
    memoryMebibytes = Math.max(memoryMebibytes, anonymousMebibytes(pid))
  })
  const looks = yield* Effect.forkChild(Effect.forever(Effect.andThen(looking, Effect.sleep(50))))
  yield* command("snapshot", "save", "--out", file, ...at(savedFrom))
  const savedSeconds = (performance.now() - savingAt) / 1000
  yield* Fiber.interruptAll([writer, looks])
  const fileMebibytes = statSync(file).size / Limits.mebibyte
  yield* say(`saved ${Math.round(fileMebibytes)} MiB under load`)

  yield* Effect.forEach(names, cluster.kill)
  for (const name of names) rmSync(cluster.directoryOf(name), { recursive: true })
  yield* command("snapshot", "verify", file, "--kek-file", kekFile)
  const kek = ["--kek-file", kekFile]
  const restoringAt = performance.now()
  const into = ["--data-dir", cluster.directoryOf("n1"), "--name", "n1"]
  yield* command("snapshot", "restore", file, ...into, ...kek)
  const restoredSeconds = (performance.now() - restoringAt) / 1000
  const alone = (name: string) => ({ flags: ["--peer-listen", cluster.peerOf(name)] })
  yield* cluster.restart("n1", alone("n1"))
  let compared = yield* checked(yield* connected("n1"), count, pairsMin)
  yield* say("all disks were lost; restored, and every value is there")

  /** In an empty directory, by what a member has printed for it. */
  const joins = Effect.fnUntraced(function* (name: string, printed: string) {
    const { join: invitation } = JSON.parse(printed) as { readonly join: string }
    yield* cluster.restart(name, { flags: [...alone(name).flags, "--join", invitation] })
  })
  const invited = command("member", "invite", "--json", ...at("n1"))
  for (const name of ["n2", "n3"]) yield* joins(name, yield* invited)
  const third = yield* connected("n3")
  yield* (yield* connected("n1")).put("after", "the restore")
  // It serves before it has the snapshot.
  yield* Cluster.until("whole copy", third.get("after"))

  yield* Effect.forEach(names, cluster.kill)
  for (const name of ["n1", "n2"]) rmSync(cluster.directoryOf(name), { recursive: true })
  const survivor = cluster.directoryOf("n3")
  yield* command("recover", "--data-dir", survivor, "--into", cluster.directoryOf("n1"), ...kek)
  rmSync(survivor, { recursive: true })
  // It keeps the name of the member that is left.
  const left = { directory: cluster.directoryOf("n1"), nodeName: "n3", kekFile }
  const recovered = yield* NodeProcess.serve({ ...left, ...alone("n1") })
  const goesOn = yield* RpcClientSocket.connect(recovered.endpoint)
  compared += yield* checked(goesOn, count, pairsMin)
  if ((yield* goesOn.get("after")) === undefined) {
    return yield* new DisasterWon({ message: "a write after the restore is lost" })
  }
  yield* say("the majority was lost; recovered, and every value is there")

  const asked = ["--endpoint", recovered.address]
  yield* joins("n2", yield* command("member", "invite", "--json", ...asked))
  yield* cluster.kill("n2")
  rmSync(cluster.directoryOf("n2"), { recursive: true })
  const replaced = yield* Cluster.until(
    "replacement",
    command("member", "replace", "n2", "--json", ...asked)
  )
  yield* joins("n2", replaced)
  const newest = yield* connected("n2")
  yield* Cluster.until("whole copy", newest.get("after"))
  compared += yield* checked(newest, count, pairsMin)
  yield* say("a machine died; replaced, and every value is there")
  return {
    ...{ mebibytes, compared, memoryMebibytes },
    savedMebibytesPerSecond: Math.round(fileMebibytes / savedSeconds),
    restoredMebibytesPerSecond: Math.round(fileMebibytes / restoredSeconds),
    slowestWriteMillis: Math.round(pair.written.slowestMillis)
  } satisfies Report
}, Effect.scoped)

export const text = (report: Report): string =>
  `disaster: ${report.mebibytes} MiB, ${report.compared} values compared, 0 lost; saved ${report.savedMebibytesPerSecond} MiB/s, restored ${report.restoredMebibytesPerSecond} MiB/s, memory ${report.memoryMebibytes} MiB, slowest write ${report.slowestWriteMillis} ms`
