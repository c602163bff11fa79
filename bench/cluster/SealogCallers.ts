/** The program with the callers of a Sealog cluster. They use the default client. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import * as Callers from "./Callers.ts"
import * as CallersProcess from "./CallersProcess.ts"

await CallersProcess.serve((endpoints) =>
  Effect.map(Layer.build(SealogClient.layer({ endpoints })), (context) => (keyCount) => {
    const store = Context.get(context, KvStore)
    const get = (stale: boolean) =>
      Effect.suspend(() => store.get(Callers.anyKey(keyCount), { stale }))
    return { put: Callers.putting(store.put, keyCount), get: get(false), stale: get(true) }
  })
)
