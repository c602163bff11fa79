/**
 * The remaining time of each lease, as the leader measures it (SPEC §23).
 *
 * The countdowns stop while this node's process is paused, because holders cannot renew their leases during a
 * pause. A new leader resumes each countdown from the remaining time that the previous leader recorded. If no
 * time was recorded, the lease gets its full TTL. A lease never ends before the time that was promised to its
 * holder.
 * Proof: `LeaseTimes.test.ts`.
 */

import type { LeaseId } from "../../Ids.ts"
import * as Owner from "../../membership/grants/Owner.ts"
import type { LeaseTime } from "./LeaseCommand.ts"
import type { KnownLease } from "./LeaseTable.ts"

interface Timer {
  readonly ttlMillis: number
  readonly untilMillis: number
  /** The time of the holder's last renewal, or else the time at which this node first saw the lease. */
  readonly silentFromMillis: number
  /** The time at which the latest renewal arrived. It may still be waiting for its confirmation. */
  readonly heardAtMillis?: number
  /** The time at which the leader should next write the lease's remaining time to the log. */
  readonly recordAtMillis: number
  /**
   * True if the log might hold a remaining time for this lease. The next leader would resume from that time
   * instead of the full TTL.
   */
  readonly isRecorded: boolean
}

/**
 * How long the leader waits for a renewal before it writes the lease's remaining time to the log. Without
 * that entry, every new leader would restart the full TTL, and an abandoned lease might never end.
 *
 * The normal wait is `afterRenewal`. A healthy holder renews within half the TTL, and so causes no such
 * entries. Until this leader has seen a renewal of the lease, it uses the shorter wait, `beforeRenewal`,
 * because the holder might already be down.
 */
const silenceMillis = {
  afterRenewal: (ttlMillis: number) => Math.min(ttlMillis / 2, gapMillisMax),
  beforeRenewal: (ttlMillis: number) => Math.min(ttlMillis / 4, 2_000)
}
/**
 * While a lease is not renewed, the leader repeatedly writes the lease's remaining time to the log. The
 * interval between these writes doubles each time, up to this limit.
 */
const gapMillisMax = 300_000
const restsPerLease = 16

/** Tracks when each lease expires. Each node has one mutable instance, with at most one timer per lease. */
export class LeaseTimes {
  private readonly stepMillisMax: number
  private readonly timers = new Map<LeaseId, Timer>()
  /** How many leases each client has, keyed by the prefix that all lease ids of that client share. */
  private readonly counts = new Map<string, number>()
  private awakeMillis = 0
  /**
   * The time left in the sleep that the caller announced with `beginRest`. Leases keep counting down during
   * this planned sleep. Without this field, `look` would mistake the sleep for a pause of the process.
   */
  private restMillis = 0
  private lastLookMillis: number | undefined = undefined

  /**
   * `stepMillisMax` is the longest normal gap between two calls of `look`. A longer gap means that the
   * process was paused, so the extra time is not deducted from the leases.
   */
  constructor({ stepMillisMax }: { readonly stepMillisMax: number }) {
    this.stepMillisMax = stepMillisMax
  }

  /**
   * Drops all timers. Call this when the node stops leading, because the next leader takes over the
   * countdowns.
   */
  forget(): void {
    this.timers.clear()
    this.counts.clear()
  }

  /**
   * Advances the lease clock, which drives all countdowns, and returns the clock's time. Leave at most
   * `stepMillisMax` between two calls, plus any sleep announced with `beginRest`. The clock skips the time
   * beyond that limit, because it assumes that the process was paused.
   */
  look(nowMillis: number): number {
    const elapsedMillis = Math.max(0, nowMillis - (this.lastLookMillis ?? nowMillis))
    this.lastLookMillis = nowMillis
    this.awakeMillis += Math.min(elapsedMillis, this.restMillis + this.stepMillisMax)
    this.restMillis = Math.max(0, this.restMillis - elapsedMillis)
    return this.awakeMillis
  }

