/**
 * Limits the connections of an HTTP server, so that one client cannot lock others out with idle connections.
 *
 * By default, Node.js refuses new connections at its limit. This module closes the longest-idle connection
 * instead, so a health probe is answered even if another client holds many connections.
 * Proof: `HttpConnections.test.ts`.
 */
import type { IncomingMessage, Server, ServerOptions, ServerResponse } from "node:http"
import type { Socket } from "node:net"

/** The time limit for a whole request. `LoopbackServer` waits longer for a body that still arrives. */
const bodyMillisMax = 55_000
const headMillisMax = 10_000

/** Returns server options that close a connection whose headers or whole request do not arrive in time. */
export const timeoutsOf = (headMillis: number, requestMillis: number) =>
  ({
    headersTimeout: headMillis,
    requestTimeout: requestMillis,
    connectionsCheckingInterval: Math.min(1_000, headMillis)
  }) satisfies ServerOptions

export const timeouts = timeoutsOf(headMillisMax, bodyMillisMax)

/** Returns a whole response that you can write to a socket before you close it. */
export function lastResponse(
  status: string,
  failure: { readonly error: string; readonly message: string }
): string {
  const body = `${JSON.stringify(failure)}\n`
  const length = Buffer.byteLength(body)
  return `HTTP/1.1 ${status}\r\ncontent-type: application/json\r\ncontent-length: ${length}\r\nconnection: close\r\n\r\n${body}`
}

export interface Limits {
  readonly countMax: number
  /**
   * Decides what happens at the limit if every connection is busy: `true` closes the oldest connection, and
   * `false` closes the new one. Pass `true` if the server answers every request without delay. On such a
   * server, a busy connection belongs to a client that has stopped reading.
   */
  readonly answersAtOnce: boolean
}

export interface Connection {
  readonly socket: Socket
  /** The responses that have not left yet, in the order of their requests. */
  readonly responses: Set<ServerResponse>
}

export interface Tracker {
  /** Returns the open connections. */
  readonly connections: () => ReadonlyArray<Connection>
  /** Marks a connection as busy. A server that handles `checkContinue` must call it for that event too. */
  readonly noteRequest: (request: IncomingMessage, response: ServerResponse) => void
}

/** Identifies a connection by its remote address, which is the same for a TCP socket and its TLS wrapper. */
const nameOf = ({ remoteAddress, remotePort }: Socket): string => `${remoteAddress} ${remotePort}`

/** Installs the limit. Call it before the server starts to listen. */
export function limit(server: Server, { answersAtOnce, countMax }: Limits): Tracker {
  /** The connections are ordered by idle time, longest first. */
  const connections = new Map<string, Connection>()

  const makeRoom = () => {
    if (connections.size < countMax) return true
    const all = [...connections.values()]
    const oldest = all.find(({ responses }) => responses.size === 0) ?? (answersAtOnce && all[0])
    if (!oldest) return false
    connections.delete(nameOf(oldest.socket))
    oldest.socket.destroy()
    return true
  }

  server.prependListener("connection", (socket: Socket) => {
    if (!makeRoom()) {
      socket.destroy()
      return
    }
    const name = nameOf(socket)
    const connection = { socket, responses: new Set<ServerResponse>() }
    connections.set(name, connection)
    socket.once("close", () => {
      if (connections.get(name) === connection) connections.delete(name)
    })
  })
  const noteRequest: Tracker["noteRequest"] = ({ socket }, response) => {
    const name = nameOf(socket)
    const connection = connections.get(name)
    if (connection === undefined) return
    connection.responses.add(response)
    response.once("close", () => {
      connection.responses.delete(response)
      if (connections.get(name) !== connection) return
      connections.delete(name)
      connections.set(name, connection)
    })
  }
  server.prependListener("request", noteRequest)
  return { connections: () => [...connections.values()], noteRequest }
}
