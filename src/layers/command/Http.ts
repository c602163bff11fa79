/**
 * `sealog http`: the key-value store over HTTP and JSON, for programs on this machine.
 *
 * It says where it listens in one line, as `serve` does. Proof: `test/e2e/HttpGateway.test.ts`.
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
    tokens: Client.given(
      Flag.String("tokens").pipe(
        Flag.withMetavar("FILE"),
        Flag.withDescription(
          "Who may ask: a line `NAME TOKEN` for each, with `read` behind it for those who may only read. Without it one token is made, and printed"
        )
      )
    ),
    hostNames: Flag.String("host-name").pipe(
      Flag.withMetavar("NAME"),
      Flag.withDescription(
        "By which name a proxy passes requests on, if it keeps that of the client; may be given several times"
      ),
      Flag.atLeast(0)
    ),
    ...Client.flags
  },
  Effect.fnUntraced(function* ({ hostNames, listen, tokens: path, ...given }) {
    const [HttpTokens, KvHttpServer] = yield* Effect.promise(() =>
      Promise.all([import("../http/Tokens.ts"), import("../http/KvHttpServer.ts")])
    )
    const drawn = HttpTokens.draw()
    const tokens =
      path === undefined ? [HttpTokens.make("printed", drawn)] : yield* HttpTokens.read(path)
    const client = yield* Client.services(given)
    const bound = yield* Effect.provideContext(
      KvHttpServer.serve({ hostNames, listen, tokens }),
      client
    )
    const url = `http://${Endpoint.format(bound)}`
    const isPrinted = path === undefined
    yield* Output.answer({
      json: { url, ...(isPrinted ? { token: drawn } : {}) },
      text: [
        `serving ${url}/v1, described at ${url}/openapi.json`,
        ...(isPrinted ? [`token for this run: ${drawn}`] : [])
      ].join("\n")
    })
    return yield* Effect.never
  }, Effect.scoped)
).pipe(Command.withDescription("Serve the key-value store over HTTP and JSON, on this machine"))
