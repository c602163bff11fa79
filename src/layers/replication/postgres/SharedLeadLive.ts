/**
 * Confirms with the database that this process is still the leader of the log.
 *
 * Each read waits for a query that starts after the read arrived, because an earlier query could miss a
 * recent takeover. All reads that are waiting when a query starts share that query.
 *
 * Leadership is also checked periodically (`needsCheck`), so that a former leader stops even if it gets no
 * requests. Reads never rely on this periodic check.
 * Proof: `test/layers/node/SharedNode.test.ts`, `test/layers/replication/postgres/CallDeadline.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import { NodeStopped } from "../../../domain/replication/engine/Errors.ts"
import { SharedLead } from "../../../services/replication/SharedLead.ts"
import { SharedLog } from "../../../services/replication/SharedLog.ts"
import * as Contents from "./Contents.ts"
import type { LeaderLog } from "./LeaderLog.ts"

export const make = Effect.fnUntraced(function* (log: LeaderLog) {
  const shared = yield* SharedLog
  const demand = Latch.makeUnsafe(false)
  let next = Deferred.makeUnsafe<void, NodeStopped>()
  let current = next
  const confirm = Effect.gen(function* () {
    yield* demand.await
    demand.closeUnsafe()
    current = next
    next = Deferred.makeUnsafe()
    yield* log.check
    yield* Deferred.succeed(current, undefined)
  })
  /** Rejects the waiting readers and all future readers. */
  const stop = (reason: string) =>
    Effect.forEach([current, next], (round) => Deferred.fail(round, new NodeStopped({ reason })))
  const confirmed = Effect.suspend(() => {
    const answer = Deferred.await(next)
    demand.openUnsafe()
    return answer
  })
  /** No read is safe without the confirmations, so their defect fails the log, which halts the node. */
  const halt = (defect: unknown) => Deferred.die(log.failure, defect)
  yield* Effect.raceFirst(Effect.forever(confirm), Deferred.await(log.failure)).pipe(
    Effect.catch(({ message }) => stop(message)),
    Effect.catchDefect(halt),
    Effect.onExit(() => stop("the log is closed")),
    Effect.forkScoped({ startImmediately: true })
  )
  const watch = Effect.flatMap(log.needsCheck, (isNeeded) => (isNeeded ? confirmed : Effect.void))
  // Each page of the replay shows the lead. A failed check would halt a node whose opening must fail.
  const watching = Effect.andThen(log.replayed.await, Effect.forever(watch))
  yield* Effect.forkScoped(Effect.catchDefect(Effect.ignore(watching), halt))
  return SharedLead.of({
    confirmed,
    keep: (snapshot) => Effect.flatMap(snapshot, (value) => log.keep(value)),
    snapshotBytes: () => log.snapshotBytes,
    waitMillis: () => log.waitMillis(),
    release: (applied) => log.release(applied),
    contents: (inspection) => Contents.read(shared, log.inspect(inspection)),
    failed: Deferred.await(log.failure),
    replayFailed: Deferred.await(log.replayFailure),
    giveUp: log.giveUp
  })
})
