/** Connections from a hostile or broken client: sends arbitrary bytes and records how the server reacts. */
import { readdirSync, readFileSync, readlinkSync } from "node:fs"
import { connect, createServer, type Socket } from "node:net"
import * as Effect from "effect/Effect"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import type * as Endpoint from "../../src/domain/Endpoint.ts"

export interface Conversation {
  /** All bytes received from the server. */
  readonly heard: Buffer
  readonly hungUp: boolean
}

interface Options {
  readonly pieces: ReadonlyArray<Uint8Array>
  /** Sent after the server's first response. */
  readonly onceAnswered?: ReadonlyArray<Uint8Array>
  /** Half-closes the connection after sending. By default the client stays connected and silent. */
  readonly ends?: boolean
  /** When the client disconnects. By default it waits for the server to close the connection. */
  readonly leaves?: "afterSending" | "afterFirstAnswer"
}

/** Runs one connection until it closes. Dies if it is still open after `hangMillis`. */
export const conversation = (
  to: Endpoint.Endpoint,
  { ends, leaves, onceAnswered, pieces }: Options
) =>
  Effect.callback<Conversation>((resume) => {
    const chunks: Array<Buffer> = []
    const socket = connect(to)
    let hungUp = true
    const leave = () => {
      hungUp = false
      socket.destroy()
    }
    socket.on("error", () => {})
    socket.on("data", (bytes) => {
      if (chunks.length === 0 && onceAnswered !== undefined) {
        void sendAll(socket, onceAnswered).then(() => leaves === "afterSending" && leave())
      }
      chunks.push(bytes)
      if (leaves === "afterFirstAnswer") leave()
    })
    socket.on("close", () => resume(Effect.succeed({ heard: Buffer.concat(chunks), hungUp })))
    socket.on("connect", () => {
      void sendAll(socket, pieces).then(() => {
        if (onceAnswered !== undefined) return
        if (leaves === "afterSending") leave()
        else if (ends === true) socket.end()
      })
    })
    return Effect.sync(() => socket.destroy())
  }).pipe(
    Effect.timeoutOrElse({
      duration: hangMillis,
      orElse: () => Effect.die(new Error("the connection was neither refused nor closed"))
    })
  )

/** Sends each piece after the previous one is flushed, so that it usually travels in its own packet. */
async function sendAll(socket: Socket, pieces: ReadonlyArray<Uint8Array>): Promise<void> {
  socket.setNoDelay(true)
  for (const piece of pieces) {
    if (socket.destroyed) return
    // The callback also runs, with an error, if the socket closes first.
    await new Promise<void>((resolve) => void socket.write(piece, () => resolve()))
  }
}

/** Runs `through` with the address of a proxy to `to`, and returns the bytes that clients sent. */
export const recorded = <A, E, R>(
  to: Endpoint.Endpoint,
  through: (address: Endpoint.Endpoint) => Effect.Effect<A, E, R>
) =>
  Effect.gen(function* () {
    const sent: Array<Buffer> = []
    const server = createServer((client) => {
      const node = connect(to)
      client.on("data", (bytes) => sent.push(bytes)).on("error", () => node.destroy())
      node.on("error", () => client.destroy())
      client.pipe(node).pipe(client)
    })
    const port = yield* Effect.callback<number>((resume) => {
      server.listen(0, "127.0.0.1", () => {
        const address = server.address()
        resume(Effect.succeed(typeof address === "object" ? (address?.port ?? 0) : 0))
      })
    })
    yield* Effect.ensuring(
      through({ host: "127.0.0.1", port }),
      Effect.sync(() => server.close())
    )
    return Buffer.concat(sent)
  })

/** Returns the number of sockets that the process has open, or `undefined` if `/proc` does not show it. */
export function socketsOf(pid: number): number | undefined {
  const folder = `/proc/${pid}/fd`
  try {
    return readdirSync(folder).filter((name) => targetOf(`${folder}/${name}`).startsWith("socket:"))
      .length
  } catch {
    return undefined
  }
}

function targetOf(path: string): string {
  try {
    return readlinkSync(path)
  } catch {
    return ""
  }
}

/** Returns the resident memory of the process in bytes, or `undefined` if `/proc` does not show it. */
export function memoryOf(pid: number): number | undefined {
  try {
    const kibibytes = /^VmRSS:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]
    return kibibytes === undefined ? undefined : Number(kibibytes) * 1024
  } catch {
    return undefined
  }
}
