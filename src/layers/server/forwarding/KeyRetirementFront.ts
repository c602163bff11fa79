/**
 * Provides `KeyRetirement` on any member. Before the leader retires a DEK, every member must audit its own
 * files and find nothing that is encrypted with that key (SPEC §18).
 *
 * An unreachable member blocks the retirement, because its files might still need the key.
 * Proof: `test/e2e/RetireDek.test.ts`, `test/layers/server/forwarding/KeyRetirementFront.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type { MemberAudit } from "../../../domain/encryption/audit/MemberAudit.ts"
import type { SealCount } from "../../../domain/encryption/audit/SealCount.ts"
import { DekNeeded, type DekPlace } from "../../../domain/encryption/Errors.ts"
import * as FullRotation from "../../../domain/encryption/FullRotation.ts"
import type { KeyId, LogIndex } from "../../../domain/Ids.ts"
import { NotLeader } from "../../../domain/replication/engine/Errors.ts"
import type { EncryptionStatus } from "../../../domain/server/api/AdminApi.ts"
import type { ClusterAudit } from "../../../domain/server/api/AuditApi.ts"
import { Audit } from "../../../services/encryption/Audit.ts"
import { AuditSurvey } from "../../../services/encryption/AuditSurvey.ts"
import { EncryptionAdmin } from "../../../services/encryption/EncryptionAdmin.ts"
import { KeyRetirement, type RetireOptions } from "../../../services/encryption/KeyRetirement.ts"
import type { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import { ClusterAdmin, type MemberStatus } from "../../../services/membership/ClusterAdmin.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { MemberConnection } from "../../../services/server/MemberConnection.ts"
import * as Survey from "../../base/runtime/Survey.ts"
import * as Routes from "./Routes.ts"

const countOf = ({ sealed }: SealCount, keyId: KeyId): number =>
  sealed.find((key) => key.keyId === keyId)?.count ?? 0

/**
 * Lists the obstacles to retiring a DEK: data that the DEK still encrypts, and members that were not audited.
 */
export const placesOf = (
  { isConfirmed, members }: ClusterAudit,
  keyId: KeyId
): ReadonlyArray<DekPlace> => {
  const places = members.flatMap(({ audit, nodeName, unanswered }): ReadonlyArray<DekPlace> => {
    if (audit === undefined) {
      return [{ nodeName, reason: "unanswered", detail: unanswered?.message ?? "no reason given" }]
    }
    const rows: Array<DekPlace> = (["entries", "values", "results"] as const).flatMap((reason) => {
      const count = countOf(audit[reason], keyId)
      return count === 0 ? [] : [{ nodeName, reason, count }]
    })
    // A damaged row does not show which DEK it needs.
    const count = audit.values.unreadableCount + audit.results.unreadableCount
    if (count > 0) rows.push({ nodeName, reason: "values", detail: "damaged", count })
    const names = audit.names?.sealed.find((key) => key.keyId === keyId)
    // This DEK may also encrypt the names of stored keys. Release 2.0.0 cannot decode the reason `names`.
    return names === undefined
      ? rows
      : [...rows, { nodeName, reason: "values", detail: "names", count: names.count }]
  })
  return isConfirmed ? places : [...places, { reason: "unconfirmed" }]
}

/**
 * After a rewrite, counting rows proves too little. A copy seals under the rewrite's key. And a snapshot in
 * transit, or a replay of an old log, brings back rows under the earlier keys. Neither can happen once every
 * member's files are newer than a rewrite under another key.
 */
export function copiesOf(
  { members }: ClusterAudit,
  keyId: KeyId,
  { keys, rewrite }: Pick<EncryptionStatus, "keys" | "rewrite">
): ReadonlyArray<DekPlace> {
  const isOfStorage = keys.some(({ id, purpose }) => id === keyId && purpose === "storage")
  if (rewrite?.isByCopy !== true || !isOfStorage) return []
  const isRenewed = ({ oldest }: MemberAudit) =>
    oldest !== undefined &&
    oldest.stateIndex >= rewrite.begunIndex &&
    oldest.logIndex > rewrite.begunIndex
  return members.flatMap(({ audit, nodeName }) =>
    keyId === rewrite.keyId || audit === undefined || !isRenewed(audit)
      ? [{ nodeName, reason: "values", detail: "copies" } as const]
      : []
  )
}

/**
 * Asks every member which clients use the cluster key of a DEK, and records them. A client might be connected
 * with an old access file, and the log might not show that yet. Fails if a member does not answer.
 */
