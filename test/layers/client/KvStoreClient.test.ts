/** The client's key-value store passes the store contract over a real socket. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { describeKvStore } from "../../contracts/KvStore.ts"
import { servedNode } from "../../support/ServedNode.ts"

describeKvStore(
  "KvStore of a client",
  Effect.gen(function* () {
    const { address } = yield* servedNode
    const client = yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
    return Context.get(client, KvStore)
  })
)
