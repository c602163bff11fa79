/**
 * Seals all stored data under the active storage key: one log entry orders that, and each member then does
 * it while it copies its state (SPEC §18).
 *
 * Nothing counts as sealed before those copies have ended. A run that was interrupted goes on where it was.
 * Proof: `test/layers/procedures/Rewrite.test.ts`, `test/e2e/Rewrite.test.ts`.
 */

import * as Effect from "effect/Effect"
import { StorageEnvelopeNotEnabled } from "../../domain/encryption/Errors.ts"
import { lastCopyAdvice } from "../../domain/encryption/scrub/Errors.ts"
import type { LogIndex, NodeName } from "../../domain/Ids.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import type { EncryptionStatus, RewriteStatus } from "../../domain/server/api/AdminApi.ts"
import type { ClusterAudit } from "../../domain/server/api/AuditApi.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import type { SuccessOf } from "../../domain/server/api/Operations.ts"
import * as Idempotent from "../client/Idempotent.ts"
import * as LevelCheck from "./LevelCheck.ts"
import type * as Procedure from "./Procedure.ts"
import {
  afterKeyChanges,
  type Client,
  latestEncryptionStatus,
  untilKnown
} from "./ProcedureClient.ts"
import * as RollingScrub from "./RollingScrub.ts"
import * as RoomCheck from "./RoomCheck.ts"

/** The progress of the member that is sealing its rows. It is emitted about once a second. */
export type Progress = {
  readonly _tag: "RewriteProgress"
  /** The member that copies its state. */
  readonly nodeName: NodeName
  /** That member's status. */
  readonly status: RewriteStatus
}

/** A progress event of a rewrite. */
export type Event = Progress | RollingScrub.Event
export type Result = SuccessOf<"RewriteByCopy"> & RewriteStatus

/** The client's deadline passed before the connected node applied the log entry that orders the rewrite. */
export class RewriteNotSeen extends ReadableError.Tagged("RewriteNotSeen")<{
  readonly begunIndex: LogIndex
}> {
  override get message() {
    return `the rewrite began at index ${this.begunIndex}, but the connected node is too far behind to go on with it; run the command again on another node`
  }
}

/** The rewrite cannot end: some members are damaged, or the storage key keeps changing. */
export class RewriteIncomplete extends ReadableError.Tagged("RewriteIncomplete")<{
  /** The damaged members, if any. */
  readonly nodeNames: ReadonlyArray<NodeName>
}> {
  override get message(): string {
    return this.nodeNames.length === 0
      ? "the rewrite is incomplete: the storage key was rotated during each attempt. Run this command again once the rotations have ended"
      : `the rewrite is incomplete: the state of ${this.nodeNames.join(", ")} is damaged. Run \`sealog check\`, and run this command again after the repair. ${lastCopyAdvice}`
  }
}

const pollMillis = 1_000
const roundsMax = 4

/** Whether a rewrite needs no further entry. One that 2.0.0 left unfinished must be ordered again. */
export const isOrdered = (rewrite: RewriteStatus | undefined): rewrite is RewriteStatus =>
  rewrite !== undefined && (rewrite.endedIndex !== 0 || rewrite.isByCopy === true)

/** Whether the store has yet to get its rewrite. A member that lags behind may not know that it has one. */
export const isMissing = Effect.fnUntraced(function* (client: Client) {
  const own = yield* untilKnown(client, client.call("EncryptionStatus"))
  return !isOrdered(own.rewrite) && !isOrdered((yield* latestEncryptionStatus(client)).rewrite)
})

/** The result for a rewrite that an earlier run has ordered. */
export const earlierResultOf = (rewrite: RewriteStatus): Result =>
  resultOf({ ...rewrite, index: rewrite.begunIndex, wasAlreadyBegun: true }, false)

/** Proposes the entry, and waits until the connected node has applied it, or a newer one. */
export const order = Effect.fnUntraced(function* (client: Client) {
  const start = yield* afterKeyChanges(client, client.call("RewriteByCopy"))
  return resultOf({ ...start, ...(yield* statusSince(client, start.index)) }, false)
})

/** Returns the result for the whole cluster, whatever the connected node has done. */
function resultOf(
  { rowsPerSecond: _, secondsLeft: __, ...result }: Result,
  hasEnded: boolean
): Result {
  if (result.isByCopy !== true) return result
  return hasEnded
    ? { ...result, endedIndex: result.begunIndex, seenCount: result.rowCount }
    : { ...result, endedIndex: 0 as LogIndex }
}

/** Returns the result according to an audit that followed the copies. */
export const resultAfter = (result: Result, { members }: ClusterAudit): Result =>
  resultOf(
    result,
    members.every(({ audit }) => (audit?.oldest?.stateIndex ?? 0) >= result.begunIndex)
  )

