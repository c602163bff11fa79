/**
 * Warns if the host name in a listen address means loopback.
 *
 * Proof: `test/layers/base/socket/NameLookup.test.ts`.
 */
import { isIP } from "node:net"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../../domain/Endpoint.ts"
import * as UrgentWarning from "../runtime/UrgentWarning.ts"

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
