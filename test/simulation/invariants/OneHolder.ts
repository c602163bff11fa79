/**
 * Locks (SPEC §23): a waiter takes a lock only while its key exists, a lock has one holder at a time, and
 * each holder's fencing number is greater than all earlier numbers.
 *
 * Two holders are exempt, both only if an operator has removed their key:
 *
 * - a holder whose key was removed after it had entered, that is, after the read that admitted it;
 * - a holder that got the lock from its own program, before a release in that program had found no key.
 *
 * Checked whenever a client enters its critical section. Simulated time passes only while nothing can run. So
 * the read or the hand-over that admits a waiter has the same time as its entry.
 */
import type { Findings } from "../Findings.ts"

export interface Place {
  readonly program: string
  readonly fencing: number
  readonly leaseId: string | undefined
}

interface KnownPlace extends Place {
  /** When a read last showed the key to its program. */
  readAtMillis?: number
  /** When a release in the same program first found no key, since this place joined the line. */
  doubtedAtMillis?: number
}

interface Removal {
  readonly covers: (place: Place) => boolean
  isAcknowledged: boolean
}

export class OneHolder {
  private readonly places = new Map<number, KnownPlace>()
  private readonly holders = new Set<Place>()
  private readonly removals = new Set<Removal>()
  /** When a holder last left, by program. */
  private readonly leftAtMillis = new Map<string, number>()
  private last = 0
  private readonly findings: Findings
  private readonly nowMillis: () => number

  constructor(findings: Findings, nowMillis: () => number) {
    this.findings = findings
    this.nowMillis = nowMillis
  }

  joins(place: Place): void {
    this.places.set(place.fencing, { ...place })
  }

  reads(program: string, entries: ReadonlyArray<{ readonly createRevision: number }>): void {
    for (const { createRevision } of entries) {
      const place = this.places.get(createRevision)
      if (place?.program === program) place.readAtMillis = this.nowMillis()
    }
  }

  findsNoKey(program: string): void {
    for (const place of this.places.values())
      if (place.program === program) place.doubtedAtMillis ??= this.nowMillis()
  }

  /** Call it before an operator's request is sent, and call the result if an answer arrives. */
  removes(covers: Removal["covers"]): (isApplied: boolean) => void {
    const removal = { covers, isAcknowledged: false }
    this.removals.add(removal)
    return (isApplied) => {
      if (isApplied) removal.isAcknowledged = true
      else this.removals.delete(removal)
    }
  }

  takes(fencing: number): void {
    const { findings, last } = this
    const place = this.places.get(fencing)!
    const { program } = place
    const removals = this.removalsOf(place)
    findings.expect(
      !removals.some(({ isAcknowledged }) => isAcknowledged) || this.isExempt(place),
      "lock",
      () => `${program} takes the lock with fencing number ${fencing}, but its key was removed`
    )
    for (const holder of this.holders) {
      // Only the key of the earlier place keeps the later place out.
      findings.expect(
        this.removalsOf(holder.fencing < fencing ? holder : place).length > 0,
        "lock",
        () => `${program} and ${holder.program} both hold the lock`
      )
    }
    findings.expect(
      fencing > last || removals.length > 0,
      "lock",
      () => `${program} holds the lock with fencing number ${fencing}, after ${last}`
    )
    this.holders.add(place)
    this.last = Math.max(last, fencing)
  }

  leaves(fencing: number): void {
    const place = this.places.get(fencing)!
    this.holders.delete(place)
    this.leftAtMillis.set(place.program, this.nowMillis())
  }

  private removalsOf(place: Place): ReadonlyArray<Removal> {
    return [...this.removals].filter(({ covers }) => covers(place))
  }

  private isExempt({ doubtedAtMillis, program, readAtMillis }: KnownPlace): boolean {
    const now = this.nowMillis()
    const isHandedOver = this.leftAtMillis.get(program) === now
    return readAtMillis === now || (isHandedOver && (doubtedAtMillis ?? now) === now)
  }
}
