/**
 * The linearizable reads that wait at this member (SPEC §9). Each read first needs a *read index* from the
 * leader. The read index is a log index at or after every completed write. The read then waits until this
 * member has applied that index.
 *
 * All reads that arrive in the same round of the engine's loop share one request for a read index. A read
 * never uses an index that was confirmed before the read arrived. A request or its answer may be lost, so the
 * request is repeated. If the read times out or the leader changes before the index is confirmed, the read
 * fails with `NotLeader`. The caller then retries.
 * Proof: `test/domain/replication/engine/PendingReads.test.ts`.
 */
import * as Result from "effect/Result"
import type { LogIndex } from "../../Ids.ts"
import { type LeaderNotReady, NodeStopped, NotLeader, TooManyProposals } from "./Errors.ts"

export type ReadFailure = NotLeader | LeaderNotReady | TooManyProposals | NodeStopped

/**
 * A callback that receives the result of a read. It is called once, in the engine's fiber. It must be quick,
 * and must not throw.
 */
export type ReadAnswer = (answer: Result.Result<LogIndex, ReadFailure>) => void

interface Batch {
  readonly answers: ReadonlyArray<ReadAnswer>
  /** The tick at which the batch times out. */
  readonly until: number
}

/** How many times the request for a read index is sent before the waiting reads time out. */
const requestsMax = 3

interface Confirmed extends Batch {
  readonly index: LogIndex
}

export interface PendingReadsOptions {
  /**
   * The id of the first request for a read index. The id is random, so that the node does not reuse ids after
   * a restart. If ids were reused, a late answer to an old request could match a new request.
   */
  readonly firstRequestId: bigint
  readonly countMax: number
  /**
   * How long a read waits for the leader to confirm a read index. After this time the read fails, and its
   * caller retries.
   */
  readonly confirmTicksMax: number
  /**
   * How long a read waits for this node to apply the log up to the confirmed read index. This limit must be
   * longer than every caller's time-out.
   */
  readonly applyTicksMax: number
}

/**
 * The reads that still wait for an answer. The class is mutable. Each engine has one instance, which only the
 * engine's fiber updates.
 */
export class PendingReads {
  private readonly options: PendingReadsOptions
  private nextRequestId: bigint
  private now = 0
  private pendingCount = 0
  private newReads: Array<ReadAnswer> = []
  private readonly unconfirmed = new Map<bigint, Batch>()
  private confirmedReads: Array<Confirmed> = []

  constructor(options: PendingReadsOptions) {
    this.options = options
    this.nextRequestId = BigInt.asUintN(64, options.firstRequestId)
  }

  get count(): number {
    return this.pendingCount
  }

  /** Whether there are new reads for which no read index has been requested yet. */
  get isAsked(): boolean {
    return this.newReads.length > 0
  }

  ask(answer: ReadAnswer): void {
    const { countMax } = this.options
    if (this.pendingCount >= countMax) {
      const pending = { pendingCount: this.pendingCount, pendingBytes: 0 }
      return answer(Result.fail(new TooManyProposals(pending)))
    }
    this.pendingCount += 1
    this.newReads.push(answer)
  }

  /**
   * Asks the leader for a single read index, which all new reads share. The callback `isSent` sends the
   * request, and returns false if there is no leader.
   */
  request(isSent: (requestId: bigint) => boolean): void {
    const requestId = this.nextRequestId
    if (!isSent(requestId)) return this.refuse(new NotLeader({ leader: undefined }))
    this.nextRequestId = BigInt.asUintN(64, requestId + 1n)
    const until = this.now + this.options.confirmTicksMax
    this.unconfirmed.set(requestId, { answers: this.newReads, until })
    this.newReads = []
  }

  /** Fails the reads that have not been sent to the leader yet. */
  refuse(reason: ReadFailure): void {
    const answers = this.newReads
    this.newReads = []
    this.fail(answers, reason)
  }

  /**
   * Stores the read index that the leader sent for a request. The reads that share this request are served
   * once `index` is applied.
   */
  confirmed(requestId: bigint, index: LogIndex): void {
    const batch = this.unconfirmed.get(requestId)
    if (batch === undefined) return
    this.unconfirmed.delete(requestId)
    const until = this.now + this.options.applyTicksMax
    this.confirmedReads.push({ index, answers: batch.answers, until })
  }

  /** Answers the reads whose read index is at most `applied`. */
  applied(applied: LogIndex): void {
    if (!this.confirmedReads.some(({ index }) => index <= applied)) return
    const released = this.confirmedReads.filter(({ index }) => index <= applied)
    this.confirmedReads = this.confirmedReads.filter(({ index }) => index > applied)
    for (const { answers, index } of released) this.settle(answers, Result.succeed(index))
  }

  /**
   * Fails the reads that still wait for a read index, because the old leader will never send one. Reads that
   * already have their index are not affected.
   */
  leaderChanged(): void {
    const batches = [...this.unconfirmed.values()]
    this.unconfirmed.clear()
    for (const { answers } of batches) this.fail(answers, new NotLeader({ leader: undefined }))
  }

  /**
   * Fails the reads that have timed out. Calls `ask` to repeat the requests that the leader has not answered
   * yet. If the leader then answers twice, the second answer is ignored.
   */
  tick(ask: (requestId: bigint) => void): void {
    this.now += 1
    const isOver = ({ until }: Batch) => until <= this.now
    const pauseTicks = Math.ceil(this.options.confirmTicksMax / requestsMax)
    for (const [requestId, batch] of this.unconfirmed) {
      if (!isOver(batch)) {
        if ((batch.until - this.now) % pauseTicks === 0) ask(requestId)
        continue
      }
      this.unconfirmed.delete(requestId)
      this.fail(batch.answers, new NotLeader({ leader: undefined }))
    }
    if (!this.confirmedReads.some(isOver)) return
    const expired = this.confirmedReads.filter(isOver)
    this.confirmedReads = this.confirmedReads.filter((batch) => !isOver(batch))
    for (const { answers } of expired) this.fail(answers, new NotLeader({ leader: undefined }))
  }

  stopped(reason: string): void {
    const waiting = [...this.unconfirmed.values(), ...this.confirmedReads]
    this.unconfirmed.clear()
    this.confirmedReads = []
    const failure = new NodeStopped({ reason })
    for (const { answers } of waiting) this.fail(answers, failure)
    this.refuse(failure)
  }

  private fail(answers: ReadonlyArray<ReadAnswer>, reason: ReadFailure): void {
    this.settle(answers, Result.fail(reason))
  }

  private settle(
    answers: ReadonlyArray<ReadAnswer>,
    answer: Result.Result<LogIndex, ReadFailure>
  ): void {
    this.pendingCount -= answers.length
    for (const resume of answers) resume(answer)
  }
}
