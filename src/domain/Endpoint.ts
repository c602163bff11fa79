/**
 * The address at which a node listens or is reached: `HOST:PORT`, with IPv6 hosts in brackets.
 *
 * This module does no DNS lookups. The parser rejects special characters in a host name, because addresses
 * appear in commands that people copy into a shell.
 *
 * A node that listens on loopback may skip authentication, so {@link isLoopback} must never be true for a
 * remote address.
 * Proof: `test/domain/Endpoint.test.ts`.
 */

/** A network address, such as `{ host: "n1.example", port: 7170 }`. */
export interface Endpoint {
  /** A host name or an IP address, without brackets. */
  readonly host: string
  /** The TCP port. In a listen address, 0 selects any free port. */
  readonly port: number
}

const shape = /^(?:\[([0-9a-fA-F:.]+)\]|([^:[\]\s]+)):(\d{1,5})$/

/** Matches a host name. The name and its port must fit in the 255 bytes that are reserved for an address. */
const hostName = /^\w[\w.-]{0,248}$/
const ipv6LengthMax = 45
/** Matches an internationalised name, which DNS stores in an ASCII form. */
const letters = /^[\p{L}\p{M}\p{N}.-]+$/u

/** Returns `undefined` if the text is not `HOST:PORT`. Converts an internationalised name to ASCII. */
export function parse(text: string): Endpoint | undefined {
  const endpoint = parseStored(text)
  if (endpoint === undefined) return undefined
  const { host, port } = endpoint
  if (host.includes(":")) return host.length <= ipv6LengthMax ? endpoint : undefined
  if (hostName.test(host)) return endpoint
  const ascii = letters.test(host) ? URL.parse(`http://${host}`)?.hostname : undefined
  return ascii !== undefined && hostName.test(ascii) ? { host: ascii, port } : undefined
}

/**
 * Parses a stored address. Unlike {@link parse}, this function allows special characters in the host, because
 * an address that an earlier release stored may contain such characters.
 */
export function parseStored(text: string): Endpoint | undefined {
  const [, bracketed, plain, digits] = shape.exec(text) ?? []
  const host = bracketed ?? plain
  const port = Number(digits)
  if (host === undefined || !(port <= 0xffff)) return undefined
  return { host, port }
}

export const format = ({ host, port }: Endpoint): string =>
  host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`

/** Returns true for 127.0.0.0/8, `::1` and the name `localhost`. */
export const isLoopback = ({ host }: Endpoint): boolean =>
  host === "localhost" || host === "::1" || /^127(\.(25[0-5]|2[0-4]\d|1?\d?\d)){3}$/.test(host)

/** Returns true for a wildcard address, which a node can listen on but a peer cannot dial. */
export const isEveryInterface = ({ host }: Endpoint): boolean => host === "0.0.0.0" || host === "::"

/**
 * Returns the address to bind. The name `localhost` becomes 127.0.0.1, so that the bound address does not
 * depend on how the machine resolves names.
 */
export const toBind = (endpoint: Endpoint): Endpoint =>
  endpoint.host === "localhost" ? { ...endpoint, host: "127.0.0.1" } : endpoint
