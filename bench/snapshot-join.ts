/**
 * `npm run -s bench -- snapshot-join --mebibytes 1100`: a node joins a leader whose log has been compacted.
 * It therefore receives a snapshot over the real transport, while the leader keeps serving writes.
 *
 * Both processes have a heap of at most 256 MiB. The last line is `MiB/s …, slowest write … ms, anonymous
 * memory of leader … and learner … MiB`. The exit code is 0 only if a snapshot was sent and installed and
 * every value is there. Sizes below about 1,030 MiB are rejected, because they do not trigger compaction.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Cluster from "../scripts/processes/Cluster.ts"
import { keptPorts } from "../scripts/processes/KeptPort.ts"
import * as NodeProcess from "../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../scripts/processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import * as Endpoint from "../src/domain/Endpoint.ts"
import { NodeName } from "../src/domain/Ids.ts"
import * as Limits from "../src/domain/Limits.ts"
import * as NodeConfigLive from "../src/layers/node/NodeConfigLive.ts"

class JoinFailed extends Data.TaggedError("JoinFailed")<{ readonly message: string }> {}

const valueBytes = 512 * Limits.kibibyte
const mebibytesMin = 6 + NodeConfigLive.defaults.compactionBytes / Limits.mebibyte
const launch = { environment: { NODE_OPTIONS: "--max-old-space-size=256" } }

const keyOf = (at: number) => `key-${at}`
const valueOf = (at: number) => new Uint8Array(valueBytes).fill(at)

/** Returns the process's private memory. The memory-mapped state belongs to the page cache instead. */
const anonymousMebibytes = (pid: number): number => {
  const match = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))
  return Math.round(Number(match?.[1]) / 1024)
}

/** Writes to the leader until the learner has `lastKey`. Returns the slowest write, in milliseconds. */
const writeUntilInstalled = Effect.fnUntraced(function* (
  leader: PlainClient.Client,
  learner: PlainClient.Client,
  lastKey: string
) {
  let slowestMillis = 0
  for (;;) {
    const startedAt = performance.now()
    yield* leader.put("meanwhile", "x")
    slowestMillis = Math.max(slowestMillis, performance.now() - startedAt)
    const entry = yield* Effect.option(learner.get(lastKey, { stale: true }))
    if (entry._tag === "Some" && entry.value !== undefined) return slowestMillis
    yield* Effect.sleep(20)
  }
})

const countWrongValues = Effect.fnUntraced(function* (client: PlainClient.Client, count: number) {
  let wrongCount = 0
  for (let at = 0; at < count; at++) {
    const entry = yield* client.get(keyOf(at))
    const isRight = entry !== undefined && Buffer.compare(entry.value, valueOf(at)) === 0
    if (!isRight) wrongCount += 1
  }
  return wrongCount
})

const run = Effect.fnUntraced(function* (mebibytes: number) {
  const directory = yield* TemporaryDirectory.make("join")
  const nodeOf = (nodeName: string, flags: ReadonlyArray<string>) => ({
    ...{ directory: join(directory, nodeName), nodeName, flags, launch }
  })
  const [port, ownPort] = (yield* keptPorts(2)) as [number, number]
  const leaderNode = yield* NodeProcess.serve(nodeOf("n1", ["--peer-listen", `127.0.0.1:${port}`]))
  const leader = yield* PlainClient.connect(leaderNode.endpoint)
  const count = Math.ceil((mebibytes * Limits.mebibyte) / valueBytes)
  const numbers = Array.from({ length: count }, (_, at) => at)
  const put = (at: number) => leader.put(keyOf(at), valueOf(at))
  yield* Effect.forEach(numbers, put, { concurrency: 8, discard: true })

  const flags = ["--join", `127.0.0.1:${port}`, "--peer-listen", `127.0.0.1:${ownPort}`]
  const learnerNode = yield* NodeProcess.start(
    NodeProcess.serveArguments(nodeOf("n2", flags)),
    launch
  )
  const newcomer = { nodeName: NodeName.make("n2"), address: `127.0.0.1:${ownPort}` }
  yield* Cluster.until(
    "member added",
    Effect.as(leader.call("MemberAdd", { ...newcomer, learner: true }), true)
  )
  const startedAt = performance.now()
  const { listen } = JSON.parse(yield* learnerNode.firstLine) as { readonly listen: string }
  const learner = yield* PlainClient.connect(Endpoint.parse(listen)!)
  const slowestMillis = yield* writeUntilInstalled(leader, learner, keyOf(count - 1))
  const seconds = (performance.now() - startedAt) / 1000
  const memory = [leaderNode, learnerNode].map(({ pid }) => anonymousMebibytes(pid))
  const wrongCount = yield* countWrongValues(learner, count)
  leaderNode.kill("SIGTERM")
  const { stderr } = yield* leaderNode.end
  yield* Effect.sync(() =>
    console.log(
      `MiB/s ${Math.round(mebibytes / seconds)}, slowest write ${Math.round(slowestMillis)} ms, anonymous memory of leader ${memory[0]} and learner ${memory[1]} MiB`
    )
  )
  if (wrongCount > 0)
    return yield* new JoinFailed({ message: `${wrongCount} values are wrong or missing` })
  if (!stderr.includes("SnapshotSent")) {
    return yield* new JoinFailed({ message: "no snapshot was needed, so none was measured" })
  }
}, Effect.scoped)

const command = Command.make(
  "bench snapshot-join",
  {
    mebibytes: Flag.Int("mebibytes").pipe(
      Flag.withDefault(1_100),
      Flag.withDescription("How much is written before the node joins")
    )
  },
  ({ mebibytes }) =>
    mebibytes < mebibytesMin
      ? Effect.fail(new JoinFailed({ message: `--mebibytes must be at least ${mebibytesMin}` }))
      : run(mebibytes)
)

ScriptCommand.runMain(command)
