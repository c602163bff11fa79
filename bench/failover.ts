/**
 * `npm run -s bench -- failover --kills 20 --freezes 5`: repeatedly kills or freezes the leader of three real
 * processes, and measures how long a write waits.
 *
 * A frozen leader closes no connection, like a machine without power. Its write comes from an ordinary client
 * of that leader, which must first notice the silence.
 *
 * From the moment of the kill, a write is retried at both surviving nodes. The last line is
 * `kills N, median … election time-outs, slowest …, lost N`. The exit code is 0 only if that median is below
 * two election timeouts and every acknowledged write is read back.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Cluster from "../scripts/processes/Cluster.ts"
import { electionMillis, inTimeouts } from "../scripts/processes/ElectionTimeouts.ts"
import * as PlainClient from "../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../scripts/processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import { Kv, SealogClient } from "../src/client.ts"
import * as Endpoint from "../src/domain/Endpoint.ts"
import { summaryOf } from "../test/support/Summary.ts"

class FailoverRefused extends Data.TaggedError("FailoverRefused")<{ readonly message: string }> {}

type Running = Effect.Success<ReturnType<typeof Cluster.start>>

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
const kill = Effect.fnUntraced(function* (cluster: Running, key: string) {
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

/** Freezes the leader, and returns the milliseconds that a write of its client waited. */
const freeze = Effect.fnUntraced(function* (cluster: Running, key: string) {
  yield* cluster.quiet
  const leader = yield* cluster.leader
  const node = cluster.nodes.get(leader)!
  const endpoints = [...new Set([leader, ...names])].map((name) =>
    Endpoint.format(cluster.endpointOf(name))
  )
  return yield* Effect.gen(function* () {
    // The first write opens the client's session.
    yield* Kv.put("session", key)
    const frozenAt = performance.now()
    node.kill("SIGSTOP")
    yield* Kv.put(key, key)
    return performance.now() - frozenAt
  }).pipe(
    Effect.ensuring(Effect.sync(() => node.kill("SIGCONT"))),
    Effect.provide(SealogClient.layer({ endpoints }))
  )
})

/** Runs `round` with `count` keys, and prints each wait. */
const measure = Effect.fnUntraced(function* <E, R>(
  fault: string,
  count: number,
  round: (key: string) => Effect.Effect<number, E, R>
) {
  const keys = Array.from({ length: count }, (_, at) => `${fault}-${at + 1}`)
  const pauses = yield* Effect.forEach(keys, (key) =>
    Effect.tap(round(key), (millis) =>
      ScriptCommand.say(`${key}: ${millis.toFixed(0)} ms, ${inTimeouts(millis)} election time-outs`)
    )
  )
  return { keys, ...summaryOf(pauses) }
})

/** Reads the keys from the leader, and returns how many are missing. */
const countLost = Effect.fnUntraced(function* (cluster: Running, keys: ReadonlyArray<string>) {
  const leader = cluster.nodes.get(yield* cluster.leader)!
  const client = yield* PlainClient.connect(leader.endpoint)
  const values = yield* Effect.forEach(keys, (key) => client.get(key))
  return values.filter((value) => value === undefined).length
}, Effect.scoped)

const run = Effect.fnUntraced(function* ({ freezes, kills }: Record<"freezes" | "kills", number>) {
  const directory = yield* TemporaryDirectory.make("failover")
  const cluster = yield* Cluster.start({ directory, names })
  const { keys, max, median } = yield* measure("kill", kills, (key) => kill(cluster, key))
  const frozen = yield* measure("freeze", freezes, (key) => freeze(cluster, key))
  const lostCount = yield* countLost(cluster, [...keys, ...frozen.keys])
  yield* Effect.sync(() =>
    console.log(
      `freezes ${freezes}, median ${frozen.median.toFixed(0)} ms, slowest ${frozen.max.toFixed(0)} ms`
    )
  )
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
  "bench failover",
  {
    kills: Flag.Int("kills").pipe(Flag.withDefault(20), Flag.withDescription("How many kills")),
    freezes: Flag.Int("freezes").pipe(Flag.withDefault(5), Flag.withDescription("How many freezes"))
  },
  (counts) =>
    counts.kills < 1 || counts.freezes < 1
      ? Effect.fail(new FailoverRefused({ message: "--kills and --freezes must be at least 1" }))
      : run(counts)
)

ScriptCommand.runMain(command)
