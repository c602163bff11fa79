/** The store of a memory node, whose transactions and ranges a test can fail, delay or observe. */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { memoryNode } from "./MemoryNode.ts"
import { ready } from "./NodeCalls.ts"

/** Calls through `context` go to the current `hooks`; calls to `store` bypass them. */
export const interceptedStore = Effect.gen(function* () {
  const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk() }))
  yield* Effect.provideContext(ready, node)
  const store = Context.get(node, KvStore)
  const hooks = { txn: store.txn, range: store.range }
  // The time-outs of the store stay on this clock, even if a caller has its own.
  const withClock = Effect.provideService(Clock.Clock, yield* Clock.Clock)
  const context = Context.add(node, KvStore, {
    ...store,
    txn: (options) => Effect.suspend(() => withClock(hooks.txn(options))),
    range: (options) => Effect.suspend(() => withClock(hooks.range(options)))
  })
  const keysUnder = Effect.fnUntraced(function* (prefix: string) {
    const span = { _tag: "Prefix", prefix: Buffer.from(prefix) } as const
    const keys: Array<string> = []
    let continuation: Uint8Array | undefined
    do {
      const page = yield* store.range({ span, limit: 1_000, continuation })
      keys.push(...page.entries.map(({ key }) => Buffer.from(key).toString()))
      continuation = page.continuation
    } while (continuation !== undefined)
    return keys
  })
  /** Runs `action` once, before the transaction with this number; the next transaction is number 1. */
  const beforeTxn = (number: number, action: Effect.Effect<unknown, unknown>) => {
    let count = 0
    hooks.txn = (options) =>
      Effect.andThen(++count === number ? Effect.orDie(action) : Effect.void, store.txn(options))
  }
  return { beforeTxn, context, hooks, keysUnder, store }
})
