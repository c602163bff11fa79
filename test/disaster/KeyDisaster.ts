/**
 * An operator's KEK procedures, with real processes (SPEC §18). The KEK is replaced while the cluster serves.
 * Then it is lost, and the recovery key unlocks everything. Then its custodian refuses, returns the wrong
 * KEK, and is slow.
 *
 * Proof: `test/disaster/Disaster.test.ts`.
 */
import { copyFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"

export class KeyDisasterWon extends Data.TaggedError("KeyDisasterWon")<{
  readonly message: string
}> {}

const names = ["n1", "n2", "n3"] as const

const command = Effect.fnUntraced(function* (...line: ReadonlyArray<string>) {
  const result = yield* CommandInProcess.run(line)
  if (result.code === 0) return result.stdout
  return yield* new KeyDisasterWon({
    message: `sealog ${line.slice(0, 3).join(" ")}: ${result.stderr.trim()}`
  })
})

export const run = Effect.fnUntraced(function* (say: (text: string) => Effect.Effect<void>) {
  const directory = yield* TemporaryDirectory.make("key-disaster")
  const of = (name: string) => join(directory, name)
  const [kekFile, before, next, paper] = [of("kek"), of("before"), of("next"), of("paper")]
  yield* command("kek", "generate", "--out", kekFile)
  const cluster = yield* Cluster.start({ directory, names, flags: ["--kek-file", kekFile] })
  const endpoints = names.map(cluster.endpointOf)
  const at = ["--endpoint", endpoints.map(Endpoint.format).join(",")]
  const connect = PlainClient.connect(endpoints)
  const client = yield* connect
  yield* client.put("first", "written under the first KEK")

  /** Starts n3 with these flags, and fails unless it refuses to start with a matching error. */
  const expectRefusal = Effect.fnUntraced(function* (
    pattern: RegExp,
    ...flags: ReadonlyArray<string>
  ) {
    const node = yield* cluster.attempt("n3", { flags })
    const { code, stderr } = yield* node.end
    if (code === 1 && pattern.test(stderr)) return
    return yield* new KeyDisasterWon({ message: `n3 ended with ${code}, and said ${stderr}` })
  })
  const replaceKek = Effect.fnUntraced(function* (slot: string) {
    yield* command("kek", "generate", "--out", next)
    yield* command("encryption", "slot", "add", slot, "--kek-file", next, ...at)
    renameSync(next, kekFile)
    yield* command("encryption", "rotate-kek", slot, "--kek-file", kekFile, ...at)
  })
  const restartAll = (start: Cluster.Start) =>
    Effect.forEach(names, (name) => cluster.restart(name, start), { concurrency: "unbounded" })
  const expectKey = Effect.fnUntraced(function* (key: string) {
    const entry = yield* (yield* connect).get(key)
    if (entry === undefined) return yield* new KeyDisasterWon({ message: `${key} is lost` })
  })

  copyFileSync(kekFile, before)
  yield* replaceKek("second")
  yield* cluster.kill("n3")
  yield* expectRefusal(/KekMismatch/, "--kek-file", before)
  yield* cluster.restart("n3", { flags: ["--kek-file", kekFile] })
  yield* expectKey("first")
  yield* say("the KEK was replaced; the old one opens nothing, and every value is there")

  const addOutput = yield* command(
    "encryption",
    "slot",
    "add",
    "safe",
    "--recovery",
    "--json",
    ...at
  )
  const { recoveryKey } = JSON.parse(addOutput) as { readonly recoveryKey: string }
  yield* client.put("second", "written before the KEK was lost")
  yield* Effect.forEach(names, cluster.kill)
  rmSync(kekFile)
  yield* expectRefusal(/KekUnavailable/, "--kek-file", kekFile)
  writeFileSync(paper, recoveryKey, { mode: 0o600 })
  yield* restartAll({ flags: ["--kek-file", paper] })
  yield* expectKey("second")
  yield* say("the KEK was lost; the recovery key opened everything")

  // From here on, a custodian holds the KEK, and nodes fetch it by running a command.
  yield* command("kek", "generate", "--out", kekFile)
  const custodian = of("custodian")
  const setCustodianScript = (script: string) => writeFileSync(custodian, script)
  setCustodianScript(`cat ${kekFile}`)
  const commandFlags = ["--kek-command", `sh ${custodian}`]
  yield* command("encryption", "slot", "add", "custodian", ...commandFlags, ...at)
  yield* Effect.forEach(names, cluster.kill)
  yield* restartAll({ flags: commandFlags })
  yield* command("encryption", "rotate-kek", "custodian", ...commandFlags, ...at)
  yield* cluster.kill("n3")
  setCustodianScript("echo no >&2; exit 77")
  yield* expectRefusal(/exited with code 77.*KekUnavailable/, ...commandFlags)
  setCustodianScript(`cat ${before}`)
  yield* expectRefusal(/KekMismatch/, ...commandFlags)
  setCustodianScript(`sleep 2; cat ${kekFile}`)
  // The other nodes fetched the KEK when they started, so they keep serving.
  yield* (yield* connect).put("third", "written meanwhile")
  yield* cluster.restart("n3", { flags: commandFlags })
  yield* expectKey("third")
  yield* say("a custodian refused, returned a wrong KEK, and was slow; the cluster kept serving")
}, Effect.scoped)
