/**
 * Decides whether a write may be proposed, and gives its keys their deadlines (SPEC §7, §28).
 *
 * Proof: `test/layers/store/KvStore.test.ts`, `test/layers/store/expiry/DueKeys.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Level from "../../domain/membership/level/Level.ts"
import type { SpaceLow } from "../../domain/replication/engine/Errors.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import type * as KvFrame from "../../domain/server/api/KvFrame.ts"
import { keyText } from "../../domain/storage/Changes.ts"
import * as Expiry from "../../domain/store/expiry/Expiry.ts"
import * as Command from "../../domain/store/kv/Command.ts"
import * as KvResult from "../../domain/store/kv/Result.ts"
import { UpgradeUnfinished } from "../../domain/store/watch/Errors.ts"
import { Telemetry } from "../../services/base/Telemetry.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { DamageMark } from "../../services/replication/DamageMark.ts"
import { type ProposeRejection, RaftEngine } from "../../services/replication/RaftEngine.ts"
import { KeyExpiry } from "../../services/store/KeyExpiry.ts"
import type { ExpiryFailure } from "../../services/store/KvStore.ts"
import * as DamageGuard from "./DamageGuard.ts"
import * as StoreQuota from "./StoreQuota.ts"

/** The write to propose, or else the result or the failure that the caller gets without a proposal. */
export type Admission = KvFrame.Write | Uint8Array | DamageGuard.Refusal | SpaceLow | ExpiryFailure

export const isAdmitted = (admission: Admission): admission is KvFrame.Write =>
  "content" in admission

/** Builds the step that every write passes before it is proposed. Each write is admitted or refused alone. */
export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const mark = yield* DamageMark
  const { cutoffMillis, refusalOf, stampMillis } = yield* KeyExpiry
  const { counters } = yield* Telemetry
  const inQuota = yield* StoreQuota.make
  const damageIn = yield* DamageGuard.make

  /** The leader turns each time to live into a deadline (SPEC §28). */
  const withDeadlines = (write: KvFrame.Write): Admission => {
    const { command: txn, session } = write
    if (txn._tag !== "Txn" || !Expiry.isIn(txn)) return write
    const intake = engine.intake()
    if (intake._tag === "Shut") return intake.reason
    if (applied.members.level < Level.expiry) return new UpgradeUnfinished({ expiry: "level" })
    const nowMillis = stampMillis()
    if (typeof nowMillis !== "number") return nowMillis
    const refusal = Expiry.refusalIn(txn, nowMillis)
    if (refusal !== undefined) return refusal
    counters.expiringPuts += Expiry.listIn(txn).length
    const command = Expiry.resolve(txn, nowMillis)
    return { command, content: Command.encode(command), session }
  }

  /** Holds back a write whose result would show an overdue key (SPEC §28). */
  const holdOf = (command: KvFrame.Write["command"]): ProposeRejection | undefined => {
    if (command._tag === "Put") return undefined
    // The sweep cannot find a key whose row in the index is damaged, so a delete must pass.
    if (command._tag === "Delete" && mark.current() !== undefined) return undefined
    const intake = engine.intake()
    if (intake._tag === "Open") return refusalOf(() => Expiry.keysSeenBy(command))
    if (intake.reason._tag === "NodeStopped") return undefined
    // This node might become a ready leader before it queues the write.
    return cutoffMillis() === undefined ? undefined : intake.reason
  }

  const unlessDamaged = (admission: Admission): Admission =>
    isAdmitted(admission) ? (damageIn(admission) ?? admission) : admission
  /**
   * Returns `LeaseUnknown` if a command uses a lease before the cluster's level supports leases. Such a
   * command must not be proposed, because it would halt a member that runs an earlier release.
   */
  const missingLeaseIn = (command: Command.Command) => {
    const leaseId =
      applied.members.level < Level.watchesAndLeases ? Command.leaseOf(command) : undefined
    return leaseId && KvResult.encode({ _tag: "LeaseUnknown", leaseId })
  }
  return <A, E>(
    writes: ReadonlyArray<KvFrame.Write>,
    propose: (admissions: ReadonlyArray<Admission>) => Effect.Effect<A, E>
  ): Effect.Effect<A, E> =>
    inQuota(writes, (overQuota) =>
      propose(
        inKeyOrder(
          writes,
          writes.map(
            (write, at) =>
              missingLeaseIn(write.command) ??
              overQuota[at] ??
              holdOf(write.command) ??
              unlessDamaged(withDeadlines(write))
          )
        )
      )
    )
})

/** A write that waits for an expiry takes the later writes of its keys along, to keep their order. */
function inKeyOrder(
  writes: ReadonlyArray<KvFrame.Write>,
  admissions: ReadonlyArray<Admission>
): ReadonlyArray<Admission> {
  if (!admissions.some(isHeld)) return admissions
  const holds = new Map<string, Admission>()
  return admissions.map((own, at) => {
    const keys = Expiry.partsOf(writes[at]!.command).map(({ key }) => keyText(key))
    const admission = isAdmitted(own)
      ? (keys.map((key) => holds.get(key)).find(isHeld) ?? own)
      : own
    if (isHeld(admission)) for (const key of keys) holds.set(key, admission)
    return admission
  })
}

const isHeld = (admission: Admission | undefined): boolean =>
  FailureMeaning.isOfExpiry(admission) && !FailureMeaning.needsClocks(admission)
