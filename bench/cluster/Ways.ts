/** Compares ways to write to one cluster, to measure the cost of sessions and of forwarding by a follower. */
import * as Effect from "effect/Effect"
import { type Summary, summaryOf } from "../../test/support/Summary.ts"
import * as Callers from "./Callers.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"
import * as SessionlessPuts from "./SessionlessPuts.ts"

/** The default client should reach this fraction of the rate of plain puts. */
const goal = 0.95

interface Way {
  readonly name: string
  readonly call: Callers.Call
  /** Whether the client retries a failed call. */
  readonly isRepeated: boolean
}

const makeWays = Effect.fnUntraced(function* () {
  const cluster = yield* SealogCluster.start("members over TLS")
  const leader = cluster.endpointOf(cluster.leaderName)
  const follower = SealogCluster.names.find((name) => name !== cluster.leaderName)!
  const plain = yield* SessionlessPuts.make(leader)
  const followerStore = yield* SealogCluster.storeAt(cluster.endpointOf(follower))
  const ways: ReadonlyArray<Way> = [
    { name: "plain", call: Callers.putting(plain), isRepeated: false },
    { name: "default client", call: Callers.puttingTo(cluster.store), isRepeated: true },
    { name: "through a follower", call: Callers.puttingTo(followerStore), isRepeated: true },
    {
      name: "plain, each alone",
      call: Callers.putting(cluster.leaderClient.put),
      isRepeated: false
    }
  ]
  const { term } = yield* cluster.leaderClient.status
  /** If the leader has changed, the calls did not take the routes that the names describe. */
  const isSameLeader = Effect.map(
    cluster.leaderClient.status,
    (status) => status.role === "Leader" && status.term === term
  )
  return { ways, isSameLeader }
})

const rate = ({ max, median, min }: Summary, digits: number) =>
  `${median.toFixed(digits)} (${min.toFixed(digits)}–${max.toFixed(digits)})`

export const run = Effect.fnUntraced(function* (
  { callers, rounds, seconds, warmSeconds }: Options,
  say: Tell
) {
  const { isSameLeader, ways } = yield* makeWays()
  const results = ways.map((way) => ({ way, stretches: [] as Array<Callers.Stretch> }))
  for (const { call } of ways) yield* Callers.runFor(warmSeconds, { callers, call })
  for (let at = 0; at < rounds; at++) {
    for (const { stretches, way } of at % 2 === 0 ? results : results.toReversed()) {
      stretches.push(yield* Callers.runFor(seconds, { callers, call: way.call }))
    }
  }
  const plain = results[0]!.stretches
  const figures = results.map(({ stretches, way }) => ({
    name: way.name,
    perSecond: summaryOf(stretches.map(({ perSecond }) => perSecond)),
    toPlain: summaryOf(stretches.map(({ perSecond }, at) => perSecond / plain[at]!.perSecond)),
    p99Millis: summaryOf(stretches.map(({ p99Millis }) => p99Millis)).median,
    isRepeated: way.isRepeated,
    errors: stretches.reduce((sum, { errors }) => sum + errors, 0),
    firstFailure: stretches.find(({ errors }) => errors > 0)?.firstFailure
  }))
  yield* say(`ways to write, ${callers} callers, ${rounds} rounds; the goal is ${goal} of plain`)
  for (const { errors, name, p99Millis, perSecond, toPlain } of figures) {
    const errorNote = errors === 0 ? "" : `, ${errors} errors`
    yield* say(
      `  ${name}: ${rate(perSecond, 0)}/s, of plain ${rate(toPlain, 2)}, p99 ${p99Millis.toFixed(1)} ms${errorNote}`
    )
  }
  const hasSameLeader = yield* isSameLeader
  if (!hasSameLeader) yield* say("  another node leads now: measure again")
  const retryingWays = figures.filter(({ isRepeated }) => isRepeated)
  return {
    goal,
    ways: figures,
    hasSameLeader,
    errors: retryingWays.reduce((sum, { errors }) => sum + errors, 0),
    firstFailure: retryingWays.find(({ errors }) => errors > 0)?.firstFailure
  }
})
