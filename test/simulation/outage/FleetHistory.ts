/**
 * Records the writes of a fleet, and checks them. Every write has a key and a value of its own, so a frame,
 * an entry of the log and the final state each show which writes they hold.
 *
 * A violation does not end the run, because one fault of a node often violates several checks.
 */
import * as FailureMeaning from "../../../src/domain/server/api/FailureMeaning.ts"
import type { KeyedValue } from "../../../src/domain/store/machine/ValueStore.ts"
import type { World } from "../World.ts"

/** The simulator's README describes each check. */
type Check = "unanswered" | "overdue" | "refused" | "abandoned" | "stalled" | "lost" | "once"

/** Covers a message's way to the node, on to the leader, and back. */
const toleranceMillis = 50

/** One holder's time with a lock. */
export interface Turn {
  readonly lock: string
  readonly fencing: number
}

export interface Write {
  readonly key: string
  readonly value: string
  readonly turn: Turn | undefined
  readonly attempts: Array<Attempt>
  outcome?: "applied" | "notApplied" | "unknown" | "abandoned"
  /** The revision that the caller received. */
  revision?: number
}

/** One arrival of a write at a node. */
export interface Attempt {
  readonly node: string
  readonly sentAt: number
  /** True once the node has answered "not applied". */
  isRefused: boolean
}

export interface Span {
  readonly from: number
  readonly until: number
}

export class FleetHistory {
  /** The first violation of each check. */
  readonly violations = new Map<Check, string>()
  /** When each node was frozen. That time does not count towards its time-outs (SPEC §9). */
  readonly freezes = new Map<string, Span>()
  private readonly writes = new Map<string, Write>()
  private readonly world: Pick<World, "findings" | "sim">
  private readonly timeoutMillis: number

  constructor(world: Pick<World, "findings" | "sim">, timeoutMillis: number) {
    this.world = world
    this.timeoutMillis = timeoutMillis
  }

  begin(turn?: Turn): Write {
    const key = `write/${this.writes.size}/`
    const write = { key, value: `value of ${key}`, turn, attempts: [] }
    this.writes.set(write.key, write)
    return write
  }

  /** Records that a client sends a request. Returns `undefined` for the client's own requests. */
  sent(node: string, request: Uint8Array): Attempt | undefined {
    const attempt = { node, sentAt: this.now, isRefused: false }
    const [write] = this.writesIn(request)
    write?.attempts.push(attempt)
    return write && attempt
  }

  answered(attempt: Attempt | undefined, answer: unknown): void {
    if (attempt === undefined || !(answer instanceof Error && "_tag" in answer)) return
    attempt.isRefused = FailureMeaning.of(answer as { _tag: string }).write === "none"
  }

  /** Call this when a client stops waiting for a frame, with or without an answer. */
  frameEnded(node: string, sentAt: number): void {
    const millis = this.runningMillisSince(sentAt, [node])
    if (millis > this.timeoutMillis / 2) this.world.findings.reach("heldAtNode")
    if (millis > this.timeoutMillis + toleranceMillis)
      this.violated("unanswered", `${node} held a frame from ${sentAt} ms for ${millis} ms`)
  }

  /** Call this when a leader appends an entry to its log. */
  proposed(leader: string, entry: Uint8Array): void {
    for (const { attempts, key } of this.writesIn(entry)) {
      const open = attempts.filter(({ isRefused }) => !isRefused)
      if (open.some(({ node }) => node !== leader)) this.world.findings.reach("forwarded")
      const isInTime = ({ node, sentAt }: Attempt) =>
        this.runningMillisSince(sentAt, [node, leader]) <= this.timeoutMillis + toleranceMillis
      if (open.some(isInTime)) continue
      const last = open.at(-1)
      const what = `${leader} proposes ${key} at ${this.now} ms`
      if (last === undefined) this.violated("refused", `${what}, after the answer "not applied"`)
      else this.violated("overdue", `${what}; it reached ${last.node} at ${last.sentAt} ms`)
    }
  }

  /** Checks that a client's writes succeed throughout `span`, with no longer pause than `millisMax`. */
  checkPauses(
    client: string,
    successes: ReadonlyArray<number>,
    span: Span,
    millisMax: number
  ): void {
    let previous = span.from
    for (const at of [...successes.filter((at) => at > span.from && at < span.until), span.until]) {
      if (at - previous > millisMax)
        this.violated("stalled", `${client} wrote nothing from ${previous} ms until ${at} ms`)
      previous = at
    }
  }

  /** Compares what the callers were told with the final state. */
  checkState(entries: ReadonlyArray<KeyedValue>): void {
    const stored = new Map(entries.map((entry) => [Buffer.from(entry.key).toString(), entry]))
    for (const { attempts, key, outcome, revision } of this.writes.values()) {
      const entry = stored.get(key)
      this.world.findings.reach(attempts.length > 0 ? `${outcome}` : `unsent, ${outcome}`)
      if (attempts.some(({ isRefused }) => isRefused)) this.world.findings.reach("attemptRefused")
      if (entry === undefined) {
        if (outcome === "applied") this.violated("lost", `${key} was acknowledged, and is missing`)
        continue
      }
      if (attempts.filter(({ isRefused }) => !isRefused).length > 1)
        this.world.findings.reach("repeatedInDoubt")
      if (outcome === "notApplied" || attempts.every(({ isRefused }) => isRefused))
        this.violated("refused", `${key} was reported as not applied, and is stored`)
      const revisions = new Set([entry.createRevision, entry.revision, revision ?? entry.revision])
      if (revisions.size > 1) this.violated("once", `${key} has the revisions ${[...revisions]}`)
    }
    this.checkTurns(stored)
  }

  private violated(check: Check, text: string): void {
    if (!this.violations.has(check)) this.violations.set(check, text)
  }

  /** An abandoned write must have a lower revision than every write of a later holder. */
  private checkTurns(stored: ReadonlyMap<string, KeyedValue>): void {
    const held = [...this.writes.values()].flatMap(({ turn, ...write }) =>
      turn === undefined ? [] : { ...write, ...turn, revision: stored.get(write.key)?.revision }
    )
    for (const { attempts, fencing, key, lock, outcome, revision } of held) {
      if (outcome !== "abandoned" || attempts.length === 0) continue
      const later = held.flatMap((other) =>
        other.lock === lock && other.fencing > fencing ? (other.revision ?? []) : []
      )
      if (later.length > 0) this.world.findings.reach("turnAfterAbandoned")
      if (revision === undefined) continue
      this.world.findings.reach("abandonedApplied")
      const first = Math.min(...later)
      if (revision > first)
        this.violated(
          "abandoned",
          `${key} has revision ${revision}; the next holder wrote ${first}`
        )
    }
  }

  /** Looks for values, because the request that revokes a write holds its key too. */
  private writesIn(bytes: Uint8Array): ReadonlyArray<Write> {
    const keys = Buffer.from(bytes)
      .toString("latin1")
      .match(/(?<=value of )write\/\d+\//g)
    return [...new Set(keys)].map((key) => this.writes.get(key)!)
  }

  /** Leaves out the time in which one of these nodes was frozen. */
  private runningMillisSince(since: number, nodes: ReadonlyArray<string>): number {
    const frozenMillis = nodes.map((node) => {
      const { from, until } = this.freezes.get(node) ?? { from: 0, until: 0 }
      return Math.min(until, this.now) - Math.max(from, since)
    })
    return this.now - since - Math.max(0, ...frozenMillis)
  }

  private get now(): number {
    return this.world.sim.currentTimeMillisUnsafe()
  }
}
