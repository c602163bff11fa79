/** The HTTP gateway in the test's process, with a client that sends each URL exactly as it is given. */
import { type IncomingHttpHeaders, request } from "node:http"
import * as Effect from "effect/Effect"
import * as KvHttpServer from "../../src/layers/http/KvHttpServer.ts"
import * as Tokens from "../../src/layers/http/Tokens.ts"

export const token = "a-token-of-one-program"

export interface Reply {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** The JSON body. For a watch, it is the data of the first event with changes. */
  // biome-ignore lint/suspicious/noExplicitAny: each test checks the shape that it expects
  readonly body: any
}

/** Sends `METHOD PATH`. A body that is neither text nor bytes is sent as JSON. */
export type Ask = (line: string, body?: unknown, headers?: Record<string, string>) => Promise<Reply>

export const askAt =
  (port: number): Ask =>
  (line, body, extraHeaders) =>
    new Promise((resolve, reject) => {
      const [method, path] = line.split(" ")
      const headers = { authorization: `Bearer ${token}`, ...extraHeaders }
      const isRaw = typeof body === "string" || body instanceof Uint8Array
      request({ host: "127.0.0.1", port, method, path, headers, agent: false }, (response) => {
        let text = ""
        const finish = (json: string) => {
          const content = json.startsWith("{") ? JSON.parse(json) : json
          resolve({ status: response.statusCode!, headers: response.headers, body: content })
          response.destroy()
        }
        response.setEncoding("utf8").on("end", () => finish(text))
        response.on("data", (piece: string) => {
          text += piece
          const event = piece.includes("\n") && /id: \d+\ndata: ([^\n]*)\n\n/.exec(text)
          if (event) finish(event[1]!)
        })
      })
        .on("error", reject)
        .end(isRaw ? body : JSON.stringify(body))
    })

/** Serves until the scope closes. */
export const servedGateway = (options: Partial<KvHttpServer.Options> = {}) =>
  Effect.map(
    KvHttpServer.serve({
      listen: { host: "127.0.0.1", port: 0 },
      hostNames: [],
      tokens: [Tokens.make("one", token)],
      ...options
    }),
    ({ port }) => ({ ask: askAt(port), url: `http://127.0.0.1:${port}` })
  )
