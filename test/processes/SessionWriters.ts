/**
 * Clients of real nodes that write without pause, some keys in each turn, and read back what they have
 * written: whatever happens to the nodes, every write is applied once, and no client sees an error.
 */
import { assert } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import type * as Redacted from "effect/Redacted"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import type * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../src/services/requests/KvStore.ts"
import { hangMillis } from "./HangGuard.ts"

/** What one client was answered, and who waits for more of that. */
class Answered {
  readonly revisions: Array<number> = []
  private waiting: { readonly until: number; readonly reached: Deferred.Deferred<void> } | undefined

  add(revision: number): void {
    this.revisions.push(revision)
    if (this.waiting === undefined || this.revisions.length < this.waiting.until) return
    Deferred.doneUnsafe(this.waiting.reached, Effect.void)
    this.waiting = undefined
  }

  more(count: number): Effect.Effect<void> {
    return Effect.suspend(() => {
      const reached = Deferred.makeUnsafe<void>()
      this.waiting = { until: this.revisions.length + count, reached }
      return Deferred.await(reached)
    })
  }
}

/**
 * One client for each of these ways to the nodes. They end with the scope, or when they are told to.
 * `access`: the content of the access file that all of them use.
 */
export const start = Effect.fnUntraced(function* (
  ways: ReadonlyArray<Endpoint.Endpoint | ReadonlyArray<Endpoint.Endpoint>>,
  { access }: { readonly access?: Redacted.Redacted<string> } = {}
) {
  let isOver = false
  const writers = yield* Effect.forEach(ways, (endpoints, id) =>
    Effect.gen(function* () {
      const named = [endpoints].flat().map(Endpoint.format)
      const client = SealogClient.layer({ endpoints: named, access, deadline: hangMillis })
      const store = Context.get(yield* Layer.build(Layer.fresh(client)), KvStore)
      const answered = new Answered()
      const keys = ["a", "b", "c"].map((key) => Buffer.from(`client-${id}/${key}`))
      const writing = Effect.gen(function* () {
        for (let at = 0; !isOver; at++) {
          const value = Buffer.from(`${at}`)
          const inTurn = { concurrency: "unbounded" } as const
          const written = yield* Effect.forEach(keys, (key) => store.put(key, value), inTurn)
          for (const { revision } of written) answered.add(revision)
          const found = yield* Effect.forEach(keys, (key) => store.get(key), inTurn)
          for (const each of found) assert.isTrue(value.equals(each!.value))
        }
      })
      return { answered, fibre: yield* Effect.forkScoped(writing) }
    })
  )
  const ended = Effect.forEach(writers, ({ fibre }) => Fiber.join(fibre), {
    concurrency: "unbounded",
    discard: true
  })

  return {
    /** Everybody is answered so many writes more. `after`: what they have to get over. */
    more: (count: number, after: string) =>
      Effect.forEach(writers, ({ answered }) => answered.more(count), {
        concurrency: "unbounded",
        discard: true
      }).pipe(
        Effect.raceFirst(Effect.andThen(ended, Effect.never)),
        Effect.timeoutOrElse({
          duration: hangMillis,
          orElse: () => Effect.die(new Error(`a client is answered no more after ${after}`))
        })
      ),
    /**
     * They end. Every write takes a revision: one that was applied twice would have taken two. Nobody else
     * has written anything, but for what took the revisions of others.
     */
    wroteOnce: Effect.fnUntraced(function* (
      client: RpcClientSocket.Client,
      others: ReadonlyArray<number> = []
    ) {
      isOver = true
      yield* ended
      yield* client.get("client-0/a")
      const { revision } = yield* client.status
      const revisions = [...others, ...writers.flatMap(({ answered }) => answered.revisions)]
      assert.deepStrictEqual(
        revisions.toSorted((a, b) => a - b),
        Array.from({ length: revision }, (_, at) => at + 1)
      )
    })
  }
})
