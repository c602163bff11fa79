/**
 * `sealog ui`: a page that shows a cluster as it is, for a browser on this machine.
 *
 * Its first line is the address to open. Proof: `test/e2e/Ui.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as CommandClient from "./Client.ts"
import * as CommandFlags from "./Flags.ts"
import * as CommandOutput from "./Output.ts"

export const command = Command.make(
  "ui",
  { listen: CommandFlags.localListen(0), ...CommandClient.flags },
  Effect.fnUntraced(function* ({ listen, ...given }) {
    const [ClusterWatch, UiServer] = yield* Effect.promise(() =>
      Promise.all([import("../http/ClusterWatch.ts"), import("../http/UiServer.ts")])
    )
    const client = yield* CommandClient.connect(given)
    const connectTo = (endpoint: string) => CommandClient.connectTo(given, endpoint)
    const watch = yield* ClusterWatch.make({ client, connectTo })
    const isJson = yield* CommandOutput.Json
    yield* UiServer.serve({
      listen,
      client,
      watch,
      tell: (url) => CommandOutput.line(isJson ? JSON.stringify({ url }) : `open ${url}`)
    })
    return yield* Effect.never
  }, Effect.scoped)
).pipe(Command.withDescription("Serve a page that shows the cluster, to a browser on this machine"))
