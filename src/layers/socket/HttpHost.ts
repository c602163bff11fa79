/**
 * Checks the `Host` header of a request, to prevent DNS rebinding.
 *
 * The owner of a web page can point its domain at this machine, and the page can then read the responses for
 * that domain. A request that names an IP address cannot come from such a page. Proof: `HttpHost.test.ts`.
 */
import { isIP } from "node:net"
import * as Endpoint from "../../domain/Endpoint.ts"

/**
 * Returns true unless the host is an IP address, `localhost`, or one of `hostNames`. A request without the
 * header is accepted, because browsers always send it.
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
