/** Runs a single LMDB node on an existing directory until the measured work is done. */
import { randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import type { NodeName } from "../src/domain/Ids.ts"
import * as Limits from "../src/domain/Limits.ts"
import * as SessionTable from "../src/domain/session/SessionTable.ts"
import * as KekProviderMemory from "../src/layers/encryption/KekProviderMemory.ts"
import * as Node from "../src/layers/node/Node.ts"
import { Applier } from "../src/services/engine/Applier.ts"
import type { NodeSettings } from "../src/services/node/NodeConfig.ts"
import { StateStore } from "../src/services/storage/StateStore.ts"
import { lmdbNode } from "../test/support/LmdbNode.ts"

const kek = randomBytes(32)

const nodeIn = (directory: string, settings: Partial<NodeSettings> = {}) =>
  lmdbNode({ directory, nodeName: "bench" as NodeName, settings }).pipe(
    Layer.provide(KekProviderMemory.layer({ bytes: Buffer.from(kek) })),
    Layer.provideMerge(Logger.layer([]))
  )

const until = (holds: () => boolean) => Effect.repeat(Effect.sleep(2), { while: () => !holds() })

const sessionsOf = Effect.map(StateStore, ({ reader }) => {
  const limit = Limits.sessionsMax
  return SessionTable.list(reader, Node.groupId, { after: undefined, limit })
})

/** Opens the node, waits until it has applied `index`, and returns its open sessions. */
export const apply = (directory: string, index: number) =>
  Effect.gen(function* () {
    const applier = yield* Applier
    yield* until(() => applier.position.index >= index)
    return yield* sessionsOf
  }).pipe(Effect.provide(nodeIn(directory)))

/** Opens the node with a 1 ms idle limit, and waits until it has expired every session. */
export const endIdle = (directory: string) =>
  Effect.gen(function* () {
    while ((yield* sessionsOf).length > 0) yield* Effect.sleep(20)
  }).pipe(Effect.provide(nodeIn(directory, { sessionIdleMillis: 1, sessionScanMillis: 100 })))
