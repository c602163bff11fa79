/**
 * A member returns over a narrow link, beside a writer and busy readers (SPEC §9). It must catch up, receive
 * each entry about once, and depose nobody. If the writes outrun the link, the leader must report that.
 *
 * The queue and the appends have 1/64 of their shipped sizes, so that a run is short.
 * Proof: `NarrowLink.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import type { LogIndex } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import * as Entry from "../../../src/domain/replication/raft/Entry.ts"
import * as Position from "../../../src/domain/replication/raft/Position.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { defaults } from "../../../src/layers/node/NodeConfigLive.ts"
import { NodeStatus } from "../../../src/services/node/NodeStatus.ts"
import { type SeededNumbers, seededNumbers } from "../../support/SeededNumbers.ts"
import * as Planted from "../Planted.ts"
import * as Program from "../Program.ts"
import { World } from "../World.ts"

const scale = 64
const messageBytesMax = Limits.appendBytesMax / scale
const settings = {
  ...defaults,
  peerQueueBytesMax: defaults.peerQueueBytesMax / scale,
  peerQueueCountMax: defaults.peerQueueCountMax / scale
}
/** The most that the link may carry, as a multiple of the entries that the member lacks. */
const excessMax = 1.2

export interface Round {
  readonly bytesPerMilli: number
  readonly delayMillis: number
  readonly backlogBytes: number
  readonly valueBytes: number
  /** The share of the link that the writer uses. Above 1, it stops once the leader reports the lag. */
  readonly writeShare: number
  /** The pause between two reads, each of which causes a heartbeat. */
  readonly readPauseMillis: number
  readonly absence: "crash" | "cut"
}

const oneOf = <A>(numbers: SeededNumbers, values: ReadonlyArray<A>): A =>
  values[numbers.below(values.length)]!

export function drawn(seed: number): Round {
  const numbers = seededNumbers(seed ^ 0x11c5)
  return {
    bytesPerMilli: Limits.linkBytesPerMilliMin * oneOf(numbers, [1, 2, 4]),
    delayMillis: numbers.below(100),
    backlogBytes: settings.peerQueueBytesMax * (1 + 3 * numbers.next()),
    valueBytes: 2_000 + numbers.below(messageBytesMax),
    writeShare: oneOf(numbers, [0.1, 0.3, 0.5, 2]),
    readPauseMillis: oneOf(numbers, [5, 20, 1_000]),
    absence: oneOf(numbers, ["crash", "cut"])
  }
}

/** Returns the violation, if there is one. */
export function simulate(
  seed: number,
  round: Round,
  planted: Planted.Planted = Planted.none
): string | undefined {
  const program = Program.drawn(seed, 3)
  const pace = {
    ...program.pace,
    messageBytesMax,
    preVote: true,
    preemptedOnceIn: 1_000,
    writeMillis: []
  }
  const world = new World(
    { ...program, upgrade: undefined, faults: [], pace },
    { ...planted, settings }
  )
  const { findings, sim } = world
  const exit = planted.during(() => sim.runUnlessHalted(run(world, round)))
  if (exit === undefined) findings.violated("steps", "the run did not end")
  else if (Exit.isFailure(exit)) findings.violated("run", Cause.pretty(exit.cause))
  return findings.violation
}

const run = Effect.fnUntraced(function* (world: World, round: Round) {
  const { cluster, findings, network } = world
  const { backlogBytes, bytesPerMilli, valueBytes, writeShare } = round
  const { follower, leader } = yield* found(world)
  const [from, to] = [cluster.memberId(leader), cluster.memberId(follower)]
  const status = () => cluster.engine(leader).status()
  const progress = () => status().progress.get(to)
  const { term } = status()
  const put = world.call(leader, Kv.put("key", new Uint8Array(valueBytes)))

  const join = round.absence === "cut" ? network.isolate(to) : () => world.start(follower)
  if (round.absence === "crash") yield* world.crash([follower], 1)
  // A real transport reports every connection that it loses.
  cluster.network.stationAt({ from: to, to: from })!.receiver.unreachable(to)
  for (let bytes = 0; bytes < backlogBytes; bytes += valueBytes) yield* put
  const lacksFrom = Position.after(progress()!.match)
  const link = network.narrow(from, to, {
    ...round,
    bufferBytes: messageBytesMax + 2 * round.delayMillis * bytesPerMilli,
    bytesMax: settings.peerQueueBytesMax,
    countMax: settings.peerQueueCountMax,
    frameBytesMax: messageBytesMax
  })
  join()

  const repeat = (call: Effect.Effect<unknown>, millis: number) =>
    Effect.forkChild(Effect.forever(Effect.andThen(Effect.forkChild(call), Effect.sleep(millis))))
  const writer = yield* repeat(put, valueBytes / (writeShare * bytesPerMilli))
  yield* repeat(world.call(leader, Kv.get("other")), round.readPauseMillis)
  if (writeShare > 1) {
    yield* reportsGrowth(world, leader, follower)
    yield* Fiber.interrupt(writer)
  }

  const bytesThrough = (last: LogIndex) =>
    Entry.totalBytesOf(
      world
        .node(leader)
        .watched!.raft.entriesFrom(lacksFrom, Number.POSITIVE_INFINITY)!
        .filter(({ index }) => index <= last)
    )
  // The member has caught up once it lacks only what a round trip and a tick bring.
  const lagMax = 2 + ((round.delayMillis + settings.tickMillis) * bytesPerMilli) / valueBytes
  const hasCaughtUp = () =>
    status().term !== term || status().lastIndex - progress()!.match <= lagMax
  const millisMax = 5_000 + (4 * bytesThrough(status().lastIndex)) / bytesPerMilli
  yield* world.until(hasCaughtUp, `${follower} catches up`, { invariant: "catchUp", millisMax })
  if (status().term !== term) return findings.violated("deposed", `${leader} has lost its term`)
  const lackedBytes = bytesThrough(cluster.engine(follower).status().lastIndex)
  findings.expect(
    link.carriedBytes <= excessMax * lackedBytes,
    "repeated",
    () => `${follower} received ${link.carriedBytes} bytes for entries of ${lackedBytes}`
  )
  findings.expect(
    progress()!.isFallingBehind === false,
    "trend",
    () => `${follower} still counts as falling behind`
  )
})

/** Starts three voters, and returns once a follower holds the whole log. */
const found = Effect.fnUntraced(function* (world: World) {
  const { cluster } = world
  const names = world.names.slice(0, 3)
  for (const name of names) world.start(name)
  const isSettled = () => {
    const leader = cluster.readyLeader()
    if (leader === undefined || world.up.length < 3) return false
    const { lastIndex, membership, progress } = cluster.engine(leader).status()
    return (
      membership.voters.length === 3 &&
      [...progress.values()].every(({ match }) => match === lastIndex)
    )
  }
  yield* world.until(isSettled, "a founding")
  const leader = cluster.readyLeader()!
  return { leader, follower: world.pick(names.filter((name) => name !== leader))! }
})

function reportsGrowth(world: World, leader: string, follower: string): Effect.Effect<void> {
  const { read } = Context.get(world.cluster.services(leader), NodeStatus)
  const patience = { invariant: "trend", millisMax: 15_000 }
  return world.until(
    () => read().fallingBehind?.join() === follower,
    "a report of the growing lag",
    patience
  )
}
