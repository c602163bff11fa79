/**
 * Keeps a client in one cluster, whatever answers at its addresses later.
 *
 * Proof: `test/layers/http/UiActions.test.ts`.
 */
import * as Effect from "effect/Effect"
import { EndpointUnreachable } from "../../domain/server/api/Errors.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import * as Connection from "../base/wire/Connection.ts"

export type Open = typeof Connection.open

const answerMillisMax = 5_000

/** Opens a connection only to a node of this cluster. A connection never reopens, so one check is enough. */
export const open =
  (id: string | undefined): Open =>
  (endpoint, ...rest) =>
    Effect.tap(Connection.open(endpoint, ...rest), ({ answers, ask }) => {
      const unreachable = (cause: string) => new EndpointUnreachable({ endpoint, cause })
      const check = ask((rpc) => rpc.AdminStatus()).pipe(
        Effect.mapError(({ message }) => unreachable(message)),
        Effect.filterOrFail(
          ({ clusterId }) => clusterId === id,
          () => unreachable("the node belongs to another cluster")
        )
      )
      const orElse = () => Effect.fail(unreachable("the node has not named its cluster in time"))
      return Effect.andThen(
        answers,
        RunningClock.timeoutOrElse(check, { duration: answerMillisMax, orElse })
      )
    })
