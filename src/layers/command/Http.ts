/**
 * `sealog http`: serves the key-value store over HTTP and JSON to programs on this machine.
 *
 * The command prints its URL once it is ready for requests.
 * Proof: `test/e2e/HttpGateway.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as Client from "./Client.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"

export const command = Command.make(
  "http",
  {
    listen: Flags.localListen(7080),
    tokens: Flags.optionalText(
      "tokens",
      "FILE",
      "File with one `NAME TOKEN` line per client; a line `NAME TOKEN read` gives read-only access. Default: generate one token and print it"
    ),
    hostNames: Flag.String("host-name").pipe(
      Flag.withMetavar("NAME"),
      Flag.withDescription(
        "Host name to accept, for a proxy that forwards the client's Host header; can be repeated"
      ),
      Flag.atLeast(0)
    ),
    needsTicketScope: Flags.toggle(
      "tickets-need-scope",
      "Refuse a ticket for every key, which has the prefix `*`"
    ),
    ...Client.flags
  },
  Effect.fnUntraced(function* ({ hostNames, listen, needsTicketScope, tokens: path, ...options }) {
    const [HttpTokens, KvHttpServer] = yield* Effect.promise(() =>
      Promise.all([import("../http/Tokens.ts"), import("../http/KvHttpServer.ts")])
    )
    const randomToken = HttpTokens.draw()
    const tokens =
      path === undefined ? [HttpTokens.make("printed", randomToken)] : yield* HttpTokens.read(path)
    const client = yield* Client.services(options)
    const address = yield* Effect.provideContext(
      KvHttpServer.serve({ hostNames, listen, needsTicketScope, tokens }),
      client
    )
    const url = `http://${Endpoint.format(address)}`
    const isPrinted = path === undefined
    yield* Output.answer({
      json: { url, ...(isPrinted ? { token: randomToken } : {}) },
      text: [
        `serving ${url}/v1, described at ${url}/openapi.json`,
        ...(isPrinted ? [`token for this run: ${randomToken}`] : [])
      ].join("\n")
    })
    return yield* Effect.never
  }, Effect.scoped)
).pipe(Command.withDescription("Serve the key-value store over HTTP and JSON, on this machine"))
