/**
 * Manages leases on the leader. The leader runs a timer for each lease, and ends an expired lease with a log
 * entry (SPEC §23).
 *
 * A lease never expires before the time promised to its holder, even if the leader changes. To ensure this, a
 * renewal does two things before it succeeds. First, it checks with a quorum that this node is still the
 * leader. Second, if the Raft log says that part of the lease's time is used up, the renewal writes an entry
 * that restores the full time (`LeaseTimesRecorded`). A client lists only its own leases, unless it is an
 * administrator (SPEC §21).
 * Proof: `test/layers/store/Leases.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { LeaseId, LogIndex, Term } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Access from "../../domain/membership/grants/Access.ts"
import * as Owner from "../../domain/membership/grants/Owner.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import { NotLeader } from "../../domain/replication/engine/Errors.ts"
import * as Weight from "../../domain/replication/engine/Weight.ts"
import { shareOf } from "../../domain/server/shares/Quotas.ts"
import {
  LeaseTimeOutOfRange,
  LeaseUnknown,
  TooManyLeases
} from "../../domain/store/lease/Errors.ts"
import * as LeaseTable from "../../domain/store/lease/LeaseTable.ts"
import { LeaseTimes } from "../../domain/store/lease/LeaseTimes.ts"
import { Boot } from "../../services/node/Boot.ts"
import { Started } from "../../services/node/Started.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { DamageMark } from "../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { RequestCaller } from "../../services/server/RequestCaller.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { Coordinator } from "../../services/store/Coordinator.ts"
import { Leases } from "../../services/store/Leases.ts"
import * as MonotonicClock from "../base/runtime/MonotonicClock.ts"
import * as Periodic from "../base/runtime/Periodic.ts"
import * as WriteDeadline from "../base/runtime/WriteDeadline.ts"
import * as DeletePace from "./DeletePace.ts"
import * as LeaseTimesRecorded from "./LeaseTimesRecorded.ts"
import * as WatchLevelGuard from "./WatchLevelGuard.ts"

/**
 * The interval between checks for expired leases. A gap of more than `stepMillisMax` between two checks means
 * that the process was paused.
 */
const scanMillis = 250
const stepMillisMax = 4 * scanMillis
/**
 * The leader reloads all leases from the state after this many checks for expired leases. A request to grant
 * or revoke a lease can time out and still be applied. Without the reload, the timers in memory would miss
 * that change.
 */
const scansPerReading = 20
const pageLeases = 256
type LeasePage = Owner.IdPage<LeaseId>
const allLeases: LeasePage = { after: undefined, limit: pageLeases }
/** The maximum number of leases per client, so that one client cannot use up all leases. */
const ownedLeasesMax = shareOf(Limits.leasesMax)

