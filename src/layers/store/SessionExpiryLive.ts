/**
 * The leader ends client sessions that were idle for too long. It does so with a log entry, so that all
 * replicas agree (SPEC §7).
 *
 * Only the leader measures idle time, so applying the entry needs no clock. A failed attempt does not stop
 * the node, and the next scan retries.
 * Proof: `test/layers/store/SessionExpiry.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { entrySessionsMax } from "../../domain/Limits.ts"
import type { IdleSession } from "../../domain/replication/log/Payload.ts"
import { IdleSessions } from "../../domain/store/session/IdleSessions.ts"
import * as SessionTable from "../../domain/store/session/SessionTable.ts"
import { Boot } from "../../services/node/Boot.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { DamageMark } from "../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { Coordinator } from "../../services/store/Coordinator.ts"
import * as Periodic from "../base/runtime/Periodic.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import { attempt } from "../base/runtime/SynchronousFailure.ts"

/** The number of sessions read at a time. Small, so that the scan does not delay the engine's loop. */
const pageSessions = 256

const make = Effect.gen(function* () {
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const mark = yield* DamageMark
  const { sessionIdleMillis, sessionScanMillis } = yield* NodeConfig
  const { reader } = yield* StateStore
  const { groupId } = yield* Boot
  const idle = new IdleSessions({ idleMillis: sessionIdleMillis })

  /** Lists all sessions, a page at a time. */
  const listAll = Effect.gen(function* () {
    const sessions: Array<IdleSession> = []
    for (;;) {
      const after = sessions.at(-1)?.sessionId
      const page = yield* attempt(() =>
        SessionTable.list(reader, groupId, { after, limit: pageSessions })
      )
      sessions.push(...page)
      if (page.length < pageSessions) return sessions
      yield* Effect.yieldNow
    }
  })
  const scan = Effect.gen(function* () {
    if (engine.intake()._tag === "Shut") return idle.forget()
    const { applied } = engine.status()
    const open = yield* mark.reading(listAll)
    idle.note(applied, yield* RunningClock.nowMillis)
    const expired = idle.among(open)
    if (open.length === 0) return yield* engine.appliedBeyond(applied)
    for (let from = 0; from < expired.length; from += entrySessionsMax) {
      yield* coordinator.expireSessions(expired.slice(from, from + entrySessionsMax))
    }
  })
  // A scan can fail because its proposal is refused for now, or because a session record is damaged. Logging
  // at debug level is enough: the next scan retries, and the client that uses a damaged session gets an
  // error.
  const scanOrLog = Effect.catch(scan, (cause) =>
    Effect.logDebug("cannot expire sessions now", cause)
  )
  yield* Periodic.every("session expiry", sessionScanMillis, scanOrLog)
})

export const layer = Layer.effectDiscard(make)
