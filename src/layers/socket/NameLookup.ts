/**
 * Handles the problems of listening on a host name: the name does not resolve yet, or it means loopback.
 *
 * After a power cut, a machine may be up before its resolver. A short resolver outage must not keep the node
 * from starting. The retries stop after a minute.
 * Proof: `test/layers/socket/NameLookup.test.ts`.
 */
import { isIP } from "node:net"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import type { ListenFailure } from "../../domain/api/Errors.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as UrgentWarning from "../runtime/UrgentWarning.ts"

const pauseMillis = 1_000
/**
 * How long to retry. If all retries fail, the process exits with a code that makes a service manager restart
 * it.
 */
const waitMillisMax = 60_000

/** Returns true if the resolver reported a temporary failure. */
export const isForNow = ({ cause }: ListenFailure): boolean => cause.includes("EAI_AGAIN")

/** Retries for a minute while name resolution fails temporarily, and logs each failure. */
export const awaited = <A, R>(
  listening: Effect.Effect<A, ListenFailure, R>
): Effect.Effect<A, ListenFailure, R> => {
  const logRetry = (failure: ListenFailure) =>
    isForNow(failure) ? Effect.logWarning(`${failure.message}; retrying`) : Effect.void
  return listening.pipe(
    Effect.tapError(logRetry),
    Effect.retry({
      while: isForNow,
      schedule: Schedule.spaced(pauseMillis),
      times: waitMillisMax / pauseMillis
    })
  )
}

/** The flags that set a port's local address, and the address that others use. */
const flags = {
  peer: { listen: "--peer-listen", advertise: "--peer-advertise" },
  client: { listen: "--listen", advertise: "--advertise" }
} as const

/**
 * Warns if a host name other than `localhost` was bound to a loopback address. Debian and Ubuntu map a
 * machine's own name to 127.0.1.1.
 */
export const warnOfLoopback = (
  kind: keyof typeof flags,
  { host }: Endpoint.Endpoint,
  bound: Endpoint.Endpoint
): Effect.Effect<void> => {
  const isLocalhost = host.toLowerCase() === "localhost"
  if (isLocalhost || isIP(host) !== 0 || !Endpoint.isLoopback(bound)) return Effect.void
  const { advertise, listen } = flags[kind]
  return UrgentWarning.log(
    `the host name ${host} resolves to the loopback address ${bound.host}, so other machines cannot reach this node's ${kind} port. Map the name to this machine's network address in /etc/hosts, or pass ${listen} 0.0.0.0:${bound.port} ${advertise} ${host}:${bound.port}`
  )
}
