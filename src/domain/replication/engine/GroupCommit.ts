/**
 * A size-limited queue that groups user requests into batches. Each batch becomes one log entry (SPEC §9).
 *
 * The batches that share one sync form a sync group. It keeps the order of arrival, and all its requests have
 * the same term. The number of requests, their operations and their total size are limited per sync group,
 * and the total size of their answers per batch. An oversized request gets its own sync group, and a request
 * with `isAlone` its own batch. The coordinator, not this queue, answers the callers.
 *
 * A read waits for every committed entry. So a burst stays here while a few sync groups are unapplied.
 * Proof: `test/domain/replication/engine/GroupCommit.test.ts`.
 */
import type { Term } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import type { Weigh } from "./Weight.ts"

export interface Waiting {
  readonly request: Uint8Array
  /** The maximum size of the request's answer, not counting a few bytes of overhead per operation. */
  readonly answerBytesMax: number
  readonly term: Term
  /** Whether the request needs an entry of its own. */
  readonly isAlone: boolean
  /** Without it, the request counts as one operation. */
  readonly weigh?: Weigh | undefined
}

export interface GroupCommitLimits {
  readonly pendingCountMax: number
  readonly pendingBytesMax: number
  readonly batchCountMax: number
  readonly batchBytesMax: number
  /**
   * The maximum total size of a batch's answers. A replica keeps all these answers in memory while it applies
   * the batch.
   */
  readonly batchAnswerBytesMax: number
}

/** The batches of one sync, in order. No batch is empty. */
export type SyncGroup<W> = ReadonlyArray<ReadonlyArray<W>>

/** Each entry is sealed and stored by itself, so this bounds the work of one sync group. */
export const syncGroupEntriesMax = 16
/** Unapplied operations may fill this many sync groups: one each to sync, to replicate and to apply. */
const unappliedGroupsMax = 3

/** The mutable queue of requests that wait for a batch. Each coordinator has one queue. */
export class GroupCommit<W extends Waiting> {
  private readonly limits: GroupCommitLimits
  /** The requests, in order of arrival. A `Set` makes it cheap to remove a cancelled request. */
  private readonly waiting = new Set<W>()
  private bytes = 0
  private readonly operationsMax: number
  /** The operations of each batch that has been taken, but not settled. */
  private readonly unapplied = new Map<ReadonlyArray<W>, number>()
  private unappliedCount = 0

  constructor(limits: GroupCommitLimits) {
    this.limits = limits
    this.operationsMax = Math.max(Limits.syncOperationsMax, limits.batchCountMax)
  }

  /** Whether a request waits, and the unapplied entries leave room for another sync group. */
  get isReady(): boolean {
    return this.count > 0 && this.unappliedCount < unappliedGroupsMax * this.operationsMax
  }

  get count(): number {
    return this.waiting.size
  }

  get pendingBytes(): number {
    return this.bytes
  }

  /** Whether there is room for one more request of this size. An empty queue accepts any request. */
  hasRoomFor(requestBytes: number): boolean {
    const { pendingBytesMax, pendingCountMax } = this.limits
    if (this.waiting.size === 0) return true
    return this.waiting.size < pendingCountMax && this.bytes + requestBytes <= pendingBytesMax
  }

  /** Appends a request to the queue. Do not add the same request twice. */
  add(waiting: W): void {
    this.waiting.add(waiting)
    this.bytes += waiting.request.length
  }

  /** Removes a request that is not in a batch yet. Returns false if the request is not in the queue. */
  withdraw(withdrawal: W): boolean {
    if (!this.waiting.delete(withdrawal)) return false
    this.bytes -= withdrawal.request.length
    return true
  }

  /** Removes and returns the next sync group, which is empty if no request waits. Settle each batch later. */
  takeSyncGroup(): SyncGroup<W> {
    const { batchAnswerBytesMax, batchBytesMax, batchCountMax } = this.limits
    const syncGroup: Array<Array<W>> = []
    let previous: W | undefined
    let count = 0
    let bytes = 0
    let answerBytes = 0
    let operationCount = 0
    for (const next of this.waiting) {
      const { answerBytesMax, isAlone, request, term } = next
      const isFull = count === batchCountMax || bytes + request.length > batchBytesMax
      if (previous !== undefined && (isFull || term !== previous.term)) break
      const weight = next.weigh?.() ?? 1
      if (previous !== undefined && operationCount + weight > this.operationsMax) break
      const isApart = previous === undefined || previous.isAlone || isAlone
      if (isApart || answerBytes + answerBytesMax > batchAnswerBytesMax) {
        if (syncGroup.length === syncGroupEntriesMax) break
        syncGroup.push([])
        answerBytes = 0
      }
      const batch = syncGroup.at(-1)!
      batch.push(next)
      this.unapplied.set(batch, (this.unapplied.get(batch) ?? 0) + weight)
      operationCount += weight
      count += 1
      bytes += request.length
      answerBytes += answerBytesMax
      previous = next
    }
    for (const batch of syncGroup) for (const member of batch) this.waiting.delete(member)
    this.bytes -= bytes
    this.unappliedCount += operationCount
    return syncGroup
  }

  /** Replaces a sync group that was taken by its requests that `isKept` accepts. Settle the new batches. */
  narrow(syncGroup: SyncGroup<W>, isKept: (request: W) => boolean): SyncGroup<W> {
    return syncGroup.flatMap((batch) => {
      const kept = batch.filter(isKept)
      const weight = this.unapplied.get(batch) ?? 0
      this.settle(batch)
      if (kept.length === 0) return []
      this.unapplied.set(kept, weight)
      this.unappliedCount += weight
      return [kept]
    })
  }

  /** Notes that the batch is applied or refused, or that its term has ended. Safe to repeat. */
  settle(batch: ReadonlyArray<W>): void {
    this.unappliedCount -= this.unapplied.get(batch) ?? 0
    this.unapplied.delete(batch)
  }

  /** Removes all requests, and returns those of each term as one batch. */
  takeAll(): SyncGroup<W> {
    const byTerm = Map.groupBy(this.waiting, ({ term }) => term)
    this.waiting.clear()
    this.bytes = 0
    return [...byTerm.values()]
  }
}
