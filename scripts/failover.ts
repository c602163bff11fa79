/**
 * `npm run -s failover -- --kills 20`: repeatedly kills the leader of three real processes, and measures how
 * long the cluster takes to accept a write again.
 *
 * From the moment of the kill, a write is retried at both surviving nodes. The last line is
 * `kills N, median … election time-outs, slowest …, lost N`. The exit code is 0 only if the median is below
 * two election timeouts and every acknowledged write is read back.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { summaryOf } from "../test/support/Summary.ts"
import * as Cluster from "./processes/Cluster.ts"
import { electionMillis, inTimeouts } from "./processes/ElectionTimeouts.ts"
import * as PlainClient from "./processes/PlainClient.ts"
import * as TemporaryDirectory from "./processes/TemporaryDirectory.ts"
import * as ScriptCommand from "./ScriptCommand.ts"

class FailoverRefused extends Data.TaggedError("FailoverRefused")<{ readonly message: string }> {}

/** The median must be below this number of election timeouts. */
const medianMax = 2
const names = ["n1", "n2", "n3"]

/** Retries a write until this node accepts it, and returns the time at which it did. */
const putUntilAccepted = (client: PlainClient.Client, key: string) =>
  Effect.gen(function* () {
    for (;;) {
      const answer = yield* Effect.result(client.put(key, key))
      if (answer._tag === "Success") return performance.now()
      yield* Effect.sleep(5)
    }
  })

/** Kills the leader, and returns the milliseconds until a write was accepted. */
const round = Effect.fnUntraced(function* (
  cluster: Effect.Success<ReturnType<typeof Cluster.start>>,
  key: string
) {
  const leader = yield* cluster.leader
  const survivors = [...cluster.nodes].filter(([name]) => name !== leader)
  const clients = yield* Effect.forEach(survivors, ([, { endpoint }]) =>
    PlainClient.connect(endpoint)
  )
  const killedAt = performance.now()
  yield* cluster.kill(leader)
  const acceptedAt = yield* Effect.raceAllFirst(
    clients.map((client) => putUntilAccepted(client, key))
  )
  yield* cluster.restart(leader)
  return acceptedAt - killedAt
}, Effect.scoped)

/** Reads the keys from the leader, and returns how many are missing. */
const countLost = Effect.fnUntraced(function* (
  cluster: Effect.Success<ReturnType<typeof Cluster.start>>,
  keys: ReadonlyArray<string>
) {
  const leader = cluster.nodes.get(yield* cluster.leader)!
  const client = yield* PlainClient.connect(leader.endpoint)
  const values = yield* Effect.forEach(keys, (key) => client.get(key))
  return values.filter((value) => value === undefined).length
}, Effect.scoped)

const run = Effect.fnUntraced(function* (kills: number) {
  const directory = yield* TemporaryDirectory.make("failover")
  const cluster = yield* Cluster.start({ directory, names })
  const keys = Array.from({ length: kills }, (_, at) => `kill-${at + 1}`)
  const pauses: Array<number> = []
  for (const key of keys) {
    const millis = yield* round(cluster, key)
    pauses.push(millis)
    yield* ScriptCommand.say(
      `${key}: ${millis.toFixed(0)} ms, ${inTimeouts(millis)} election time-outs`
    )
  }
  const lostCount = yield* countLost(cluster, keys)
  const { max, median } = summaryOf(pauses)
  yield* Effect.sync(() =>
    console.log(
      `kills ${kills}, median ${inTimeouts(median)} election time-outs, slowest ${inTimeouts(max)}, lost ${lostCount}`
    )
  )
  if (lostCount > 0 || median >= medianMax * electionMillis) {
    return yield* new FailoverRefused({ message: "the run failed; see the report above" })
  }
}, Effect.scoped)

const command = Command.make(
  "failover",
  { kills: Flag.Int("kills").pipe(Flag.withDefault(20), Flag.withDescription("How many kills")) },
  ({ kills }) =>
    kills < 1
      ? Effect.fail(new FailoverRefused({ message: "--kills must be at least 1" }))
      : run(kills)
)

ScriptCommand.runMain(command)
