/** Compares Sealog with Vault. Both are encrypted, and use TLS to their clients and between their nodes. */
import { spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import * as Kv from "../../src/layers/library/values/Kv.ts"
import { summaryOf } from "../../test/support/Summary.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import * as Everyday from "./Everyday.ts"
import * as Footprint from "./Footprint.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"
import * as VaultCluster from "./VaultCluster.ts"

/** Vault does not report its log's commits. */
const syncs = Effect.succeed(Number.NaN)

const startVault = Effect.gen(function* () {
  const { authorityFile, leader, nodePids } = yield* VaultCluster.start(5)
  const { clientPid, run } = yield* EtcdCluster.startClient("vault", authorityFile)
  const runAtLeader = (load: Everyday.Load) => run({ ...leader, ...load })
  return { name: "vault", nodePids, clientPid, syncs, run: runAtLeader }
})

const startSealog = Effect.gen(function* () {
  const { addWriter, endpointOf, leaderName, nodes } =
    yield* SealogCluster.start("members over TLS")
  const endpoint = Endpoint.format(endpointOf(leaderName))
  const callers = yield* Everyday.startCallers({ endpoint, accessFile: yield* addWriter("app") })
  return { name: "sealog", nodePids: [...nodes.values()].map(({ pid }) => pid), syncs, ...callers }
})

/** Returns an effect that kills the leader of a new cluster, and ends when a put has succeeded. */
const sealogFailover = Effect.gen(function* () {
  const { addWriter, endpointOf, kill, leaderName } = yield* SealogCluster.start("members over TLS")
  const endpoints = SealogCluster.names.map((name) => Endpoint.format(endpointOf(name)))
  const access = Redacted.make(readFileSync(yield* addWriter("app"), "utf8"))
  const client = yield* Layer.build(SealogClient.layer({ endpoints, access }))
  const put = Effect.provide(Kv.put("after", "b"), client)
  yield* put
  return { failOver: Effect.andThen(kill(leaderName), put) }
})

const failovers = {
  "vault with its default timing": VaultCluster.start(5),
  "vault with its shortest timing": VaultCluster.start(1),
  sealog: sealogFailover
}

const compareCalls = Effect.fnUntraced(function* (options: Options, say: Tell) {
  const { callers } = options
  const sides = [yield* startVault, yield* startSealog]
  const rows = (["put", "get"] as const).flatMap((call) =>
    [1, callers].map((callers) => ({ call, callers }))
  )
  const found = yield* Everyday.compare(
    sides,
    [...rows, { call: "range", callers: 1 }],
    options,
    say
  )
  yield* say("anonymous memory of the largest node")
  for (const { name, nodePids } of sides) {
    const bytes = Math.max(...nodePids.map(Footprint.anonymousBytesOf))
    yield* say(`  ${name}: ${Math.round(bytes / Limits.mebibyte)} MiB`)
  }
  return found
}, Effect.scoped)

export const run = Effect.fnUntraced(function* (options: Options, say: Tell) {
  const version = spawnSync("vault", ["version"], { encoding: "utf8" })
  if (version.status !== 0) {
    yield* say("there is no vault on the PATH, so nothing is compared with it")
    return { rows: [], errors: 0, firstFailure: undefined }
  }
  yield* say(version.stdout.split(",")[0]!.trim())
  const found = yield* compareCalls(options, say)
  yield* say("from a kill of the leader to the next put")
  for (const [name, start] of Object.entries(failovers)) {
    const pause = Effect.gen(function* () {
      const { failOver } = yield* start
      const startMillis = performance.now()
      yield* failOver
      return (performance.now() - startMillis) / 1_000
    }).pipe(Effect.scoped)
    const { max, median } = summaryOf(yield* Effect.replicateEffect(pause, options.rounds))
    yield* say(`  ${name}: median ${median.toFixed(1)} s, longest ${max.toFixed(1)} s`)
  }
  return found
})
