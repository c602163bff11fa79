/**
 * `npm run -s bench:members -- --rounds 7`: measures the cost of TLS between members.
 *
 * It runs two sealed clusters of three real processes, one with pins and one without. 64 callers write 1 KiB
 * values through the leader, alternating between the clusters. Compare only the ratio within one run.
 */
import { join } from "node:path"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Cluster from "../scripts/processes/Cluster.ts"
import * as NodeProcess from "../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../scripts/processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import { summaryOf } from "../test/support/Summary.ts"

class Unmeasured extends Data.TaggedError("Unmeasured")<{ readonly message: string }> {}

const names = ["n1", "n2", "n3"]
const callerCount = 64
const valueBytes = 1024
const keyCount = 10_000
const roundMillis = 3_000

/** Starts a sealed cluster, and returns a client of its leader. */
const startSealed = Effect.fnUntraced(function* (hasPins: boolean) {
  const directory = yield* TemporaryDirectory.make("members-bench")
  const kekFile = join(directory, "kek")
  const { code, stderr } = yield* NodeProcess.run("kek", "generate", "--out", kekFile)
  if (code !== 0) return yield* new Unmeasured({ message: stderr.trim() })
  const cluster = yield* Cluster.start({ directory, names, kekFile })
  const client = yield* PlainClient.connect(cluster.endpointOf(yield* cluster.leader))
  yield* client.enableStorageEnvelope
  yield* client.enableRaftEnvelope
  if (hasPins) yield* client.finishUpgrade
  return client
})

/** Runs one round, and returns the puts per second. */
const round = Effect.fnUntraced(function* (client: PlainClient.Client) {
  const value = Buffer.alloc(valueBytes, 0x5a)
  const startedAt = performance.now()
  let puts = 0
  const caller = Effect.suspend(() => client.put(`key-${puts++ % keyCount}`, value)).pipe(
    Effect.repeat({ while: () => performance.now() < startedAt + roundMillis })
  )
  const callers = Array.from({ length: callerCount }, () => caller)
  yield* Effect.all(callers, { concurrency: "unbounded", discard: true })
  return (1000 * puts) / (performance.now() - startedAt)
})

const run = Effect.fnUntraced(function* (rounds: number) {
  const [withoutTls, withTls] = [yield* startSealed(false), yield* startSealed(true)]
  const results: ReadonlyArray<[PlainClient.Client, Array<number>]> = [
    [withoutTls, []],
    [withTls, []]
  ]
  for (const [client] of results) yield* round(client)
  for (let at = 0; at < rounds; at += 1) {
    for (const [client, speeds] of at % 2 === 0 ? results : results.toReversed()) {
      speeds.push(yield* round(client))
    }
  }
  const [before, after] = results.map(([, speeds]) => summaryOf(speeds).median) as [number, number]
  yield* Effect.sync(() =>
    console.log(
      `puts/s in plaintext ${before.toFixed(0)}, over TLS ${after.toFixed(0)}, ratio ${(after / before).toFixed(2)}`
    )
  )
}, Effect.scoped)

const command = Command.make(
  "bench:members",
  {
    rounds: Flag.Int("rounds").pipe(
      Flag.withDefault(7),
      Flag.withDescription("Number of rounds for each cluster")
    )
  },
  ({ rounds }) => run(Math.max(1, rounds))
)

ScriptCommand.runMain(command)