const make = Effect.gen(function* () {
  const hasLevel = yield* WatchLevelGuard.make
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const nowMillis = yield* MonotonicClock.now
  const { endExpired, find, keep, leading, list, revoke, times, tryGrant } = yield* makeTimes
  const steppedDown = Effect.callback<void>((resume) =>
    Effect.sync(
      engine.watchLeadership(() => {
        if (engine.intake()._tag === "Shut") resume(Effect.yieldNow)
      })
    )
  )
  /** A replaced leader does not wait for its own disk, so that a renewal reaches its successor in time. */
  const whileLeading = Effect.raceFirst(
    Effect.flatMap(Effect.raceFirst(engine.leftBehind, steppedDown), () =>
      Effect.fail(new NotLeader({ leader: engine.status().leader }))
    )
  )

  return Leases.of({
    grant: Effect.fnUntraced(function* ({ leaseId, ttlMillis }) {
      const term = yield* leading
      const { leaseMillisMax: millisMax, leaseMillisMin: millisMin } = Limits
      const isInRange =
        Number.isInteger(ttlMillis) && ttlMillis >= millisMin && ttlMillis <= millisMax
      if (!isInRange) return yield* new LeaseTimeOutOfRange({ ttlMillis, millisMin, millisMax })
      yield* WriteDeadline.limit(hasLevel)
      const isOfClient = (yield* RequestCaller)._tag === "Client"
      if (isOfClient && !times.has(leaseId) && times.countLike(leaseId) >= ownedLeasesMax) {
        return yield* new TooManyLeases({ leasesMax: ownedLeasesMax, isOwn: true })
      }
      // Count the lease towards the client's limit before granting it, so that concurrent grants cannot
      // exceed the limit.
      const isNew = !times.has(leaseId) && (yield* find(leaseId)) === undefined
      if (isNew) times.expect({ leaseId, ttlMillis }, times.look(nowMillis()))
      const grant = tryGrant({ leaseId, ttlMillis })
      yield* grant.pipe(
        // A lease with this id has expired but is not deleted yet. End the old lease, then grant a new one.
        Effect.catchTag("LeaseUnknown", () => Effect.andThen(endExpired([leaseId], term), grant)),
        Effect.catchTag("LeaseUnknown", () => Effect.fail(new NotLeader({ leader: undefined }))),
        Effect.tapError(() => Effect.sync(() => times.drop(isNew ? [leaseId] : [])))
      )
      return { leaseId }
    }),
    keepAlive: Effect.fnUntraced(function* (leaseId) {
      const term = yield* leading
      const calledAt = times.look(nowMillis())
      times.hear(leaseId, calledAt)
      yield* WriteDeadline.limit(engine.readIndex)
      // Fail if this node lost leadership meanwhile, because the new leader runs its own timer for the lease.
      if ((yield* leading) !== term) return yield* new NotLeader({ leader: undefined })
      const { ttlMillis } = yield* keep(leaseId, calledAt)
      return { ttlMillis }
    }, whileLeading),
    revoke: Effect.fnUntraced(function* (leaseId) {
      yield* leading
      const count = yield* revoke(leaseId)
      return { wasThere: count > 0 }
    }),
    list: Effect.gen(function* () {
      yield* leading
      yield* engine.readIndex
      const caller = yield* RequestCaller
      const seesAll =
        caller._tag !== "Client" ||
        Access.grantOf(applied.members.access, caller.pin)?.role === "admin"
      const leases = yield* list(
        seesAll ? allLeases : Owner.idsOf(Owner.of(caller.pin), pageLeases)
      )
      times.look(nowMillis())
      return leases.map((lease) => ({
        ...lease,
        remainingMillis:
          times.remainingMillis(lease.leaseId) ?? lease.remainingMillis ?? lease.ttlMillis
      }))
    })
  })
})

