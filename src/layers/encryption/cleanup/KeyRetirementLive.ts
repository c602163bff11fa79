/**
 * On the leader, removes a data key from every replica, unless the replicated state needs that key
 * (SPEC §18).
 *
 * The cluster key, which identifies the cluster to clients, is derived from a data key. That data key cannot
 * be retired while a client still uses the cluster key. There is one exception: once the cluster has switched
 * to a new cluster key, the caller can force the retirement with `locksOutClients`. Clients that still use
 * the old cluster key then lose access. A full rotation keeps these keys instead.
 * Proof: `test/e2e/RetireDek.test.ts`, `test/layers/membership/AccessAdmin.test.ts`.
 */

import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Command from "../../../domain/encryption/Command.ts"
import { CapabilityCheckFailed } from "../../../domain/encryption/capability/Errors.ts"
import { DekNeeded, type DekPlace, DekUnknown } from "../../../domain/encryption/Errors.ts"
import * as FullRotation from "../../../domain/encryption/FullRotation.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import type { KeyId, LogIndex, Term } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as UsedClusterKeys from "../../../domain/membership/grants/UsedClusterKeys.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import * as ClusterKeyId from "../../../domain/membership/members/ClusterKeyId.ts"
import type { SuccessOf } from "../../../domain/server/api/Operations.ts"
import { isLeftToCopies } from "../../../domain/storage/RewriteRecord.ts"
import { KeyRetirement, type RetireOptions } from "../../../services/encryption/KeyRetirement.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { compactAll, type LogCompaction } from "../../../services/replication/LogCompaction.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import type { StateStore } from "../../../services/storage/StateStore.ts"
import { Coordinator } from "../../../services/store/Coordinator.ts"
import * as LeadingTerm from "../../membership/LeadingTerm.ts"

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const sidecar = yield* Sidecar
  const leading = yield* LeadingTerm.make
  const log = yield* RaftLogStore
  const { betweenRounds } = yield* RaftEngine
  const context = yield* Effect.context<Effect.Services<typeof compactAll>>()
  /**
   * Another process may keep a cache of a database's log that it has not copied since the rewrite. It cannot
   * use that cache once the entries after it are gone. A failed write stops the node.
   */
  const outdateCaches = Effect.suspend(() =>
    isLeftToCopies(applied.resealing) && log.compactsAnew?.() === true
      ? Effect.catch(Effect.provideContext(compactAll, context), (failure) =>
          betweenRounds(Effect.fail(failure))
        )
      : Effect.void
  )

  const isClusterKey = (keyId: KeyId) =>
    ClusterKeyId.clusterKeyIdOf(applied.members, sidecar.state()) === keyId
  /**
   * Switches to a new cluster key if the current cluster key is derived from the data key `keyId` and the
   * cluster has no clients. Call this function before `placesOf`, so that a concurrently added client is not
   * locked out. If the client is added before the switch, `placesOf` finds the client. If it is added after
   * the switch, it gets the fingerprint of the new cluster key.
   */
  const renewUnused = Effect.fnUntraced(function* (keyId: KeyId, term: Term) {
    const { access, level } = applied.members
    if (!isClusterKey(keyId) || access.size > 0 || level < Level.clusterKeyRenewal) return
    const { storage } = sidecar.state().active
    yield* coordinator.changeAccess({ _tag: "RenewClusterKey", keyId: storage }, { term })
  })
  /** Fails if the key is unknown or still active. Returns the term in which this node leads. */
  const requireReplaced = Effect.fnUntraced(function* (keyId: KeyId) {
    const term = yield* leading
    const state = sidecar.state()
    const key = SidecarState.keyOf(state, keyId)
    if (key === undefined) return yield* new DekUnknown({ keyId })
    if (state.active[key.purpose] !== keyId) return term
    const isClientKey = isClusterKey(keyId) && applied.members.access.size > 0
    const clients = isClientKey ? [{ reason: "clients" } as const] : []
    const places = [{ reason: "active", detail: key.purpose } as const, ...clients]
    return yield* new DekNeeded({ keyId, places })
  })
  const placesOf = Effect.fnUntraced(function* (
    keyId: KeyId,
    { locksOutClients }: RetireOptions
  ): Effect.fn.Return<ReadonlyArray<DekPlace>> {
    if (isClusterKey(keyId)) return applied.members.access.size > 0 ? [{ reason: "clients" }] : []
    if (locksOutClients) return []
    const today = UsedClusterKeys.dayOf(yield* Clock.currentTimeMillis)
    const locked = ClusterKeyId.lockedWithout(applied.members, sidecar.state(), { keyId, today })
    const { recorded, unrecorded } = locked
    const places: Array<DekPlace> = []
    if (recorded.length > 0) places.push({ reason: "clients", clients: recorded })
    if (unrecorded.length > 0) {
      places.push({ reason: "clients", clients: unrecorded, isUnrecorded: true })
    }
    return places
  })
  const remove = Effect.fnUntraced(function* (keyId: KeyId, term: Term) {
    const outcome = yield* coordinator.administer(Command.encode({ _tag: "Retire", keyId }), {
      term
    })
    invariant(outcome._tag !== "KeyActive", "a key that was replaced is never active again")
  })
  const record = (command: FullRotation.Command, term: Term) =>
    coordinator.administer(FullRotation.encodeCommand(command), { term })
  return KeyRetirement.of({
    requireReplaced: (keyId) => Effect.asVoid(requireReplaced(keyId)),
    retire: Effect.fnUntraced(function* (keyId, options = {}) {
      const term = yield* requireReplaced(keyId)
      yield* renewUnused(keyId, term)
      const places = yield* placesOf(keyId, options)
      if (places.length > 0) return yield* new DekNeeded({ keyId, places })
      if (SidecarState.keyOf(sidecar.state(), keyId)?.purpose === "storage") yield* outdateCaches
      yield* remove(keyId, term)
    }),
    rotationBegin: Effect.fnUntraced(function* (previousIndex) {
      const term = yield* leading
      const { level } = applied.members
      if (level < Level.fullRotation) return yield* new CapabilityCheckFailed({ nodes: [], level })
      yield* record({ _tag: "BeginRotation", begunIndex: previousIndex }, term)
      return { begunIndex: applied.rotation?.begunIndex ?? (0 as LogIndex) }
    }),
    rotationFinish: Effect.fnUntraced(function* (begunIndex) {
      const term = yield* leading
      const isDue = begunIndex > (applied.rotation?.finishedIndex ?? begunIndex)
      if (isDue) yield* outdateCaches
      const keptKeys: Array<SuccessOf<"RotationFinish">["keptKeys"][number]> = []
      for (const { id: keyId } of FullRotation.oldKeysOf(sidecar.state().keys, begunIndex)) {
        // `placesOf` names no clients for the cluster key, so its answer would not survive a renewal.
        if (isClusterKey(keyId)) {
          keptKeys.push({ keyId })
          continue
        }
        const clients = (yield* placesOf(keyId, {})).flatMap((place) => place.clients ?? [])
        if (clients.length > 0) keptKeys.push({ keyId, clients })
        else yield* remove(keyId, term)
      }
      if (isDue) yield* record({ _tag: "FinishRotation", begunIndex }, term)
      return { keptKeys }
    })
  })
})

export const layer: Layer.Layer<
  KeyRetirement,
  never,
  AppliedState | Coordinator | LogCompaction | RaftEngine | RaftLogStore | Sidecar | StateStore
> = Layer.effect(KeyRetirement, make)