export const makeRecordUsers = Effect.gen(function* () {
  const access = yield* AccessAdmin
  const cluster = yield* ClusterAdmin
  const connection = yield* MemberConnection
  const node = yield* NodeStatus
  const { surveyTimeoutMillis } = yield* NodeConfig
  return Effect.fnUntraced(function* (keyId: KeyId) {
    if (access.current().size === 0) return
    const { memberId: self } = node.read()
    const ask = ({ id }: MemberStatus) =>
      id === self
        ? Effect.sync(() => access.usersOf(keyId))
        : connection.ask(id, (member) => member.AccessUsers({ keyId }))
    const replies = yield* Survey.run(cluster.members(), ask, surveyTimeoutMillis)
    const places = replies.flatMap(
      ({ answer, member: { nodeName } }): ReadonlyArray<DekPlace> =>
        Result.isFailure(answer)
          ? [{ nodeName, reason: "unanswered", detail: answer.failure.message }]
          : []
    )
    if (places.length > 0) return yield* new DekNeeded({ keyId, places })
    for (const pin of new Set(Survey.answersOf(replies).flat()))
      yield* access.record({ pin, keyId })
  })
})

const make = Effect.gen(function* () {
  const own = yield* KeyRetirement
  const admin = yield* EncryptionAdmin
  const survey = yield* AuditSurvey
  const node = yield* NodeStatus
  const { confirmed } = yield* Audit
  const { leader: atLeader } = yield* Routes.make
  const recordUsers = yield* makeRecordUsers
  const requireLeader = Effect.suspend(() => {
    const { leader, role } = node.read()
    return role === "Leader" ? Effect.void : Effect.fail(new NotLeader({ leader }))
  })
  /** Fails unless one audit shows that these DEKs encrypt nothing. */
  const requireUnused = Effect.fnUntraced(function* (keyIds: ReadonlyArray<KeyId>) {
    const audit = yield* survey.read
    for (const keyId of keyIds) {
      const counted = placesOf(audit, keyId)
      const places = counted.length > 0 ? counted : copiesOf(audit, keyId, admin.status())
      if (places.length > 0) return yield* new DekNeeded({ keyId, places })
    }
  })
  const retireHere = Effect.fnUntraced(function* (keyId: KeyId, options: RetireOptions) {
    yield* requireLeader
    // An active DEK cannot be retired. Check for that case before the slow audit of all members.
    yield* own.requireReplaced(keyId)
    yield* requireUnused([keyId])
    if (options.locksOutClients !== true) yield* recordUsers(keyId)
    yield* own.retire(keyId, options)
  })
  const finishHere = Effect.fnUntraced(function* (requestedIndex: LogIndex) {
    yield* requireLeader
    // A new leader may not have applied the rotation yet.
    if (!(yield* confirmed(Number.POSITIVE_INFINITY)))
      return yield* new NotLeader({ leader: undefined })
    const { keys, rotation } = admin.status()
    // No later entry can add a key from before an applied index, so the check covers all that are retired.
    const begunIndex = Math.min(requestedIndex, rotation?.begunIndex ?? 0) as LogIndex
    const keyIds = FullRotation.oldKeysOf(keys, begunIndex).map(({ id }) => id)
    for (const keyId of keyIds)
      yield* Effect.catchTag(own.requireReplaced(keyId), "DekUnknown", () => Effect.void)
    yield* requireUnused(keyIds)
    for (const keyId of keyIds) yield* recordUsers(keyId)
    return yield* own.rotationFinish(begunIndex)
  })
  return KeyRetirement.of({
    requireReplaced: own.requireReplaced,
    retire: (keyId, options = {}) =>
      atLeader("RetireDek", { keyId, ...options }, Effect.asVoid(retireHere(keyId, options))),
    rotationBegin: (previousIndex) =>
      atLeader("RotationBegin", { previousIndex }, own.rotationBegin(previousIndex)),
    rotationFinish: (begunIndex) =>
      atLeader("RotationFinish", { begunIndex }, finishHere(begunIndex))
  })
})

/** Wraps the node's own `KeyRetirement`, so that the leader audits all members before it retires a key. */
export const layer: Layer.Layer<
  KeyRetirement,
  never,
  | AccessAdmin
  | Audit
  | AuditSurvey
  | ClusterAdmin
  | EncryptionAdmin
  | KeyRetirement
  | MemberConnection
  | NodeConfig
  | NodeStatus
  | QuiescenceBarrier
> = Layer.effect(KeyRetirement, make)
