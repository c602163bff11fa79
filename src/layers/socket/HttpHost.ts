/**
 * By which name a request has come, as its `Host` header says.
 *
 * The owner of a web page can give its name the address of this machine, and the page then reads what is
 * answered to that name. A request by address comes from no such page. Proof: `HttpHost.test.ts`.
 */
import { isIP } from "node:net"
import * as Endpoint from "../../domain/Endpoint.ts"

/**
 * Neither an address, nor `localhost`, nor one of the known names. Browsers always send the header; a request
 * without it is accepted.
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
  return !isLocal && !hostNames.some((known) => known.toLowerCase() === name)
}
