/**
 * Waits for the end of a rewrite, and reports its progress (SPEC §18).
 *
 * The rewrite's status comes from the node that the client is connected to, which may lag behind the leader.
 * If that status still describes an earlier rewrite, this module waits for the node to catch up.
 * Proof: `test/layers/procedures/RewriteWait.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import type { RewriteStatus } from "../../domain/api/AdminApi.ts"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import { SpaceLow } from "../../domain/engine/Errors.ts"
import type { LogIndex, NodeName } from "../../domain/Ids.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import * as Idempotent from "../client/Idempotent.ts"
import type * as Procedure from "./Procedure.ts"
import { type Client, pause } from "./ProcedureClient.ts"

/** A progress event with the status of a running rewrite. It is emitted about once a second. */
export type Progress = {
  readonly _tag: "RewriteProgress"
  /** The status on the connected node, which may lag behind the leader. */
  readonly status: RewriteStatus
}

/** The client's deadline passed before the connected node applied the log entry that starts the rewrite. */
export class RewriteNotSeen extends ReadableError.Tagged("RewriteNotSeen")<{
  readonly begunIndex: LogIndex
}> {
  override get message() {
    return `the rewrite began at index ${this.begunIndex} and continues in the background, but the connected node is too far behind to report on it; run the command again on another node`
  }
}

/** The rewrite has ended, but some members are damaged. A rewrite leaves a damaged row as it is. */
export class RewriteIncomplete extends ReadableError.Tagged("RewriteIncomplete")<{
  /** The damaged members. */
  readonly nodeNames: ReadonlyArray<NodeName>
}> {
  override get message(): string {
    return `the rewrite is incomplete: it skips damaged rows, and the state of ${this.nodeNames.join(", ")} is damaged. Run \`sealog check\`, and run this command again after the repair`
  }
}

const pollMillis = 1_000
/** How often, and after what pause, the members are asked again while one has not applied the last step. */
const laggards = { times: 20, schedule: Schedule.spaced(100) } as const

/** Fails if a member reports damage. A silent member is left to the audit, which precedes a retirement. */
export const requireUndamaged = Effect.fnUntraced(function* (
  client: Client,
  { endedIndex }: RewriteStatus
) {
  const nodes = yield* Effect.repeat(Idempotent.ask(client.encryptionSurvey, client), {
    ...laggards,
    while: (answers) =>
      answers.some(({ status }) => status !== undefined && status.appliedIndex < endedIndex)
  })
  const nodeNames = nodes
    .filter(({ status }) => status?.rewrite?.isDamaged === true)
    .map(({ nodeName }) => nodeName)
  if (nodeNames.length > 0) return yield* new RewriteIncomplete({ nodeNames })
})

/**
 * Waits for the rewrite that began at `begunIndex`, and returns its final status. If a newer rewrite has
 * replaced it, waits for the newer rewrite instead. Fails with `SpaceLow` if a disk holds up the rewrite,
 * which then continues by itself once there is space.
 */
export const run = Effect.fnUntraced(function* (
  client: Client,
  begunIndex: LogIndex,
  report: Procedure.Report<Progress>
) {
  for (let seenBefore = -1; ; ) {
    const status = yield* statusSince(client, begunIndex)
    if (status.endedIndex !== 0) return yield* Effect.as(requireUndamaged(client, status), status)
    if (status.seenCount === seenBefore) yield* requireSpace(client)
    seenBefore = status.seenCount
    yield* report({ _tag: "RewriteProgress", status })
    yield* pause(client, pollMillis, ({ resealing }) => resealing?.endedIndex !== 0)
  }
})

const requireSpace = Effect.fnUntraced(function* (client: Client) {
  for (const { nodeName, status } of yield* Idempotent.ask(client.encryptionSurvey, client)) {
    const spaceLow = status?.rewrite?.spaceLow
    if (spaceLow !== undefined) return yield* new SpaceLow({ ...spaceLow, nodeName })
  }
})

function statusSince(client: Client, begunIndex: LogIndex) {
  const read = Effect.flatMap(client.encryptionStatus, ({ rewrite }) =>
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
