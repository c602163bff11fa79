/** Shorthands for the service calls that tests make on a node. */

import * as Effect from "effect/Effect"
import type { RewriteCommand } from "../../src/domain/encryption/RewriteCommand.ts"
import type { LogIndex } from "../../src/domain/Ids.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as LevelUpgrade from "../../src/layers/membership/LevelUpgrade.ts"
import { Cutover } from "../../src/services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import { Rewriter } from "../../src/services/encryption/Rewriter.ts"
import { AppliedState } from "../../src/services/replication/AppliedState.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { Coordinator } from "../../src/services/store/Coordinator.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"

/** A new log has one founding entry for each level above the first. */
export const levelEntryCount = Level.newest - Level.first

export const text = (value: string) => Buffer.from(value)

export const put = (key: string, value: string) =>
  Effect.flatMap(KvStore, (store) => store.put(text(key), text(value)))

export const get = (key: string, options?: { readonly stale?: boolean }) =>
  Effect.flatMap(KvStore, (store) => store.get(text(key), options)).pipe(
    Effect.map((entry) => (entry === undefined ? undefined : Buffer.from(entry.value).toString()))
  )

export const enableStorage = Effect.flatMap(EncryptionAdmin, (admin) => admin.enableStorageEnvelope)
export const cutOver = Effect.flatMap(Cutover, (cutover) => cutover.enableRaftEnvelope)
/** Raises a node that has stayed at an older level, so that the test chooses the moment. */
export const raiseLevel = Effect.flatMap(LevelUpgrade.make, (raiseTo) => raiseTo(Level.newest))
export const status = Effect.map(EncryptionAdmin, (admin) => admin.status())
/** Proposes an administrative command in the leader's current term. */
export const administer = (body: Uint8Array) =>
  Effect.gen(function* () {
    const intake = (yield* RaftEngine).intake()
    if (intake._tag === "Shut") return yield* Effect.fail(intake.reason)
    return yield* (yield* Coordinator).administer(body, { term: intake.term })
  })
/** Proposes the entry of a rewrite. No row is sealed before a scrub. */
export const orderRewrite = Effect.flatMap(Rewriter, ({ begin }) => begin)
const reseal = Effect.fnUntraced(function* (command: RewriteCommand) {
  const intake = (yield* RaftEngine).intake()
  if (intake._tag === "Shut") return yield* Effect.fail(intake.reason)
  const { _tag } = yield* (yield* Coordinator).reseal(command, { term: intake.term })
  if (_tag !== "Applied") throw new Error(`the outcome of ${command._tag} is ${_tag}`)
})
const activeKeyId = Effect.map(
  status,
  ({ keys }) => keys.find(({ isActive, purpose }) => isActive && purpose === "storage")!.id
)
/** Begins a rewrite as a leader of release 2.0.0 does, and takes no step. The level must be below 13. */
export const beginRewriteInSteps = Effect.flatMap(activeKeyId, (keyId) =>
  reseal({ _tag: "BeginReseal", keyId })
)
/** Runs a whole rewrite as a leader of release 2.0.0 does. The level must be below 13. */
export const rewriteInSteps = Effect.gen(function* () {
  const [applied, keyId] = [yield* AppliedState, yield* activeKeyId]
  yield* beginRewriteInSteps
  while (applied.resealing?.endedIndex === 0)
    yield* reseal({ _tag: "Reseal", keyId, rowsMax: 256, bytesMax: 1 << 20 })
})
export const entriesOf = Effect.map(RaftLogStore, ({ reader }) =>
  reader.entries(1 as LogIndex, (reader.lastIndex() + 1) as LogIndex, 1 << 30)
)

/** Waits until the leader accepts proposals, which it does once its noop is applied. */
export const ready = Effect.flatMap(RaftEngine, (engine) =>
  Effect.gen(function* () {
    while (engine.intake()._tag === "Shut") yield* Effect.yieldNow
  })
)
