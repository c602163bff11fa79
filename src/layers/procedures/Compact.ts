/**
 * Returns free pages and old log entries to the file system, on every member and in every phase (SPEC §18).
 *
 * Proof: `test/layers/procedures/Compact.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { NodeName } from "../../domain/Ids.ts"
import * as Procedure from "./Procedure.ts"
import { allStatuses, type Client, untilKnown } from "./ProcedureClient.ts"
import * as RollingScrub from "./RollingScrub.ts"

/** A member that has new files. A size is missing if the member did not answer when it was measured. */
export type MemberResult = {
  /** The member's name. */
  readonly nodeName: NodeName
  /** The size of the files before the procedure. */
  readonly fileBytesBefore: number | undefined
  /** The size of the files afterwards. */
  readonly fileBytes: number | undefined
  /** The part of the files that holds the watch history and the results of sessions. */
  readonly retainedBytes: number | undefined
  /** True if the member deleted the state file that a repair had set aside. */
  readonly removedDamaged: boolean
}

/** The result of `compact`. */
export type Result = {
  /** Every member of the cluster. */
  readonly members: ReadonlyArray<MemberResult>
}

/** A progress event of `compact`. A scrub has the same events. */
export type Event = RollingScrub.Event

/** The errors of `compact`. You can run the procedure again after any of them. */
export type Failure = Effect.Error<ReturnType<typeof run>>

export const make = (client: Client): Procedure.Procedure<Result, Event, Failure> =>
  Procedure.make((report: Procedure.Report<Event>) => run(client, report))

export const run = Effect.fnUntraced(function* (client: Client, report: Procedure.Report<Event>) {
  const statuses = untilKnown(client, allStatuses(client))
  const before = yield* statuses
  const through = before.map(({ commitIndex }) => commitIndex).reduce((a, b) => (a > b ? a : b))
  const { members } = yield* RollingScrub.run(client, { again: true, through }, report)
  const after = yield* Effect.orElseSucceed(statuses, () => [])
  const result: Result = {
    members: members.map(({ memberId, nodeName, removedDamaged = false }) => {
      const [old, current] = [before, after].map((all) =>
        all.find((status) => status.memberId === memberId)
      )
      return {
        nodeName,
        fileBytesBefore: old?.fileBytes,
        fileBytes: current?.fileBytes,
        retainedBytes: current?.retainedBytes,
        removedDamaged
      }
    })
  }
  return result
})