/** Measures the time of each lease, and ends the leases that expire. */
const makeTimes = Effect.gen(function* () {
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const { reader } = yield* StateStore
  const mark = yield* DamageMark
  const { groupId } = yield* Boot
  const nowMillis = yield* MonotonicClock.now
  const times = new LeaseTimes({ stepMillisMax })
  const find = (leaseId: LeaseId) =>
    Effect.orDie(mark.reading(Effect.sync(() => LeaseTable.find(reader, groupId, leaseId))))
  const list = (first: LeasePage) => Effect.orDie(mark.reading(readPages(reader, groupId, first)))

  let measuredTerm: Term | undefined
  let scanCount = 0
  /**
   * The index of the last log entry that had been applied when the leases were last reloaded into `times`.
   */
  let readIndex = 0 as LogIndex
  /** Returns the term in which this node is the leader. Discards the lease timers if the term has changed. */
  const leading = Effect.suspend(() => {
    const intake = engine.intake()
    const term = intake._tag === "Shut" ? undefined : intake.term
    if (term !== measuredTerm) {
      times.forget()
      measuredTerm = term
      scanCount = 0
    }
    return intake._tag === "Shut" ? Effect.fail(intake.reason) : Effect.succeed(intake.term)
  })
  const records = yield* LeaseTimesRecorded.make(times, leading)
  /**
   * Resets the lease to its full time to live, counted from `fromMillis`. The renewal holds even if the
   * leader changes.
   */
  const keep = Effect.fnUntraced(function* (leaseId: LeaseId, fromMillis: number) {
    const term = yield* leading
    for (;;) {
      const lease = yield* find(leaseId)
      // Do not renew an expired lease, because the entry that ends it may already be proposed.
      if (lease === undefined || times.isOver(leaseId)) return yield* new LeaseUnknown({ leaseId })
      if (times.keep(lease, fromMillis)) return lease
      yield* WriteDeadline.limit(records.full(leaseId))
      // Fail if the term has changed. Another leader may meanwhile have reduced the lease's remaining time.
      if ((yield* leading) !== term) return yield* new NotLeader({ leader: undefined })
    }
  })
  /** The unanswered grants, except those behind which the expiry of their id is queued. */
  const standingGrants = new Set<{ readonly leaseId: LeaseId }>()
  /** Fails with `LeaseUnknown` if the id belongs to an expired lease, whose end would undo the grant. */
  const tryGrant = (lease: { readonly leaseId: LeaseId; readonly ttlMillis: number }) =>
    Effect.gen(function* () {
      const { leaseId } = lease
      standingGrants.add(lease)
      yield* coordinator.grantLease(lease)
      // If this call is a retry, an earlier attempt may have granted the lease, and its timer may already be
      // running. Renew the lease right after the grant, so that the caller gets the full time.
      yield* keep(leaseId, times.look(nowMillis()))
      if (!standingGrants.has(lease)) return yield* new LeaseUnknown({ leaseId })
    }).pipe(Effect.ensuring(Effect.sync(() => standingGrants.delete(lease))))
  const pace = yield* DeletePace.make
  const end = (leaseIds: ReadonlyArray<LeaseId>, term?: Term) => {
    const weigh = () => Weight.ofLeases(reader, groupId, leaseIds)
    return Effect.map(coordinator.endLeases(leaseIds, term, weigh), (count) => {
      times.drop(leaseIds)
      return count
    })
  }
  const revoke = (leaseId: LeaseId) => pace.run(DeletePace.keysMax, end([leaseId]))
  /** Checks the timers only as it queues the entry, because an id can be granted again during any wait. */
  const endExpired = (candidates: ReadonlyArray<LeaseId>, term: Term) =>
    pace.run(
      DeletePace.keysMax,
      Effect.suspend(() => {
        const leaseIds = new Set(candidates.filter((leaseId) => times.isOver(leaseId)))
        if (leaseIds.size === 0) return Effect.void
        for (const grant of standingGrants)
          if (leaseIds.has(grant.leaseId)) standingGrants.delete(grant)
        return end([...leaseIds], term)
      })
    )
  const scan = Effect.gen(function* () {
    times.look(nowMillis())
    const { applied } = engine.status()
    if (engine.intake()._tag === "Shut") return yield* Effect.ignore(leading)
    const term = yield* leading
    if (scanCount++ % scansPerReading === 0) {
      const readFrom = times.look(nowMillis())
      const leases = yield* list(allLeases)
      if ((yield* leading) !== term) return
      times.know(leases, readFrom)
      readIndex = applied
    }
    let batch: Array<LeaseId> = []
    let weight = 0
    for (const leaseId of times.over()) {
      batch.push(leaseId)
      weight += Weight.ofLease(yield* find(leaseId))
      if (weight < Limits.syncOperationsMax) continue
      yield* endExpired(batch, term)
      batch = []
      weight = 0
    }
    if (batch.length > 0) yield* endExpired(batch, term)
    yield* records.silent
  })
  const scanOrLog = Effect.catch(mark.reading(scan), (cause) =>
    Effect.logDebug("cannot expire leases now", cause)
  )
  /**
   * Runs `scan` every `scanMillis`. The loop waits longer if no log entry was applied since the leases were
   * last reloaded. It then sleeps until a lease needs attention or a new entry is applied.
   */
  const keepScanning = Effect.gen(function* () {
    const applied = yield* AppliedState
    // The countdowns begin with the first scan.
    yield* yield* Started
    // Do not scan until the cluster's level supports leases. Until then, a scan finds nothing. Such scans
    // would waste CPU in a process that runs many nodes, such as a process that keeps many Raft logs in a
    // database.
    while (applied.members.level < Level.watchesAndLeases)
      yield* engine.appliedBeyond(applied.position.index)
    for (;;) {
      yield* Effect.sleep(scanMillis)
      yield* scanOrLog
      if (engine.status().applied > readIndex) continue
      const restMillis = times.beginRest()
      if (restMillis > 0) yield* Effect.timeoutOption(engine.appliedBeyond(readIndex), restMillis)
      times.endRest(nowMillis())
    }
  })
  yield* Periodic.fork("lease expiry", keepScanning)
  return { endExpired, find, keep, leading, list, revoke, times, tryGrant }
})

/** Reads this page and all that follow, and yields to other fibers between pages. */
const readPages = (
  reader: StateStore["Service"]["reader"],
  groupId: Boot["Service"]["groupId"],
  first: LeasePage
): Effect.Effect<ReadonlyArray<LeaseTable.KnownLease>> =>
  Effect.gen(function* () {
    const leases: Array<LeaseTable.KnownLease> = []
    for (;;) {
      const after = leases.at(-1)?.leaseId ?? first.after
      const page = LeaseTable.list(reader, groupId, { ...first, after })
      leases.push(...page)
      if (page.length < first.limit) return leases
      yield* Effect.yieldNow
    }
  })

export const layer = Layer.effect(Leases, make)