  /**
   * Returns how long the caller may sleep before it checks the leases again, or infinity if there are no
   * leases. The caller must wake up earlier if a log entry is applied. If the process is paused during this
   * sleep, the pause goes undetected and the leases lose that time. To keep this loss small, the sleep lasts
   * at most 1/16 of the shortest remaining time.
   */
  beginRest(): number {
    const now = this.awakeMillis
    let millis = Number.POSITIVE_INFINITY
    for (const { recordAtMillis, untilMillis } of this.timers.values()) {
      millis = Math.min(millis, gapMillisMax, Math.floor((untilMillis - now) / restsPerLease))
      if (recordAtMillis > now) millis = Math.min(millis, recordAtMillis - now)
    }
    if (this.timers.size === 0) return millis
    this.restMillis = millis < this.stepMillisMax ? 0 : millis
    return this.restMillis
  }

  endRest(nowMillis: number): void {
    this.look(nowMillis)
    this.restMillis = 0
  }

  /**
   * Updates the timers to match `leases`, the list of all leases in the state. `readFromMillis` is the time
   * at which the caller began to read that list.
   * - An unlisted lease loses its timer, unless the lease was granted or renewed since `readFromMillis`.
   * - A listed lease gets a timer if it has none. The timer starts from the recorded remaining time, or else
   *   from the full TTL.
   * - A timer is shortened if its lease's TTL was reduced, which happens when the lease's client is removed.
   *   A timer that has started since `readFromMillis` is kept, because it may belong to a later grant.
   */
  know(leases: ReadonlyArray<KnownLease>, readFromMillis: number): void {
    const ids = new Set(leases.map(({ leaseId }) => leaseId))
    const endedLeases = [...this.timers].filter(
      ([leaseId, { silentFromMillis }]) => !ids.has(leaseId) && silentFromMillis < readFromMillis
    )
    this.drop(endedLeases.map(([leaseId]) => leaseId))
    for (const { leaseId, remainingMillis, ttlMillis } of leases) {
      const timer = this.timers.get(leaseId)
      const now = this.awakeMillis
      if (timer === undefined) {
        this.count(leaseId, 1)
        this.timers.set(leaseId, {
          ttlMillis,
          untilMillis: now + (remainingMillis ?? ttlMillis),
          silentFromMillis: now,
          recordAtMillis: now + silenceMillis.beforeRenewal(ttlMillis),
          isRecorded: remainingMillis !== undefined
        })
      } else if (timer.ttlMillis > ttlMillis && timer.silentFromMillis < readFromMillis) {
        const untilMillis = Math.min(timer.untilMillis, now + ttlMillis)
        this.timers.set(leaseId, { ...timer, ttlMillis, untilMillis })
      }
    }
  }

  /**
   * Starts a timer for a lease that was requested but is not in the state yet. From now on, the lease counts
   * towards its client's limit.
   */
  expect({ leaseId, ttlMillis }: Omit<KnownLease, "keyCount">, fromMillis: number): void {
    this.count(leaseId, 1)
    this.timers.set(leaseId, {
      ttlMillis,
      untilMillis: fromMillis + ttlMillis,
      silentFromMillis: fromMillis,
      recordAtMillis: Number.POSITIVE_INFINITY,
      isRecorded: false
    })
  }

  /**
   * Notes that a renewal has arrived, so the holder is not silent. A record of the lease's time would make
   * that renewal wait for two writes, which a slow disk can stretch beyond the TTL.
   */
  hear(leaseId: LeaseId, atMillis: number): void {
    const timer = this.timers.get(leaseId)
    if (timer === undefined) return
    const recordAtMillis = atMillis + silenceMillis.afterRenewal(timer.ttlMillis)
    this.timers.set(leaseId, {
      ...timer,
      heardAtMillis: atMillis,
      recordAtMillis: Math.max(recordAtMillis, timer.recordAtMillis)
    })
  }

