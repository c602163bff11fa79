/**
 * Those who watch the whole store in an episode, as programs do it: over `SealogClient`, through the same
 * proxies as all clients.
 *
 * What must never happen: a watcher that is over unnoticed. Only where all nodes that it knows have left the
 * cluster has it nobody to ask.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Stream from "effect/Stream"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import type { Revision } from "../../src/domain/Ids.ts"
import * as Span from "../../src/domain/kv/Span.ts"
import type { ChangeSet } from "../../src/domain/watch/Change.ts"
import { Watch } from "../../src/services/requests/Watch.ts"
import { hangMillis } from "../processes/HangGuard.ts"
import * as Healing from "./Healing.ts"
import { until } from "./Operator.ts"
import * as ServiceClient from "./ServiceClient.ts"
import type { Told, Watched } from "./Witnessed.ts"

export interface Options {
  readonly watcher: string
  /** All that it knows. */
  readonly endpoints: ReadonlyArray<Endpoint.Endpoint>
  readonly from?: number | undefined
}

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

const toldOf = ({ changes, revision }: ChangeSet): Told => ({
  revision,
  at: performance.now(),
  changes: changes.map((change) => ({
    key: textOf(change.key),
    ...(change._tag === "Put"
      ? { value: textOf(change.value), createRevision: change.createRevision }
      : {})
  }))
})

/** Watches until its scope closes, and notes what it is told; returns once it has begun. */
export const begin = Effect.fnUntraced(function* (
  { endpoints, from, watcher }: Options,
  watched: Array<Watched>
) {
  // It goes on for as long as an episode may take.
  const client = yield* ServiceClient.make(endpoints, hangMillis)
  const told: Array<Told> = []
  const begun = yield* Latch.make(false)
  watched.push({ watcher, from, askedAt: performance.now(), told })
  let ended: string | undefined
  yield* Context.get(client, Watch)
    .changes({ span: Span.all, marks: true, from: from as Revision | undefined })
    .pipe(
      Stream.runForEach((set) => {
        told.push(toldOf(set))
        return begun.open
      }),
      Effect.match({
        onFailure: ({ _tag, message }) => `${_tag}: ${message}`,
        onSuccess: () => "nothing more is told"
      }),
      Effect.flatMap((why) => {
        ended = why
        return begun.open
      }),
      Effect.forkScoped
    )
  yield* begun.await
  const last = () => told.at(-1)?.revision ?? 0
  return {
    /** What it was told of so far. */
    last,
    /** Returns once it was told of that revision, which the store has. */
    caughtUp: (revision: number) =>
      Effect.gen(function* () {
        const isDone = () => ended !== undefined || last() >= revision
        yield* until(Effect.sync(isDone)).pipe(
          Healing.within(`${watcher} is told no more than revision ${last()} of ${revision}`)
        )
        if (ended === undefined) return
        yield* new Healing.NotHealed({ message: `${watcher} watches no more: ${ended}` })
      }),
    /** Does it know one of these? */
    knows: (members: ReadonlyArray<Endpoint.Endpoint>) => {
      const all = new Set(members.map(Endpoint.format))
      return endpoints.some((endpoint) => all.has(Endpoint.format(endpoint)))
    }
  }
})

/** So much is told to one who comes back, each time. */
const revisionsPerVisit = 60

/** Comes and goes until it is interrupted: each time it goes on behind what it was told the last time. */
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
  // Where nobody answers it comes later.
  return Effect.scoped(visit).pipe(
    Effect.catchTag("EndpointUnreachable", () => Effect.sleep(refusedPauseMillis)),
    Effect.forever
  )
}

const refusedPauseMillis = 50
