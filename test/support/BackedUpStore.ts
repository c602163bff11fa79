/** An embedded node in memory, with shorthands to back it up and to restore keys into it. */
import { join } from "node:path"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import {
  type KeyDifference,
  KvStore,
  Leases,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  Replica,
  type RestoreKeysOptions,
  restoreKeys,
  runProcedure,
  Sealog
} from "../../src/index.ts"
import { csprng, kek } from "./MemoryNode.ts"
import { temporaryDirectory } from "./ProcessSealog.ts"

export type Store = KvStore["Service"]

export const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

/** Nodes with different seeds are different clusters. All have the same KEK. */
export const backedUpStore = Effect.fnUntraced(function* (seed = 1, beginSealed = true) {
  const options = { disk: new MemoryDisk(), nodeName: NodeName.make("n1"), beginSealed }
  const layer = Sealog.layerKvMemory({ ...options, csprng: csprng(seed) })
  const node = yield* Layer.build(Layer.provide(layer, [kek(), Logger.layer([])]))
  yield* Context.get(node, Replica).caughtUp
  const store = Context.get(node, KvStore)
  const directory = yield* temporaryDirectory
  let backupCount = 0
  const save = Effect.suspend(() => {
    const to = join(directory, `backup-${++backupCount}`)
    const saving = runProcedure(NodeProcedures.saveSnapshot({ to }))
    return Effect.as(Effect.provideContext(saving, node), to)
  })
  /** Runs `restoreKeys` on `target`, and collects its differences even if it fails. */
  const restore = Effect.fnUntraced(function* (options: RestoreKeysOptions, target: Store = store) {
    const differences: Array<KeyDifference> = []
    const outcome = yield* runProcedure(restoreKeys(options), (event) =>
      Effect.sync(() => {
        if (event._tag === "Differences") differences.push(...event.differences)
      })
    ).pipe(Effect.provideService(KvStore, target), Effect.provide(kek()), Effect.result)
    return { differences, outcome }
  })
  const page = store.range({
    span: { _tag: "Prefix", prefix: new Uint8Array() },
    limit: 10_000,
    withExpiry: true
  })
  return { context: node, leases: Context.get(node, Leases), page, restore, save, store }
})
