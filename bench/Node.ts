/** A node to measure. It is the node that programs embed, in a directory that is removed with the scope. */
import { randomBytes } from "node:crypto"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TemporaryDirectory from "../scripts/processes/TemporaryDirectory.ts"
import type { NodeName } from "../src/domain/Ids.ts"
import * as KekProviderMemory from "../src/layers/encryption/keys/KekProviderMemory.ts"
import * as Sealog from "../src/layers/node/Sealog.ts"
import { NodeStatus } from "../src/services/node/NodeStatus.ts"
import { KvStore } from "../src/services/store/KvStore.ts"

/** `plain` encrypts nothing. `sealed` encrypts values, key names and the log from the start. */
export type Mode = "plain" | "sealed"

export interface Measured {
  readonly mode: Mode
  readonly kv: KvStore["Service"]
  /** The number of log entries. Each batch is one entry and one sync, so this also counts the syncs. */
  readonly entryCount: () => number
}

export const open = Effect.fnUntraced(function* (mode: Mode) {
  const node = Sealog.layerKv({
    directory: yield* TemporaryDirectory.make("bench"),
    nodeName: "bench" as NodeName,
    beginSealed: mode === "sealed"
  })
  const context = yield* Layer.build(
    Layer.provide(node, KekProviderMemory.layer({ bytes: randomBytes(32) }))
  )
  const { read } = Context.get(context, NodeStatus)
  const kv = Context.get(context, KvStore)
  return { mode, kv, entryCount: () => read().commitIndex } satisfies Measured
})
