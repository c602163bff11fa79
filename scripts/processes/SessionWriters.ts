/**
 * Clients of real nodes that continuously write a few keys at a time and read them back. Whatever happens to
 * the nodes, every write must be applied exactly once, and no client may see an error.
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
import { KvStore } from "../../src/services/store/KvStore.ts"
import { hangMillis } from "./HangGuard.ts"

/** The revisions that one client's writes received, and the waiter, if any, for more of them. */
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
 * Starts one client for each endpoint or list of endpoints. The clients stop when the scope closes or
 * `wroteOnce` runs. `access` is the content of the access file that they all use.
 */
export const start = Effect.fnUntraced(function* (
  endpointLists: ReadonlyArray<Endpoint.Endpoint | ReadonlyArray<Endpoint.Endpoint>>,
  { access }: { readonly access?: Redacted.Redacted<string> } = {}
) {
  let isOver = false
  const writers = yield* Effect.forEach(endpointLists, (endpoints, id) =>
    Effect.gen(function* () {
      const addresses = [endpoints].flat().map(Endpoint.format)
      const client = SealogClient.layer({ endpoints: addresses, access, deadline: hangMillis })
      const store = Context.get(yield* Layer.build(Layer.fresh(client)), KvStore)
      const answered = new Answered()
      const keys = ["a", "b", "c"].map((key) => Buffer.from(`client-${id}/${key}`))
      const writing = Effect.gen(function* () {
        for (let at = 0; !isOver; at++) {
          const value = Buffer.from(`${at}`)
          const concurrently = { concurrency: "unbounded" } as const
          const results = yield* Effect.forEach(keys, (key) => store.put(key, value), concurrently)
          for (const { revision } of results) answered.add(revision)
          const entries = yield* Effect.forEach(keys, (key) => store.get(key), concurrently)
          for (const entry of entries) assert.isTrue(value.equals(entry!.value))
        }
      })
      return { answered, fibre: yield* Effect.forkScoped(writing) }
    })
  )
  const joinAll = Effect.forEach(writers, ({ fibre }) => Fiber.join(fibre), {
    concurrency: "unbounded",
    discard: true
  })

  return {
    /** Waits until every client has `count` more answers. `after` names the fault for the timeout error. */
    more: (count: number, after: string) =>
      Effect.forEach(writers, ({ answered }) => answered.more(count), {
        concurrency: "unbounded",
        discard: true
      }).pipe(
        Effect.raceFirst(Effect.andThen(joinAll, Effect.never)),
        Effect.timeoutOrElse({
          duration: hangMillis,
          orElse: () => Effect.die(new Error(`a client gets no more answers after ${after}`))
        })
      ),
    /**
     * Stops the clients, and asserts that each write was applied once. Every write takes one revision, so a
     * write that was applied twice would leave a gap. `others` lists the revisions of all other writes.
     */
    wroteOnce: Effect.fnUntraced(function* (
      client: RpcClientSocket.Client,
      others: ReadonlyArray<number> = []
    ) {
      isOver = true
      yield* joinAll
      yield* client.get("client-0/a")
      const { revision } = yield* client.call("AdminStatus")
      const revisions = [...others, ...writers.flatMap(({ answered }) => answered.revisions)]
      assert.deepStrictEqual(
        revisions.toSorted((a, b) => a - b),
        Array.from({ length: revision }, (_, at) => at + 1)
      )
    })
  }
})
