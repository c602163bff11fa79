/** The parts of a node, and a program that writes, cuts over and handles the typed errors. */
import * as Console from "effect/Console"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import {
  KeystoreLive,
  type PartReplacements,
  QuiescenceBarrierLive,
  SidecarLive,
  WrapFlagLive
} from "../../src/extend.ts"
import { Cutover, EncryptionAdmin, type KekProvider, Kv, Replica } from "../../src/index.ts"

/** The four services that a cutover works with. A test swaps any of these layers. */
export const partsOf = (kek: Layer.Layer<KekProvider>): PartReplacements => ({
  barrier: QuiescenceBarrierLive.layer,
  wrapFlag: WrapFlagLive.layer,
  sidecar: SidecarLive.layer,
  keystore: Layer.provide(KeystoreLive.layer, kek)
})

/** A write waits while the barrier is closed. It fails only if the barrier stays closed for too long. */
export const write = (key: string) =>
  Kv.put(key, "a secret").pipe(
    Effect.flatMap(({ revision }) => Console.log(`stored ${key} at revision ${revision}`)),
    Effect.catchTag("CutoverInFlight", () =>
      Console.log(`did not store ${key}: a cutover holds writes back`)
    )
  )

const cutOver = Effect.gen(function* () {
  yield* (yield* EncryptionAdmin).enableStorageEnvelope
  const { cutoverIndex } = yield* (yield* Cutover).enableRaftEnvelope
  yield* Console.log(`every entry above ${cutoverIndex} is encrypted`)
})

/** A node that cannot decrypt a committed entry halts at that entry. It never skips the entry. */
const reportHalt = Replica.use(({ stopped }) => stopped).pipe(
  Effect.tapErrorTag("RaftUnwrapFailed", ({ index, reason }) =>
    Console.log(`halted at entry ${index} (${reason}): repair the keystore, and restart`)
  )
)

export const program = Effect.gen(function* () {
  yield* write("before")
  yield* Effect.all([cutOver, write("during")], { concurrency: 2 })
  yield* write("after")
  yield* Console.log(`read back ${yield* Kv.getText("after")}`)
}).pipe(Effect.catchTag("NodeStopped", () => reportHalt))
