/**
 * An operator's disaster recovery, with real processes (SPEC §16). A cluster is saved under load, loses all
 * its disks, and is restored. Then it loses its majority and is recovered. Then a machine dies and is
 * replaced. Every value is read back after each step.
 *
 * Proof: `test/disaster/Disaster.test.ts`.
 */
import { readFileSync, rmSync, statSync } from "node:fs"
import { join } from "node:path"
import { performance } from "node:perf_hooks"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"

export class DisasterWon extends Data.TaggedError("DisasterWon")<{ readonly message: string }> {}

export interface Report {
  readonly mebibytes: number
  /** The total number of values compared with what was written, over all steps. */
  readonly compared: number
  readonly savedMebibytesPerSecond: number
  readonly restoredMebibytesPerSecond: number
  /** The peak memory of the member during the save, not counting its memory-mapped files. */
  readonly memoryMebibytes: number
  readonly slowestWriteMillis: number
}

const valueBytes = 64 * Limits.kibibyte
const names = ["n1", "n2", "n3"] as const

const keyOf = (at: number) => `value-${at}`
/** Every page of a value differs from the pages of all other values. */
const valueOf = (at: number) => Buffer.alloc(valueBytes, `value ${at} of the disaster; `)

const command = Effect.fnUntraced(function* (...line: ReadonlyArray<string>) {
  const result = yield* CommandInProcess.run(line)
  if (result.code === 0) return result.stdout
  return yield* new DisasterWon({
    message: `sealog ${line[0]} ${line[1]}: ${result.stderr.trim()}`
  })
})

/** Writes the same counter to two keys in turn, so at any moment they differ by at most one. */
const makePairWriter = (client: PlainClient.Client) => {
  const written = { count: 0, slowestMillis: 0 }
  const timedPut = Effect.fnUntraced(function* (key: string, count: number) {
    const startedAt = performance.now()
    yield* client.put(key, String(count))
    written.slowestMillis = Math.max(written.slowestMillis, performance.now() - startedAt)
  })
  const next = Effect.gen(function* () {
    const count = written.count + 1
    yield* timedPut("pair-first", count)
    yield* timedPut("pair-second", count)
    written.count = count
  })
  return { written, writing: Effect.forever(next) }
}

/** Reads everything back, and returns the number of values compared. */
const readBack = Effect.fnUntraced(function* (
  client: PlainClient.Client,
  count: number,
  pairsMin: number
) {
  const compare = Effect.fnUntraced(function* (at: number) {
    const entry = yield* client.get(keyOf(at))
    if (entry !== undefined && valueOf(at).equals(entry.value)) return
    const how = entry === undefined ? "lost" : "a different value"
    return yield* new DisasterWon({ message: `${keyOf(at)} is ${how}` })
  })
  yield* Effect.forEach(Array(count).keys(), compare, { concurrency: 8, discard: true })
  const [first, second] = yield* Effect.forEach(["pair-first", "pair-second"], (key) =>
    Effect.map(client.get(key), (entry) => Number(Buffer.from(entry?.value ?? []).toString()))
  )
  const isOneMoment = first! - second! === 0 || first! - second! === 1
  if (!isOneMoment || second! < pairsMin) {
    const message = `the pair is ${first}, ${second}, and ${pairsMin} had been acknowledged`
    return yield* new DisasterWon({ message })
  }
  return count + 2
})

/** Returns the process's private memory, without its memory-mapped files. */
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
  const connect = (name: string) => PlainClient.connect(cluster.endpointOf(name))
  const count = Math.ceil((mebibytes * Limits.mebibyte) / valueBytes)
  const client = yield* connect("n1")
  const put = (at: number) => client.put(keyOf(at), valueOf(at))
  yield* Effect.forEach(Array(count).keys(), put, { concurrency: 8, discard: true })
  yield* say(`${count} values of 64 KiB written`)

  // Save from n2 while a client writes through n1.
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
  const sampleMemory = Effect.sync(() => {
    memoryMebibytes = Math.max(memoryMebibytes, anonymousMebibytes(pid))
  })
  const sampler = yield* Effect.forkChild(
    Effect.forever(Effect.andThen(sampleMemory, Effect.sleep(50)))
  )
  yield* command("snapshot", "save", "--out", file, ...at(savedFrom))
  const savedSeconds = (performance.now() - savingAt) / 1000
  yield* Fiber.interruptAll([writer, sampler])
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
  let compared = yield* readBack(yield* connect("n1"), count, pairsMin)
  yield* say("all disks were lost; restored, and every value is there")

  /** Starts a node in an empty directory, with the invitation that a member has printed. */
  const joinWith = Effect.fnUntraced(function* (name: string, printed: string) {
    const { join: invitation } = JSON.parse(printed) as { readonly join: string }
    yield* cluster.restart(name, { flags: [...alone(name).flags, "--join", invitation] })
  })
  const invite = command("member", "invite", "--json", ...at("n1"))
  for (const name of ["n2", "n3"]) yield* joinWith(name, yield* invite)
  const third = yield* connect("n3")
  yield* (yield* connect("n1")).put("after", "the restore")
  // The node serves before it has installed the snapshot, so wait for the data.
  yield* Cluster.until("whole copy", third.get("after"))

  yield* Effect.forEach(names, cluster.kill)
  for (const name of ["n1", "n2"]) rmSync(cluster.directoryOf(name), { recursive: true })
  const survivor = cluster.directoryOf("n3")
  yield* command("recover", "--data-dir", survivor, "--into", cluster.directoryOf("n1"), ...kek)
  rmSync(survivor, { recursive: true })
  // The recovered node keeps the name of the surviving member.
  const survivorOptions = { directory: cluster.directoryOf("n1"), nodeName: "n3", kekFile }
  const recovered = yield* NodeProcess.serve({ ...survivorOptions, ...alone("n1") })
  const recoveredClient = yield* PlainClient.connect(recovered.endpoint)
  compared += yield* readBack(recoveredClient, count, pairsMin)
  if ((yield* recoveredClient.get("after")) === undefined) {
    return yield* new DisasterWon({ message: "a write after the restore is lost" })
  }
  yield* say("the majority was lost; recovered, and every value is there")

  const endpointFlags = ["--endpoint", recovered.address]
  yield* joinWith("n2", yield* command("member", "invite", "--json", ...endpointFlags))
  yield* cluster.kill("n2")
  rmSync(cluster.directoryOf("n2"), { recursive: true })
  const replaceOutput = yield* Cluster.until(
    "replacement",
    command("member", "replace", "n2", "--json", ...endpointFlags)
  )
  yield* joinWith("n2", replaceOutput)
  const newest = yield* connect("n2")
  yield* Cluster.until("whole copy", newest.get("after"))
  compared += yield* readBack(newest, count, pairsMin)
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
