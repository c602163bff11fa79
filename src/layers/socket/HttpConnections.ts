/**
 * Limits on the connections of an HTTP server, so that nobody locks the others out by holding them.
 *
 * Node would refuse the newest connection. Here it takes the place of the one that has been idle for longest,
 * so a probe is answered however many connections somebody holds. Proof: `HttpConnections.test.ts`.
 */
import type { IncomingMessage, Server, ServerOptions, ServerResponse } from "node:http"
import type { Socket } from "node:net"

/** Longer than a body of 8 MiB takes from a proxy. */
const bodyMillisMax = 60_000
const headMillisMax = 10_000

/** Options of the server: after that time without a whole head, or request, it closes a connection. */
export const timeoutsOf = (headMillis: number, requestMillis: number) =>
  ({
    headersTimeout: headMillis,
    requestTimeout: requestMillis,
    connectionsCheckingInterval: Math.min(1_000, headMillis)
  }) satisfies ServerOptions

export const timeouts = timeoutsOf(headMillisMax, bodyMillisMax)

export interface Limits {
  readonly countMax: number
  /**
   * Where every request is answered at once, a client with a request under way does not read its answer, and
   * its connection can be closed as well. Elsewhere the newest is closed if all others have requests under
   * way.
   */
  readonly answersAtOnce: boolean
}

interface Connection {
  readonly socket: Socket
  /** Requests that are not answered yet. */
  requestCount: number
}

/** The same for a TCP socket and the TLS socket that wraps it. */
const nameOf = ({ remoteAddress, remotePort }: Socket): string => `${remoteAddress} ${remotePort}`

/** For a server that does not listen yet. */
export function limit(server: Server, { answersAtOnce, countMax }: Limits): void {
  /** The one that has been idle for longest first. */
  const connections = new Map<string, Connection>()

  const makeRoom = () => {
    if (connections.size < countMax) return true
    const all = [...connections.values()]
    const oldest = all.find(({ requestCount }) => requestCount === 0) ?? (answersAtOnce && all[0])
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
    const connection = { socket, requestCount: 0 }
    connections.set(name, connection)
    socket.once("close", () => {
      if (connections.get(name) === connection) connections.delete(name)
    })
  })
  server.prependListener("request", ({ socket }: IncomingMessage, answer: ServerResponse) => {
    const name = nameOf(socket)
    const connection = connections.get(name)
    if (connection === undefined) return
    connection.requestCount += 1
    answer.once("close", () => {
      connection.requestCount -= 1
      if (connections.get(name) !== connection) return
      connections.delete(name)
      connections.set(name, connection)
    })
  })
}
