/**
 * How long each lease has left, as its leader measures it (SPEC §23).
 *
 * Only time in which this node was awake counts: after a pause those who keep leases alive have not been
 * heard yet. A new leader gives each its full time again, or what the last leader has recorded. What must
 * never happen: a lease that ends before the time is over that its holder was told. Proof:
 * `LeaseTimes.test.ts`.
 */
import * as Owner from "../grants/Owner.ts"
import type { LeaseId } from "../Ids.ts"
import type { LeaseTime } from "./LeaseCommand.ts"
import type { KnownLease } from "./LeaseTable.ts"

interface Running {
  readonly ttlMillis: number
  readonly untilMillis: number
  /** Since when its holder is silent, as far as this node knows. */
  readonly silentFromMillis: number
  /** When it is time to record what it has left. */
  readonly recordAtMillis: number
  /** May the next leader give it less than its full time? */
  readonly isRecorded: boolean
}

/**
 * After so much silence a time is recorded. A holder that is well is heard in half of its time, so for its
 * lease nothing is written. A new leader does not know who is well, and the next one may come soon.
 */
const silenceMillis = {
  known: (ttlMillis: number) => Math.min(ttlMillis / 2, gapMillisMax),
  unknown: (ttlMillis: number) => Math.min(ttlMillis / 4, 2_000)
}
/** Between two records of one lease: each lets the silence double, up to this. */
const gapMillisMax = 300_000
const restsPerLease = 16

/** Mutable: one per node; bounded by the leases that there may be. */
export class LeaseTimes {
  private readonly stepMillisMax: number
  private readonly running = new Map<LeaseId, Running>()
  /** Leases of each owner, by the first digits of their ids. */
  private readonly counts = new Map<string, number>()
  private awakeMillis = 0
  /** What remains of a planned rest, which is not a pause. */
  private restMillis = 0
  private lookedAt: number | undefined = undefined

  /** `stepMillisMax`: what may pass between two looks; what is more was a pause. */
  constructor({ stepMillisMax }: { readonly stepMillisMax: number }) {
    this.stepMillisMax = stepMillisMax
  }

  /** This node leads no more: others keep leases alive, or end them. */
  forget(): void {
    this.running.clear()
    this.counts.clear()
  }

  /** Called often; time that passes without it does not count. Returns the time that it has. */
  look(nowMillis: number): number {
    const passed = Math.max(0, nowMillis - (this.lookedAt ?? nowMillis))
    this.lookedAt = nowMillis
    this.awakeMillis += Math.min(passed, this.restMillis + this.stepMillisMax)
    this.restMillis = Math.max(0, this.restMillis - passed)
    return this.awakeMillis
  }

  /**
   * Returns how long the next look can wait if no entry is applied; infinite without leases. A pause during
   * the rest goes unnoticed, so a rest takes only a small part of what a lease has left.
   */
  beginRest(): number {
    const now = this.awakeMillis
    let millis = Number.POSITIVE_INFINITY
    for (const { recordAtMillis, untilMillis } of this.running.values()) {
      millis = Math.min(millis, gapMillisMax, Math.floor((untilMillis - now) / restsPerLease))
      if (recordAtMillis > now) millis = Math.min(millis, recordAtMillis - now)
    }
    if (this.running.size === 0) return millis
    this.restMillis = millis < this.stepMillisMax ? 0 : millis
    return this.restMillis
  }

  endRest(nowMillis: number): void {
    this.look(nowMillis)
    this.restMillis = 0
  }

  /**
   * All leases that there are, read from that moment on. Those that are new have their full time. One whose
   * time became shorter, because its client was removed, has the shorter time.
   */
  know(leases: ReadonlyArray<KnownLease>, readFromMillis: number): void {
    const ids = new Set(leases.map(({ leaseId }) => leaseId))
    const gone = [...this.running].filter(
      ([leaseId, { silentFromMillis }]) => !ids.has(leaseId) && silentFromMillis < readFromMillis
    )
    this.drop(gone.map(([leaseId]) => leaseId))
    for (const { leaseId, remainingMillis, ttlMillis } of leases) {
      const known = this.running.get(leaseId)
      const now = this.awakeMillis
      if (known === undefined) {
        this.count(leaseId, 1)
        this.running.set(leaseId, {
          ...{
            ttlMillis,
            untilMillis: now + (remainingMillis ?? ttlMillis),
            silentFromMillis: now
          },
          recordAtMillis: now + silenceMillis.unknown(ttlMillis),
          isRecorded: remainingMillis !== undefined
        })
      } else if (known.ttlMillis > ttlMillis) {
        const untilMillis = Math.min(known.untilMillis, now + ttlMillis)
        this.running.set(leaseId, { ...known, ttlMillis, untilMillis })
      }
    }
  }

