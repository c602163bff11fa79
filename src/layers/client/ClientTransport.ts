/**
 * The connections from one client to its nodes. All services of that client share these connections.
 *
 * Proof: `test/layers/server/rpc/KvFrames.test.ts`, `test/layers/client/SealogClient.test.ts`.
 */
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Limits from "../../domain/Limits.ts"
import * as AccessFile from "../../domain/membership/access/AccessFile.ts"
import type { EndpointUnreachable } from "../../domain/server/api/Errors.ts"
import type * as Target from "../../domain/server/api/Target.ts"
import * as Endpoints from "./Endpoints.ts"
import * as LeaderWay from "./LeaderWay.ts"

export interface Options extends Pick<Endpoints.Options, "credentials" | "startMillis"> {
  readonly endpoints: ReadonlyArray<Target.Target>
  /** How long a request is retried. */
  readonly deadlineMillis: number
}

/**
 * A client's connections to its nodes. Procedures such as `changeKek` require this service, and
 * `SealogClient.layer` provides it. You do not need to use the service directly.
 */
export class ClientTransport extends Context.Service<
  ClientTransport,
  {
    /** The connections, which all services of the client share. */
    readonly way: Endpoints.Sender
    /** Carries writes and linearizable gets to the leader. If it is absent, they use `way`. */
    readonly leaderWay?: Endpoints.Sender
    /** How long a request is retried. */
    readonly deadlineMillis: number
  }
>()("sealog/ClientWay") {}

/** Converts the option `deadline`. Returns `undefined` unless it is a finite duration, and not negative. */
export function deadlineMillisOf(
  deadline: Duration.Input = Limits.retryMillisDefault
): number | undefined {
  const millis = Option.match(Duration.fromInput(deadline), {
    onNone: () => Number.NaN,
    onSome: Duration.toMillis
  })
  // Effect converts NaN to a duration of zero, so a NaN must be detected in the unconverted `deadline`.
  return Number.isNaN(deadline) || !Number.isFinite(millis) || millis < 0 ? undefined : millis
}

function adviceAfter(startMillis: number | undefined, waitMillis: number): string {
  if (startMillis !== undefined)
    return `the client has waited for its \`deadline\` of ${startMillis} ms`
  return waitMillis === 0
    ? "to wait for a node that starts later, pass the option `deadline`"
    : `the client has waited for ${waitMillis / 1_000} s, the \`waitSeconds\` of its access file`
}

/** Connects to the first node that answers, or fails. */
export const layer = ({
  credentials,
  deadlineMillis,
  endpoints,
  startMillis
}: Options): Layer.Layer<ClientTransport, EndpointUnreachable> =>
  Layer.effect(
    ClientTransport,
    Effect.gen(function* () {
      const way = yield* Endpoints.make(endpoints, {
        absenceAdvice: adviceAfter(startMillis, AccessFile.waitMillisAt(credentials, endpoints)),
        credentials,
        deadlineMillis,
        startMillis
      })
      const leaderWay = yield* LeaderWay.make(way, endpoints, { credentials })
      return { way, leaderWay, deadlineMillis }
    })
  )
