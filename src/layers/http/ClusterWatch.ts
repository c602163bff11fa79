/**
 * Asks a cluster how it is, again and again, and remembers an hour of its rates: what `sealog ui` shows.
 *
 * One question is under way at a time, whoever looks on. Proof: `test/e2e/Ui.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as PubSub from "effect/PubSub"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type * as RpcClientSocket from "../client/RpcClientSocket.ts"
import * as MonotonicClock from "../MonotonicClock.ts"
import * as Survey from "../Survey.ts"
import * as ClusterView from "./ClusterView.ts"

/** Between two looks. */
const pauseMillis = 1_000
/** While something happens. */
const hurryMillis = 100
const answerMillisMax = 5_000
/** Where nobody leads a read waits, and the other answers are not to wait for it. */
const readMillisMax = 2_000
/** A report is long, and space changes slowly. */
const looksPerReport = 10
/** Of one second each. */
const samplesMax = 3_600

/** What a second was like. */
export interface Sample {
  readonly atMillis: number
  /** Writes that were applied, a second; absent if nobody has answered. */
  readonly writes?: number
  /** Of a linearizable read from here. */
  readonly readMillis?: number
}

export interface State extends ClusterView.ClusterView {
  readonly mayAdminister: boolean
  /** Why nothing new is known, if so. */
  readonly unanswered?: string
  readonly samples: ReadonlyArray<Sample>
}

export interface Options {
  /** Of the cluster, through whichever node answers. */
  readonly client: RpcClientSocket.Client
  /** Of one node. */
  readonly connectTo: (
    endpoint: string
  ) => Effect.Effect<RpcClientSocket.Client, { readonly message: string }, Scope.Scope>
}

const seriesOf = (metrics: string, name: string, label = ""): number =>
  Number(new RegExp(`^${name}\\{[^}]*${label}[^}]*\\} (\\S+)$`, "m").exec(metrics)?.[1] ?? 0)

/** Reading nothing costs what any read costs. */
const probed = new TextEncoder().encode("\u0000sealog ui")

const inTime = <A, E, R>(effect: Effect.Effect<A, E, R>) =>
  Effect.timeoutOrElse(effect, {
    duration: answerMillisMax,
    orElse: () => Effect.fail({ message: `no node did within ${answerMillisMax / 1_000} seconds` })
  })

/** Returns the disk space of each node that answers, by node name. */
const spaceOf = Effect.fnUntraced(function* (
  { connectTo }: Options,
  endpoints: ReadonlyMap<string, string>
) {
  const ask = Effect.fnUntraced(function* ([name, endpoint]: readonly [string, string]) {
    const { metrics } = yield* (yield* connectTo(endpoint)).nodeReport
    const freeBytes = seriesOf(metrics, "sealog_free_bytes")
    const refuseBytes = seriesOf(metrics, "sealog_free_bytes_mark", 'mark="refuse"')
    return [name, { freeBytes, refuseBytes }] as const
  }, Effect.scoped)
  return new Map(Survey.answersOf(yield* Survey.run(endpoints, ask, answerMillisMax)))
})

/** Nobody, before the cutover and while somebody is in the way of a scrub. */
const unscrubbedOf = ({ scrubPlan }: Options["client"]) =>
  inTime(scrubPlan(false)).pipe(
    Effect.map(({ members }) =>
      members.flatMap(({ isClean, nodeName }) => (isClean ? [] : [nodeName]))
    ),
    Effect.orElseSucceed(() => [])
  )

type Reported = Pick<ClusterView.Answers, "space" | "unscrubbed">

/** What only administrators are told. */
const reportedOf = (
  options: Options,
  endpoints: ReadonlyMap<string, string>
): Effect.Effect<Reported> =>
  Effect.all(
    { space: spaceOf(options, endpoints), unscrubbed: unscrubbedOf(options.client) },
    { concurrency: 2 }
  )

/** None if it was not answered in time. */
const readMillisOf = ({ get }: Options["client"], nowMillis: () => number) =>
  Effect.gen(function* () {
    const askedAt = nowMillis()
    yield* get(probed)
    return nowMillis() - askedAt
  }).pipe(Effect.timeout(readMillisMax), Effect.option)

const nothing: State = {
  ...ClusterView.of({
    ...{ members: [], statuses: [], encryption: [], unscrubbed: [] },
    space: new Map()
  }),
  mayAdminister: false,
  unanswered: "nobody was asked yet",
  samples: []
}

export const make = Effect.fnUntraced(function* (options: Options) {
  const { client } = options
  const clock = yield* Clock.Clock
  const nowMillis = yield* MonotonicClock.now
  const states = yield* PubSub.sliding<State>(1)
  const hasLooked = yield* Deferred.make<void>()
  const reading = readMillisOf(client, nowMillis)
  const samples: Array<Sample> = []
  let state = nothing
  let reported: Reported = { space: new Map(), unscrubbed: [] }
  let [revision, revisionAt] = [0, 0]
  let mayAdminister = false
  let hurriesUntil = 0
  let looks = 0

  const look = Effect.gen(function* () {
    const [status, others, members, encryption, read] = yield* inTime(
      Effect.all(
        [client.status, client.statusSurvey, client.members, client.encryptionSurvey, reading],
        { concurrency: "unbounded" }
      )
    )
    if (looks++ % looksPerReport === 0) {
      const endpoints = members.flatMap(({ endpoint, nodeName }) =>
        endpoint === undefined ? [] : [[nodeName, endpoint] as const]
      )
      mayAdminister = yield* Effect.match(inTime(client.nodeReport), {
        onFailure: () => false,
        onSuccess: () => true
      })
      // Who could not answer now may do so at the next look.
      if (!mayAdminister) looks = 0
      if (mayAdminister) reported = yield* reportedOf(options, new Map(endpoints))
    }
    const statuses = [status, ...others]
    const newest = Math.max(...statuses.map((each) => each.revision))
    const at = nowMillis()
    const writes = revisionAt === 0 ? undefined : (1_000 * (newest - revision)) / (at - revisionAt)
    revision = newest
    revisionAt = at
    return {
      view: ClusterView.of({ members, statuses, encryption, ...reported }),
      sample: {
        ...(writes === undefined ? {} : { writes: Math.max(0, writes) }),
        ...(Option.isNone(read) ? {} : { readMillis: read.value })
      }
    }
  })

  const step = Effect.gen(function* () {
    const found = yield* Effect.result(look)
    const sample = {
      atMillis: clock.currentTimeMillisUnsafe(),
      ...(found._tag === "Success" && found.success.sample)
    }
    samples.push(sample)
    if (samples.length > samplesMax) samples.shift()
    state =
      found._tag === "Success"
        ? { ...found.success.view, mayAdminister, samples }
        : { ...state, unanswered: found.failure.message, samples }
    yield* PubSub.publish(states, state)
    yield* Deferred.succeed(hasLooked, undefined)
    yield* Effect.sleep(nowMillis() < hurriesUntil ? hurryMillis : pauseMillis)
  })
  yield* Effect.forkScoped(Effect.forever(step))

  return {
    /** All that is remembered, once there is something, then what is new. */
    states: Stream.concat(
      Stream.fromEffect(Effect.map(Deferred.await(hasLooked), () => state)),
      Stream.map(Stream.fromPubSub(states), (next) => ({
        ...next,
        samples: next.samples.slice(-1)
      }))
    ),
    /** Something is about to happen. */
    hurry: Effect.sync(() => {
      hurriesUntil = nowMillis() + 5_000
    })
  }
})
