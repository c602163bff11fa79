/**
 * What an operator does about his KEK, with real processes (SPEC §18): it is replaced while the cluster
 * serves; it is lost, and the key on paper opens everything; and its custodian is slow, refuses, or gives
 * another one.
 *
 * Proof: `test/disaster/Disaster.test.ts`.
 */
import { copyFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as Cluster from "../processes/Cluster.ts"
import * as TemporaryDirectory from "../processes/TemporaryDirectory.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"

export class KeyDisasterWon extends Data.TaggedError("KeyDisasterWon")<{
  readonly message: string
}> {}

const names = ["n1", "n2", "n3"] as const

const command = Effect.fnUntraced(function* (...line: ReadonlyArray<string>) {
  const ended = yield* CommandInProcess.run(line)
  if (ended.code === 0) return ended.stdout
  return yield* new KeyDisasterWon({
    message: `sealog ${line.slice(0, 3).join(" ")}: ${ended.stderr.trim()}`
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
  const connected = RpcClientSocket.connect(endpoints)
  const client = yield* connected
  yield* client.enableStorageEnvelope
  yield* client.enableRaftEnvelope
  yield* client.put("first", "written under the first KEK")

  /** A node that is started so, and must be refused. */
  const refused = Effect.fnUntraced(function* (what: RegExp, ...flags: ReadonlyArray<string>) {
    const node = yield* cluster.attempt("n3", { flags })
    const { code, stderr } = yield* node.end
    if (code === 1 && what.test(stderr)) return
    return yield* new KeyDisasterWon({ message: `n3 ended with ${code}, and said ${stderr}` })
  })
  const replaced = Effect.fnUntraced(function* (slot: string) {
    yield* command("kek", "generate", "--out", next)
    yield* command("encryption", "slot", "add", slot, "--kek-file", next, ...at)
    renameSync(next, kekFile)
    yield* command("encryption", "rotate-kek", slot, "--kek-file", kekFile, ...at)
  })
  const everywhere = (start: Cluster.Start) =>
    Effect.forEach(names, (name) => cluster.restart(name, start), { concurrency: "unbounded" })
  const holds = Effect.fnUntraced(function* (key: string) {
    const found = yield* (yield* connected).get(key)
    if (found === undefined) return yield* new KeyDisasterWon({ message: `${key} is lost` })
  })

  copyFileSync(kekFile, before)
  yield* replaced("second")
  yield* cluster.kill("n3")
  yield* refused(/KekMismatch/, "--kek-file", before)
  yield* cluster.restart("n3", { flags: ["--kek-file", kekFile] })
  yield* holds("first")
  yield* say("the KEK was replaced; the old one opens nothing, and every value is there")

  const added = yield* command("encryption", "slot", "add", "safe", "--recovery", "--json", ...at)
  const { recoveryKey } = JSON.parse(added) as { readonly recoveryKey: string }
  yield* client.put("second", "written before the KEK was lost")
  yield* Effect.forEach(names, cluster.kill)
  rmSync(kekFile)
  yield* refused(/KekUnavailable/, "--kek-file", kekFile)
  writeFileSync(paper, recoveryKey, { mode: 0o600 })
  yield* everywhere({ flags: ["--kek-file", paper] })
  yield* holds("second")
  yield* say("the KEK was lost; the recovery key opened everything")

  // From then on a custodian has it, who is asked through a program of his own.
  yield* command("kek", "generate", "--out", kekFile)
  const custodian = of("custodian")
  const answers = (script: string) => writeFileSync(custodian, script)
  answers(`cat ${kekFile}`)
  const asked = ["--kek-command", `sh ${custodian}`]
  yield* command("encryption", "slot", "add", "custodian", ...asked, ...at)
  yield* Effect.forEach(names, cluster.kill)
  yield* everywhere({ flags: asked })
  yield* command("encryption", "rotate-kek", "custodian", ...asked, ...at)
  yield* cluster.kill("n3")
  answers("echo no >&2; exit 3")
  yield* refused(/exited with code 3.*KekUnavailable/, ...asked)
  answers(`cat ${before}`)
  yield* refused(/KekMismatch/, ...asked)
  answers(`sleep 2; cat ${kekFile}`)
  // The others have been asked once, and go on.
  yield* (yield* connected).put("third", "written meanwhile")
  yield* cluster.restart("n3", { flags: asked })
  yield* holds("third")
  yield* say("a custodian refused, gave another KEK, and was slow; the cluster went on")
}, Effect.scoped)
