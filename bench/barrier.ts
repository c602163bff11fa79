/**
 * `npm run -s bench -- barrier --clusters 20`: measures how long a fault-free cutover blocks writes.
 *
 * Each cluster is three new processes. Clients write through all three while the cluster enters both
 * encryption phases. The leader reports how long its barrier was closed and how long each step took.
 *
 * The last line is `clusters N, barrier closed: median … ms, longest … ms, client errors N`. The exit code is
 * 0 only if no client got an error. The times depend on the machine, so they fail the run only if they exceed
 * a limit that you pass with `--limit-millis N`.
 */
import { join } from "node:path"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Writers from "../scripts/demo/Writers.ts"
import * as Cluster from "../scripts/processes/Cluster.ts"
import * as NodeProcess from "../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../scripts/processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import * as RpcClientSocket from "../src/layers/client/RpcClientSocket.ts"
import { summaryOf } from "../test/support/Summary.ts"

class BarrierRefused extends Data.TaggedError("BarrierRefused")<{ readonly message: string }> {}

const names = ["n1", "n2", "n3"]
const clientCount = 24
/** The number of writes before each of the two phases, and again after the cutover. */
const writesPerPart = 300

/** Founds one cluster, cuts it over under load, and stops it. */
const cutOver = Effect.fnUntraced(function* (number: number) {
  const directory = yield* TemporaryDirectory.make("barrier")
  const kekFile = join(directory, "kek")
  const { code, stderr } = yield* NodeProcess.run("kek", "generate", "--out", kekFile)
  if (code !== 0) return yield* new BarrierRefused({ message: stderr.trim() })
  const cluster = yield* Cluster.start({
    directory,
    names,
    kekFile,
    launch: NodeProcess.inPlaintext
  })
  const endpoints = names.map(cluster.endpointOf)
  const ledger = new Writers.Ledger()
  const writing = yield* Effect.forkScoped(Writers.run(endpoints, clientCount, ledger))
  const operator = yield* RpcClientSocket.connect(endpoints)

  yield* ledger.more(writesPerPart)
  yield* operator.call("EnableStorageEnvelope")
  yield* ledger.more(writesPerPart)
  const { barrierClosedMillis } = yield* operator.call("EnableRaftEnvelope")
  yield* ledger.more(writesPerPart)
  ledger.isOver = true
  yield* Fiber.join(writing)

  const leader = yield* RpcClientSocket.connect(cluster.endpointOf(yield* cluster.leader))
  const { lastCutover } = yield* leader.call("EncryptionStatus")
  const steps = Object.entries(lastCutover?.stepMillis ?? {})
    .map(([step, millis]) => `${step} ${millis.toFixed(1)}`)
    .join(", ")
  yield* ScriptCommand.say(
    `${number}: barrier closed for ${barrierClosedMillis.toFixed(1)} ms (${steps})`
  )
  return { barrierClosedMillis, clientErrors: ledger.clientErrors }
}, Effect.scoped)

const run = Effect.fnUntraced(function* (clusters: number, limitMillis: number | undefined) {
  const closedMillis: Array<number> = []
  let clientErrors = 0
  for (let number = 1; number <= clusters; number += 1) {
    const cluster = yield* cutOver(number)
    closedMillis.push(cluster.barrierClosedMillis)
    clientErrors += cluster.clientErrors
  }
  const { max, median } = summaryOf(closedMillis)
  const summary = `median ${median.toFixed(1)} ms, longest ${max.toFixed(1)} ms`
  yield* Effect.sync(() =>
    console.log(`clusters ${clusters}, barrier closed: ${summary}, client errors ${clientErrors}`)
  )
  if (clientErrors > 0) {
    return yield* new BarrierRefused({ message: `clients got ${clientErrors} errors` })
  }
  if (limitMillis !== undefined && max > limitMillis) {
    return yield* new BarrierRefused({
      message: `a barrier was closed for longer than the limit of ${limitMillis} ms`
    })
  }
})

const command = Command.make(
  "bench barrier",
  {
    clusters: Flag.Int("clusters").pipe(
      Flag.withDefault(20),
      Flag.withDescription("How many clusters cut over, one after the other")
    ),
    limitMillis: Flag.Int("limit-millis").pipe(
      Flag.withDefault(undefined),
      Flag.withDescription("Fail if a barrier is closed for longer than this")
    )
  },
  ({ clusters, limitMillis }) =>
    clusters < 1
      ? Effect.fail(new BarrierRefused({ message: "--clusters must be at least 1" }))
      : run(clusters, limitMillis)
)

ScriptCommand.runMain(command)
