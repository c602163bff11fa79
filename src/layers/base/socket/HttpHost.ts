/**
 * Checks the `Host` header of a request, to prevent DNS rebinding.
 *
 * An attacker can point a web page's domain at this machine, which lets the page read this server's
 * responses. A request from that page always has the attacker's domain in its `Host` header. So a request
 * whose `Host` is an IP address cannot be part of this attack.
 * Proof: `HttpHost.test.ts`.
 */
import { isIP } from "node:net"
import * as Endpoint from "../../../domain/Endpoint.ts"

/**
 * Returns true if the request must be rejected. Allowed hosts are IP addresses, `localhost` and `hostNames`.
 * A request without a `Host` header is accepted, because it cannot come from a web page: browsers always send
 * that header.
 */
export function isForeignName(
  host: string | undefined,
  hostNames: ReadonlyArray<string> = []
): boolean {
  if (host === undefined) return false
  const name = /^(\[[^\]]+\]|[^:]*)(:\d+)?$/
    .exec(host)?.[1]
    ?.replace(/^\[|\]$/g, "")
    .toLowerCase()
  if (name === undefined) return true
  const isLocal = isIP(name) !== 0 || Endpoint.isLoopback({ host: name, port: 0 })
  return !isLocal && !hostNames.some((hostName) => hostName.toLowerCase() === name)
}
