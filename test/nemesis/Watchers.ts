/**
 * The clients that watch the whole store. They use `SealogClient`, through the same proxies as other clients.
 *
 * `caughtUp` fails if a watch has ended. A watcher is excused only if every node that it knows has left the
 * cluster.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Stream from "effect/Stream"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import type { Revision } from "../../src/domain/Ids.ts"
import * as Span from "../../src/domain/store/kv/Span.ts"
import type { ChangeSet } from "../../src/domain/store/watch/Change.ts"
import { Watch } from "../../src/services/store/Watch.ts"
import * as Healing from "./Healing.ts"
import { until } from "./Operator.ts"
import * as ServiceClient from "./ServiceClient.ts"
import type { Told, Watched } from "./Witnessed.ts"

export interface Options {
  readonly watcher: string
  /** The only endpoints that this watcher knows. */
  readonly endpoints: ReadonlyArray<Endpoint.Endpoint>
  readonly from?: number | undefined
}

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

const eventOf = ({ changes, revision }: ChangeSet): Told => ({
  revision,
  at: performance.now(),
  changes: changes.map((change) => ({
    key: textOf(change.key),
    ...(change._tag === "Put"
      ? { value: textOf(change.value), createRevision: change.createRevision }
      : {})
  }))
})

/** Starts a watch that records its events until the scope closes. Returns once it has begun or failed. */
export const begin = Effect.fnUntraced(function* (
  { endpoints, from, watcher }: Options,
  watched: Array<Watched>
) {
  // The deadline is long enough for the client to keep retrying through a whole episode.
  const client = yield* ServiceClient.make(endpoints, hangMillis)
  const events: Array<Told> = []
  const startLatch = yield* Latch.make(false)
  watched.push({ watcher, from, askedAt: performance.now(), told: events })
  let endReason: string | undefined
  yield* Context.get(client, Watch)
    .changes({ span: Span.all, marks: true, from: from as Revision | undefined })
    .pipe(
      Stream.runForEach((set) => {
        events.push(eventOf(set))
        return startLatch.open
      }),
      Effect.match({
        onFailure: ({ _tag, message }) => `${_tag}: ${message}`,
        onSuccess: () => "no more changes arrive"
      }),
      Effect.flatMap((reason) => {
        endReason = reason
        return startLatch.open
      }),
      Effect.forkScoped
    )
  yield* startLatch.await
  const last = () => events.at(-1)?.revision ?? 0
  return {
    /** Returns the last revision received. */
    last,
    /** Waits until the watcher has received `revision`. */
    caughtUp: (revision: number) =>
      Effect.gen(function* () {
        const isDone = () => endReason !== undefined || last() >= revision
        yield* until(Effect.sync(isDone)).pipe(
          Healing.within(`${watcher} has received only up to revision ${last()} of ${revision}`)
        )
        if (endReason === undefined) return
        yield* new Healing.NotHealed({ message: `${watcher} has stopped watching: ${endReason}` })
      }),
    /** Returns whether the watcher knows at least one of these endpoints. */
    knows: (members: ReadonlyArray<Endpoint.Endpoint>) => {
      const all = new Set(members.map(Endpoint.format))
      return endpoints.some((endpoint) => all.has(Endpoint.format(endpoint)))
    }
  }
})

/** How many revisions the returning watcher waits for before it disconnects. */
const revisionsPerVisit = 60

/** Connects and disconnects until it is interrupted. Each watch resumes after the last revision received. */
export const returning = (
  watcher: string,
  endpoints: () => ReadonlyArray<Endpoint.Endpoint>,
  watched: Array<Watched>
) => {
  let from = 1
  const visit = Effect.gen(function* () {
    const { caughtUp, last } = yield* begin({ watcher, endpoints: endpoints(), from }, watched)
    yield* caughtUp(from + revisionsPerVisit)
    from = last() + 1
  })
  // If no node is reachable, try again after a pause.
  return Effect.scoped(visit).pipe(
    Effect.catchTag("EndpointUnreachable", () => Effect.sleep(refusedPauseMillis)),
    Effect.forever
  )
}

const refusedPauseMillis = 50
