/**
 * Sends each call of one client to a random node, and reuses the connections.
 *
 * Unlike `client/Endpoints`, it does not retry and does not look for the leader, so unhealthy nodes get calls
 * too. A node that does not answer in time is avoided for a while. Every call has a time-out.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import { ConnectionLost } from "../../src/domain/server/api/Errors.ts"
import * as FailureMeaning from "../../src/domain/server/api/FailureMeaning.ts"

export interface Options {
  readonly endpoints: () => ReadonlyArray<Endpoint.Endpoint>
  /** Returns a random integer in [0, limit). */
  readonly below: (limit: number) => number
}

interface Connection {
  readonly client: PlainClient.Client
  readonly scope: Scope.Closeable
}

/** Longer than an election. A call that takes longer has an unknown outcome. */
const answerMillisMax = 3_000
const avoidMillis = 1_500

/** Returns whether the call might succeed at another node. */
const isNodesFault = (failure: { readonly _tag: string }): boolean => {
  const { passes, write } = FailureMeaning.of(failure)
  return write === "open" || passes === "election" || passes === "node"
}

export type NodeWay = Effect.Success<ReturnType<typeof make>>

export const make = Effect.fnUntraced(function* ({ below, endpoints }: Options) {
  const parentScope = yield* Effect.scope
  const connections = new Map<string, Connection>()
  const avoidedUntil = new Map<string, number>()

  const pick = (): Endpoint.Endpoint => {
    const all = endpoints()
    const now = performance.now()
    const healthy = all.filter((at) => (avoidedUntil.get(Endpoint.format(at)) ?? 0) <= now)
    const choice = healthy.length > 0 ? healthy : all
    return choice[below(choice.length)]!
  }
  const avoid = (name: string) =>
    Effect.suspend(() => {
      const connection = connections.get(name)
      connections.delete(name)
      avoidedUntil.set(name, performance.now() + avoidMillis)
      return connection === undefined ? Effect.void : Scope.close(connection.scope, Exit.void)
    })
  const clientFor = Effect.fnUntraced(function* (endpoint: Endpoint.Endpoint) {
    const name = Endpoint.format(endpoint)
    const existing = connections.get(name)
    if (existing !== undefined) return existing.client
    const scope = yield* Scope.fork(parentScope)
    const client = yield* PlainClient.connect(endpoint).pipe(
      Scope.provide(scope),
      Effect.onError((cause) => Scope.close(scope, Exit.failCause(cause)))
    )
    connections.set(name, { client, scope })
    return client
  })

  return {
    /** Makes one attempt at one node. Fails with `ConnectionLost` if the request gets no answer. */
    call: <A, E extends { readonly _tag: string }>(
      use: (client: PlainClient.Client) => Effect.Effect<A, E>,
      at?: Endpoint.Endpoint
    ) =>
      Effect.suspend(() => {
        const endpoint = at ?? pick()
        const name = Endpoint.format(endpoint)
        const attempt = Effect.flatMap(clientFor(endpoint), (client) =>
          Effect.timeoutOrElse(use(client), {
            duration: answerMillisMax,
            orElse: () =>
              Effect.fail(new ConnectionLost({ endpoint: name, cause: "no answer in time" }))
          })
        )
        return Effect.tapError(attempt, (failure) =>
          isNodesFault(failure) ? avoid(name) : Effect.void
        )
      })
  }
})
