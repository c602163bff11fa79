/**
 * Where a client connects to a node: a network address, or the Unix socket in the node's data directory.
 *
 * Proof: `Target.test.ts`.
 */
import * as Endpoint from "../../Endpoint.ts"

export interface LocalSocket {
  readonly path: string
}

export type Target = Endpoint.Endpoint | LocalSocket

export const isLocalSocket = (target: Target): target is LocalSocket => "path" in target

export const format = (target: Target): string =>
  isLocalSocket(target) ? target.path : Endpoint.format(target)

/** Parses `HOST:PORT`, or a path that contains a slash. Returns `undefined` for anything else. */
export function parse(text: string): Target | undefined {
  if (text.includes("/")) return { path: text }
  const endpoint = Endpoint.parse(text)
  return endpoint !== undefined && endpoint.port > 0 ? endpoint : undefined
}

/**
 * Parses an address from a user. `http://HOST:PORT` is accepted as another form of `HOST:PORT`. Other
 * URLs are rejected, including `https://`. A user could take `https://` to mean that TLS is on, but only an
 * access file turns on TLS.
 */
export const ofInput = (text: string): Target | undefined => {
  if (!/^[a-z][a-z\d+.-]*:\/\//i.test(text)) return parse(text)
  const address = /^http:\/\/([^/]+)\/?$/i.exec(text)?.[1]
  return address === undefined ? undefined : parse(address)
}
