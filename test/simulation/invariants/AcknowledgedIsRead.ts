/**
 * I10 of SPEC §19: an acknowledged write is read back, and no read is stale. Checked on every read.
 *
 * Each key has one client, which writes increasing numbers. A linearizable read that starts after a number
 * was acknowledged or read must return that number or a later write. It must never return a write that was
 * definitely rejected. A write with an unknown outcome may take effect at any later time, but only once, so
 * an overwritten value never comes back.
 *
 * Proof: `AcknowledgedIsRead.test.ts`.
 */
import type { Findings } from "../Findings.ts"

type Fate = "open" | "acknowledged" | "failed"

/** A register's logical clock, which advances when a read returns a value or a write is acknowledged. */
type Moment = number

interface Register {
  readonly fates: Map<number, Fate>
  readonly invoked: Map<number, Moment>
  readonly seen: Set<number>
  /** Writes that had taken effect by the given moment and are not known to be overwritten. */
  readonly standing: Map<number, Moment>
  /** Writes that had been overwritten by the given moment. */
  readonly overwritten: Map<number, Moment>
  now: Moment
  /** Every later read must return this number or a newer write. */
  floor: number
}

export interface Reading {
  readonly key: string
  readonly floor: number
  readonly began: Moment
}

export class AcknowledgedIsRead {
  readonly counts = { acknowledged: 0, failed: 0, open: 0, reads: 0 }
  private readonly registers = new Map<string, Register>()
  private readonly findings: Findings

  constructor(findings: Findings) {
    this.findings = findings
  }

  get keys(): ReadonlyArray<string> {
    return [...this.registers.keys()]
  }

  next(key: string): number {
    const { fates, invoked, now } = this.register(key)
    const number = fates.size + 1
    fates.set(number, "open")
    invoked.set(number, now)
    return number
  }

  ended(key: string, number: number, fate: Fate): void {
    const register = this.register(key)
    register.fates.set(number, fate)
    this.counts[fate] += 1
    if (fate === "acknowledged") recordEffect(register, number, register.invoked.get(number)!)
    if (fate === "failed" && register.seen.has(number)) this.reportRejectedWrite(key, number)
  }

  begin(key: string): Reading {
    const { floor, now } = this.register(key)
    return { key, floor, began: now }
  }

  /** Checks the result of a read. `number` is 0 if the key does not exist. */
  end({ began, floor, key }: Reading, number: number, name: string): void {
    const register = this.register(key)
    const fate = register.fates.get(number)
    this.counts.reads += 1
    if (number < floor && fate !== "open") {
      this.findings.violated("I10", `${key}: ${number} read at ${name}, after ${floor}`)
    }
    const overwritten = register.overwritten.get(number)
    if (overwritten !== undefined && overwritten <= began) {
      this.findings.violated("I10", `${key}: ${number} read at ${name}, and overwritten before`)
    }
    if (number === 0) return
    if (fate === undefined) {
      this.findings.violated("I10", `${key}: ${number} read at ${name}, and never written`)
    }
    if (fate === "failed") this.reportRejectedWrite(key, number)
    register.seen.add(number)
    recordEffect(register, number, began)
  }

  private reportRejectedWrite(key: string, number: number): void {
    this.findings.violated("I10", `${key}: ${number} was refused, and is there`)
  }

  private register(key: string): Register {
    const register = this.registers.get(key) ?? newRegister()
    this.registers.set(key, register)
    return register
  }
}

const newRegister = (): Register => ({
  fates: new Map(),
  invoked: new Map(),
  seen: new Set(),
  standing: new Map(),
  overwritten: new Map(),
  now: 0,
  floor: 0
})

/**
 * Records that `number` was the value at some time after `since`. Every write that took effect before `since`
 * is then overwritten, because no write takes effect twice.
 */
function recordEffect(register: Register, number: number, since: Moment): void {
  const { overwritten, standing } = register
  register.now += 1
  for (const [other, moment] of standing) {
    if (other === number || moment > since) continue
    standing.delete(other)
    overwritten.set(other, register.now)
  }
  if (!standing.has(number) && !overwritten.has(number)) standing.set(number, register.now)
  register.floor = Math.max(register.floor, number)
}
