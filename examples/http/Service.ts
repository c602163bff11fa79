/**
 * An HTTP counter that keeps its state in a Sealog node: `GET /visits/NAME` and `POST /visits/NAME`.
 * `POST /encrypt` starts encrypting the log while the service keeps serving requests.
 *
 * It depends only on services, so it runs unchanged on a single node, on a cluster member and in memory.
 */
import * as Effect from "effect/Effect"
import * as HttpRouter from "effect/http/HttpRouter"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Layer from "effect/Layer"
import * as Schema from "effect/Schema"
import { Cutover, EncryptionAdmin, KvStore } from "../../src/index.ts"

const Named = Schema.Struct({ name: Schema.String })
const keyOf = ({ name }: typeof Named.Type) => Buffer.from(`visits/${name}`)

const read = Effect.gen(function* () {
  const store = yield* KvStore
  const entry = yield* store.get(keyOf(yield* HttpRouter.schemaPathParams(Named)))
  return yield* HttpServerResponse.json({ visits: Number(entry?.value ?? 0) })
})

/** Increments with compare-and-set. If two visits race, the loser retries. */
const visit = Effect.gen(function* () {
  const store = yield* KvStore
  const key = keyOf(yield* HttpRouter.schemaPathParams(Named))
  for (;;) {
    const entry = yield* store.get(key)
    const visits = Number(entry?.value ?? 0) + 1
    const unchanged =
      entry === undefined
        ? ({ _tag: "Exists", key, exists: false } as const)
        : ({ _tag: "Revision", key, operator: "equal", revision: entry.revision } as const)
    const { succeeded } = yield* store.txn({
      compares: [unchanged],
      onSuccess: [{ _tag: "Put", key, value: Buffer.from(`${visits}`) }],
      onFailure: []
    })
    if (succeeded) return yield* HttpServerResponse.json({ visits })
  }
})

const encrypt = Effect.gen(function* () {
  yield* (yield* EncryptionAdmin).enableStorageEnvelope
  const { barrierClosedMillis, cutoverIndex } = yield* (yield* Cutover).enableRaftEnvelope
  return yield* HttpServerResponse.json({ sealedAbove: cutoverIndex, barrierClosedMillis })
})

export const routes = Layer.mergeAll(
  HttpRouter.add("GET", "/visits/:name", read),
  HttpRouter.add("POST", "/visits/:name", visit),
  HttpRouter.add("POST", "/encrypt", encrypt)
)