  /**
   * Renews the lease for its full TTL, starting at `fromMillis`, which must come from {@link look}. If the
   * log might still hold a remaining time for this lease, returns false and does not renew. The caller must
   * then clear that recorded time before it confirms the renewal to the holder. Otherwise a new leader would
   * resume from the recorded time, and end the lease too early.
   */
  keep(
    { leaseId, remainingMillis, ttlMillis }: Omit<KnownLease, "keyCount">,
    fromMillis: number
  ): boolean {
    const timer = this.timers.get(leaseId)
    if (timer?.isRecorded ?? remainingMillis !== undefined) return false
    const untilMillis = fromMillis + ttlMillis
    if (untilMillis < (timer?.untilMillis ?? 0)) return true
    if (timer === undefined) this.count(leaseId, 1)
    const heardAtMillis = Math.max(fromMillis, timer?.heardAtMillis ?? 0)
    this.timers.set(leaseId, {
      ttlMillis,
      untilMillis,
      silentFromMillis: fromMillis,
      heardAtMillis,
      recordAtMillis: heardAtMillis + silenceMillis.afterRenewal(ttlMillis),
      isRecorded: false
    })
    return true
  }

  /**
   * Returns the remaining times that the leader should now write to the log, for up to `max` leases. Marks
   * those leases as recorded.
   */
  record(max: number): ReadonlyArray<LeaseTime> {
    const times: Array<LeaseTime> = []
    for (const [leaseId, timer] of this.timers) {
      const { recordAtMillis, silentFromMillis, untilMillis } = timer
      const now = this.awakeMillis
      if (recordAtMillis > now || untilMillis <= now) continue
      if (times.length === max) break
      times.push({ leaseId, remainingMillis: Math.ceil(untilMillis - now) })
      const gapMillis = Math.min(now - silentFromMillis, gapMillisMax)
      this.timers.set(leaseId, { ...timer, recordAtMillis: now + gapMillis, isRecorded: true })
    }
    return times
  }

  /**
   * Marks these leases as having no recorded time, so that the method `keep` can renew them again. Call this
   * after a log entry has cleared their recorded times.
   */
  recordedFull(leaseIds: ReadonlyArray<LeaseId>): void {
    for (const leaseId of leaseIds) {
      const timer = this.timers.get(leaseId)
      if (timer !== undefined) this.timers.set(leaseId, { ...timer, isRecorded: false })
    }
  }

  /** Forgets leases that have ended. */
  drop(leaseIds: ReadonlyArray<LeaseId>): void {
    for (const leaseId of leaseIds) if (this.timers.delete(leaseId)) this.count(leaseId, -1)
  }

  has(leaseId: LeaseId): boolean {
    return this.timers.has(leaseId)
  }

  /** Returns the number of leases that have the same owner as this lease. */
  countLike(leaseId: LeaseId): number {
    return this.counts.get(Owner.ownerIn(leaseId)) ?? 0
  }

  private count(leaseId: LeaseId, delta: 1 | -1): void {
    const owner = Owner.ownerIn(leaseId)
    const count = (this.counts.get(owner) ?? 0) + delta
    if (count === 0) this.counts.delete(owner)
    else this.counts.set(owner, count)
  }

  /** Returns the expired leases. */
  over(): ReadonlyArray<LeaseId> {
    const expiredIds: Array<LeaseId> = []
    for (const [leaseId, { untilMillis }] of this.timers) {
      if (untilMillis <= this.awakeMillis) expiredIds.push(leaseId)
    }
    return expiredIds
  }

  isOver(leaseId: LeaseId): boolean {
    const timer = this.timers.get(leaseId)
    return timer !== undefined && timer.untilMillis <= this.awakeMillis
  }

  /**
   * Returns the time that the lease has left. Returns `undefined` if the lease has no timer yet, which means
   * that its countdown has not started.
   */
  remainingMillis(leaseId: LeaseId): number | undefined {
    const timer = this.timers.get(leaseId)
    return timer && Math.max(0, timer.untilMillis - this.awakeMillis)
  }
}
