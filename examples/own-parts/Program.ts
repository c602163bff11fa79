/**
 * Clients write while the log switches from plaintext to ciphertext. The program depends only on the node's
 * services, so it does not know which parts of the node are custom.
 */
import * as Effect from "effect/Effect"
import { Cutover, EncryptionAdmin, KvStore } from "../../src/index.ts"

const clientCount = 8
const writesPerClient = 25

const client = Effect.fnUntraced(function* (name: number) {
  const store = yield* KvStore
  for (let number = 0; number < writesPerClient; number++) {
    yield* store.put(Buffer.from(`client-${name}/${number}`), Buffer.from("written"))
  }
})

export const program = Effect.gen(function* () {
  const store = yield* KvStore
  yield* (yield* EncryptionAdmin).enableStorageEnvelope
  const clients = Array.from({ length: clientCount }, (_, name) => client(name))
  const cutOver = Effect.flatMap(Cutover, ({ enableRaftEnvelope }) => enableRaftEnvelope)
  const [cutoverResult] = yield* Effect.all([cutOver, ...clients], { concurrency: "unbounded" })
  const span = { _tag: "Prefix", prefix: Buffer.from("client-") } as const
  const { entries } = yield* store.range({ span, limit: clientCount * writesPerClient + 1 })
  return { ...cutoverResult, writeCount: entries.length }
})
