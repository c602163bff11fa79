/**
 * Opens sessions within the limits, and makes room by ending idle sessions of the same owner (SPEC §7).
 *
 * Ending a session never lets a write be applied twice. At worst, a retry can no longer learn its outcome. So
 * a session stays for as long as a client retries by default. Every member measures that time, so that a new
 * leader can make room at once. A node may never run for that long, so many changes of leader count too.
 * Proof: `test/layers/store/SessionRoom.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Limits from "../../domain/Limits.ts"
import * as Owner from "../../domain/membership/grants/Owner.ts"
import type { IdleSession } from "../../domain/replication/log/Payload.ts"
import * as RecentTerms from "../../domain/replication/log/RecentTerms.ts"
import type { SessionId } from "../../domain/replication/log/Request.ts"
import { TooManySessions } from "../../domain/store/session/Errors.ts"
import { IdleSessions } from "../../domain/store/session/IdleSessions.ts"
import * as SessionTable from "../../domain/store/session/SessionTable.ts"
import { Boot } from "../../services/node/Boot.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { DamageMark } from "../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { Coordinator } from "../../services/store/Coordinator.ts"
import * as Periodic from "../base/runtime/Periodic.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import * as DamageGuard from "./DamageGuard.ts"

const { entrySessionsMax, ownedSessionsMax, sessionsMax } = Limits
const noteMillis = 1_000
/** An earlier release let the callers without a grant take all sessions, so one entry may not be enough. */
const entriesMax = sessionsMax / entrySessionsMax
const withoutGrant = ""
/** A session is idle if this many leaders, or starts of a sole voter, have come since its last use. */
const idleTermCount = 64

type Open = Coordinator["Service"]["openSession"]

/** The limit that is reached, and the sessions that may make room. */
interface Shortage {
  readonly limit: number
  readonly idle: ReadonlyArray<IdleSession>
}

export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const mark = yield* DamageMark
  const { groupId } = yield* Boot
  const { reader } = yield* StateStore
  const log = yield* RaftLogStore
  const damageAt = yield* DamageGuard.makeForSessions
  const idle = new IdleSessions({ idleMillis: Limits.retryMillisDefault })
  /**
   * The sessions that are proposed but not applied yet. They count towards the limit, so that concurrent
   * calls cannot exceed it.
   */
  const opening = new Set<SessionId>()
  /**
   * The latest refusal of each owner. It holds until the next note, or until the number of sessions changes.
   * Otherwise each retry of each waiting client would read all sessions.
   */
  const refusals = new Map<string, Shortage & { readonly count: number }>()
  const note = Effect.map(RunningClock.nowMillis, (nowMillis) => {
    idle.note(applied.position.index, nowMillis)
    refusals.clear()
  })
  yield* note
  const untilNeeded = Effect.suspend(() => {
    const { index } = applied.position
    return idle.isSettledAt(index) ? engine.appliedBeyond(index) : Effect.void
  })
  yield* Periodic.every("idle sessions", noteMillis, Effect.andThen(note, untilNeeded))

  const shortageOf = (sessionId: SessionId): Shortage | undefined => {
    // The coordinator refuses the proposal, and names the leader.
    if (engine.intake()._tag === "Shut") return undefined
    const count = SessionTable.countOf(reader, groupId)
    if (count + opening.size < ownedSessionsMax) return undefined
    if (opening.has(sessionId) || applied.session(sessionId) !== undefined) return undefined
    const granted = new Set(Array.from(applied.members.access.values(), ({ pin }) => Owner.of(pin)))
    const ownerOf = (id: SessionId) =>
      granted.has(Owner.ownerIn(id)) ? Owner.ownerIn(id) : withoutGrant
    const owner = ownerOf(sessionId)
    if (refusals.get(owner)?.count === count) return refusals.get(owner)
    const owned =
      owner === withoutGrant
        ? SessionTable.list(reader, groupId, { after: undefined, limit: sessionsMax }).filter(
            (session) => ownerOf(session.sessionId) === owner
          )
        : SessionTable.ownedBy(reader, groupId, owner)
    const pending = [...opening].filter((id) => applied.session(id) === undefined)
    const isOwnerFull =
      owned.length + pending.filter((id) => ownerOf(id) === owner).length >= ownedSessionsMax
    if (!isOwnerFull && count + pending.length < sessionsMax) return undefined
    const shortage = {
      limit: isOwnerFull ? ownedSessionsMax : sessionsMax,
      idle: idle.among(owned, RecentTerms.indexBefore(log.reader, idleTermCount))
    }
    if (shortage.idle.length === 0) refusals.set(owner, { ...shortage, count })
    return shortage
  }
  /** Counts and reserves in one step. A damaged record of another session must not keep every client out. */
  const reserve = (sessionId: SessionId) =>
    Effect.sync(() => {
      const shortage = mark.unlessDamaged(() => shortageOf(sessionId))
      if (shortage === undefined) opening.add(sessionId)
      return shortage
    })

  const open: Open = Effect.fnUntraced(
    function* (sessionId: SessionId) {
      const refusal = engine.intake()._tag === "Shut" ? undefined : damageAt(sessionId)
      if (refusal !== undefined) return yield* refusal
      for (let entryCount = 0; ; entryCount++) {
        const shortage = yield* reserve(sessionId)
        if (shortage === undefined) return yield* coordinator.openSession(sessionId)
        if (shortage.idle.length === 0 || entryCount === entriesMax) {
          return yield* new TooManySessions({ sessionsMax: shortage.limit })
        }
        yield* coordinator.expireSessions(shortage.idle.slice(0, entrySessionsMax))
      }
    },
    (effect, sessionId) =>
      Effect.ensuring(
        effect,
        Effect.sync(() => opening.delete(sessionId))
      )
  )
  return open
})