  /** It is being granted: it counts already, and nobody knows yet whether it is there. */
  expect({ leaseId, ttlMillis }: Omit<KnownLease, "keyCount">, fromMillis: number): void {
    this.count(leaseId, 1)
    this.running.set(leaseId, {
      ...{ ttlMillis, untilMillis: fromMillis + ttlMillis, silentFromMillis: fromMillis },
      ...{ recordAtMillis: Number.POSITIVE_INFINITY, isRecorded: false }
    })
  }

  /**
   * It has its full time from that moment on, which {@link look} has returned. False if the next leader may
   * give it less: then nothing has changed, and its holder must not be told yet.
   */
  keep(
    { leaseId, remainingMillis, ttlMillis }: Omit<KnownLease, "keyCount">,
    fromMillis: number
  ): boolean {
    const known = this.running.get(leaseId)
    if (known?.isRecorded ?? remainingMillis !== undefined) return false
    const untilMillis = fromMillis + ttlMillis
    if (untilMillis < (known?.untilMillis ?? 0)) return true
    if (known === undefined) this.count(leaseId, 1)
    this.running.set(leaseId, {
      ...{ ttlMillis, untilMillis, silentFromMillis: fromMillis },
      recordAtMillis: fromMillis + silenceMillis.known(ttlMillis),
      isRecorded: false
    })
    return true
  }

  /** The leases of which it is time to record what they have left, as recorded from now on; `max` at most. */
  record(max: number): ReadonlyArray<LeaseTime> {
    const due: Array<LeaseTime> = []
    for (const [leaseId, running] of this.running) {
      const { recordAtMillis, silentFromMillis, untilMillis } = running
      const now = this.awakeMillis
      if (recordAtMillis > now || untilMillis <= now) continue
      if (due.length === max) break
      due.push({ leaseId, remainingMillis: Math.ceil(untilMillis - now) })
      const gapMillis = Math.min(now - silentFromMillis, gapMillisMax)
      this.running.set(leaseId, { ...running, recordAtMillis: now + gapMillis, isRecorded: true })
    }
    return due
  }

  /** The next leader gives them their full time. */
  recordedFull(leaseIds: ReadonlyArray<LeaseId>): void {
    for (const leaseId of leaseIds) {
      const running = this.running.get(leaseId)
      if (running !== undefined) this.running.set(leaseId, { ...running, isRecorded: false })
    }
  }

  /** These leases have ended. */
  drop(leaseIds: ReadonlyArray<LeaseId>): void {
    for (const leaseId of leaseIds) if (this.running.delete(leaseId)) this.count(leaseId, -1)
  }

  has(leaseId: LeaseId): boolean {
    return this.running.has(leaseId)
  }

  /** How many leases have the same owner as this one. */
  countLike(leaseId: LeaseId): number {
    return this.counts.get(Owner.ownerIn(leaseId)) ?? 0
  }

  private count(leaseId: LeaseId, more: 1 | -1): void {
    const owner = Owner.ownerIn(leaseId)
    const count = (this.counts.get(owner) ?? 0) + more
    if (count === 0) this.counts.delete(owner)
    else this.counts.set(owner, count)
  }

  /** Those whose time is over. */
  over(): ReadonlyArray<LeaseId> {
    const over: Array<LeaseId> = []
    for (const [leaseId, { untilMillis }] of this.running) {
      if (untilMillis <= this.awakeMillis) over.push(leaseId)
    }
    return over
  }

  isOver(leaseId: LeaseId): boolean {
    const running = this.running.get(leaseId)
    return running !== undefined && running.untilMillis <= this.awakeMillis
  }

  /** `undefined` if it does not know it yet: then it has all. */
  remainingMillis(leaseId: LeaseId): number | undefined {
    const running = this.running.get(leaseId)
    return running && Math.max(0, running.untilMillis - this.awakeMillis)
  }
}