/** Fails if a member reports damage. A silent member is left to the scrub and the audit. */
export const requireUndamaged = Effect.fnUntraced(function* (client: Client) {
  const nodeNames = (yield* untilKnown(client, client.call("EncryptionSurvey")))
    .filter(({ status }) => status?.rewrite?.isDamaged === true)
    .map(({ nodeName }) => nodeName)
  if (nodeNames.length > 0) return yield* new RewriteIncomplete({ nodeNames })
})

/** Reports the progress of the members that seal their rows while `scrub` runs. */
export function withProgress<A, E>(
  client: Client,
  report: Procedure.Report<Progress>,
  scrub: Effect.Effect<A, E>
): Effect.Effect<A, E> {
  const look = Effect.gen(function* () {
    yield* Effect.sleep(pollMillis)
    for (const node of yield* Effect.orElseSucceed(client.call("EncryptionSurvey"), () => [])) {
      const status = node.status?.rewrite
      if (status?.endedIndex === 0 && status.seenCount > 0)
        yield* report({ _tag: "RewriteProgress", nodeName: node.nodeName, status })
    }
  })
  return Effect.raceFirst(scrub, Effect.forever(look))
}

/**
 * Returns once all data is under the active storage key. It changes nothing if a member is silent or too old,
 * or lacks room. `warn` gets the warning before the level rises.
 */
export const run = Effect.fnUntraced(function* (
  client: Client,
  report: Procedure.Report<Event>,
  warn: (warnings: ReadonlyArray<string>) => Effect.Effect<void>
) {
  let result: Result | undefined
  for (let round = 0; ; round++) {
    const status = yield* latestEncryptionStatus(client)
    if (status.storageEnvelopeIndex === 0) return yield* new StorageEnvelopeNotEnabled({})
    const earlier = underActiveKey(status)
    if (result !== undefined && earlier?.begunIndex === result.begunIndex)
      return resultOf(result, true)
    if (round === roundsMax) return yield* new RewriteIncomplete({ nodeNames: [] })
    if (earlier === undefined) {
      yield* warn(yield* check(client, status, report))
      yield* LevelCheck.raise(client)
    } else if (earlier.isByCopy === true) yield* requireRoom(client, earlier)
    result = earlier === undefined ? yield* order(client) : earlierResultOf(earlier)
    yield* requireUndamaged(client)
    // A store that began encrypted has nothing to copy. A rewrite of 2.0.0 left old rows in free pages.
    if (result.isByCopy !== true && result.endedIndex === result.begunIndex) continue
    const through = result.isByCopy === true ? result.begunIndex : result.endedIndex
    const copies = RollingScrub.run(client, { again: false, through }, report)
    yield* withProgress(client, report, copies)
  }
})

const underActiveKey = ({ keys, rewrite }: EncryptionStatus): RewriteStatus | undefined =>
  isOrdered(rewrite) && keys.some(({ id, isActive }) => isActive && id === rewrite.keyId)
    ? rewrite
    : undefined

/**
 * Fails if a new rewrite could not end: a member is silent or too old, or lacks room. Otherwise returns the
 * warning before the level rises.
 */
export const check = Effect.fnUntraced(function* (
  client: Client,
  { cutoverIndex }: EncryptionStatus,
  report: Procedure.Report<Event>
) {
  const warnings = yield* LevelCheck.check(client)
  const plan = cutoverIndex === 0 ? { again: true, through: 0 as LogIndex } : { again: true }
  yield* RollingScrub.fetchPlan(client, plan, report)
  yield* requireRoom(client)
  return warnings
})

/** Plaintext grows, so it is measured. Members that have copied for `resumed` need no more room. */
const requireRoom = Effect.fnUntraced(function* (client: Client, resumed?: RewriteStatus) {
  const open = (yield* untilKnown(client, client.call("EncryptionSurvey")))
    .filter(({ status }) => resumed === undefined || status?.rewrite?.endedIndex === 0)
    .map(({ nodeName }) => nodeName)
  if (open.length === 0) return
  const room = yield* RoomCheck.measure(client)
  const members = room.members.filter(({ nodeName }) => open.includes(nodeName))
  yield* RoomCheck.requireEnough({ ...room, members }, () => false)
})

function statusSince(client: Client, begunIndex: LogIndex) {
  const read = Effect.flatMap(client.call("EncryptionStatus"), ({ rewrite }) =>
    rewrite !== undefined && rewrite.begunIndex >= begunIndex
      ? Effect.succeed(rewrite)
      : Effect.fail(new RewriteNotSeen({ begunIndex }))
  )
  return Idempotent.ask(
    read,
    client,
    (failure) => failure._tag === "RewriteNotSeen" || FailureMeaning.isTemporary(failure)
  )
}
