/** The program with the callers of a Sealog cluster. They use the default client. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../src/services/requests/KvStore.ts"
import * as Callers from "./Callers.ts"
import * as CallersProcess from "./CallersProcess.ts"

const client = Layer.fresh(SealogClient.layer({ endpoints: process.argv.slice(2) }))

await CallersProcess.serve(
  Effect.map(Layer.build(client), (context) => {
    const store = Context.get(context, KvStore)
    const get = (stale: boolean) => Effect.suspend(() => store.get(Callers.anyKey(), { stale }))
    return { put: Callers.puttingTo(store), get: get(false), stale: get(true) }
  })
)
