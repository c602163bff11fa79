/**
 * Tracks whether this node may accept proposals. Also decides when a leader appends its registration entry,
 * which must precede the entries that the leader encrypts (SPEC §6, §13).
 *
 * A leader accepts proposals only after it has applied its noop, the empty entry that starts its term. By
 * then the leader has applied all earlier entries, including any cutover marker, and so knows whether to
 * encrypt. Each new term needs a new noop. A leader whose epochs are running out first rotates the raft DEK,
 * because its user may stop the node after the first answer.
 * Proof: `test/domain/replication/engine/Leadership.test.ts`.
 */
import type { KeyId, MemberId, Term } from "../../Ids.ts"
import { NotLeader } from "./Errors.ts"

/** The term and role that the engine reads from the Raft core after each round of its loop. */
export interface Standing {
  readonly term: Term
  readonly isLeader: boolean
  readonly leader: MemberId | undefined
}

/**
 * This node's view of who leads, and of whether it can accept proposals. The class is mutable. Each engine
 * has one instance, which only the engine's fiber updates.
 */
export class Leadership {
  private standing: Standing = { term: 0 as Term, isLeader: false, leader: undefined }
  private noopTerm: Term | undefined = undefined
  /** The raft DEK for which this leader has already proposed a registration entry in the current term. */
  private registering: KeyId | undefined = undefined
  /** The DEK that this leader has already begun to rotate automatically in the current term. */
  private rotating: KeyId | undefined = undefined
  /** Whether a rotation of the raft DEK must end before this leader is ready. */
  private awaitsRotation = false
  /** The number of clock ticks since this node last knew a leader. */
  private ticks = 0
  private readonly watchers = new Set<() => void>()
  private refusal = new NotLeader({ leader: undefined })

  get term(): Term {
    return this.standing.term
  }

  get leader(): MemberId | undefined {
    return this.standing.leader
  }

  get isLeader(): boolean {
    return this.standing.isLeader
  }

  /** Whether this node is the leader and accepts proposals and reads. */
  get isReady(): boolean {
    return this.hasAppliedNoop && !this.awaitsRotation
  }

  private get hasAppliedNoop(): boolean {
    return this.standing.isLeader && this.noopTerm === this.standing.term
  }

  /**
   * Returns the `NotLeader` error, which tells the caller which other member leads, if any. The error object
   * is reused, because errors are costly to create and a follower needs one for every read.
   */
  notLeader(): NotLeader {
    const leader = this.isLeader ? undefined : this.leader
    if (this.refusal.leader !== leader) this.refusal = new NotLeader({ leader })
    return this.refusal
  }

  /**
   * Stores the term and role that the Raft core reports. If this node has just lost the leadership, the
   * method returns the term in which the node was the leader.
   */
  observe(standing: Standing): Term | undefined {
    const before = this.standing
    this.standing = standing
    const hasLeft = before.isLeader && (!standing.isLeader || standing.term !== before.term)
    if (hasLeft || standing.term !== before.term) {
      this.registering = undefined
      this.rotating = undefined
    }
    const hasLeaderChanged =
      before.leader !== standing.leader || before.isLeader !== standing.isLeader
    if (hasLeaderChanged || before.term !== standing.term) this.notify()
    return hasLeft ? before.term : undefined
  }

  /** Calls `listener` when the leader, term or readiness changes. Returns the unsubscribe function. */
  watch(listener: () => void): () => void {
    this.watchers.add(listener)
    return () => void this.watchers.delete(listener)
  }

  private notify(): void {
    for (const listener of this.watchers) listener()
  }

  /** The number of ticks since this node last knew a leader. The value is 0 while a leader is known. */
  get leaderlessTicks(): number {
    return this.standing.leader === undefined ? this.ticks : 0
  }

  /** Call this on each tick of the engine's clock. */
  tick(): void {
    this.ticks = this.standing.leader === undefined ? this.ticks + 1 : 0
  }

  /** Call this when the noop entry of `term` has been applied. */
  noopApplied(term: Term, { mustRotate = false } = {}): void {
    this.noopTerm = term
    this.awaitsRotation = mustRotate
    if (this.isReady) this.notify()
  }

  /**
   * Whether this leader should now append a registration entry. The leader must register before it encrypts
   * with this DEK. Returns true only once per term and DEK.
   */
  startsRegistration(keyId: KeyId): boolean {
    if (!this.hasAppliedNoop || this.registering === keyId) return false
    this.registering = keyId
    return true
  }

  /** Call this if the registration was not appended. `startsRegistration` then allows another attempt. */
  registrationRefused(): void {
    this.registering = undefined
  }

  /** Whether to start an automatic rotation of this DEK now. Returns true only once per term and DEK. */
  startsRotation(keyId: KeyId): boolean {
    if (!this.hasAppliedNoop || this.rotating === keyId) return false
    this.rotating = keyId
    return true
  }

  /** Call this if the rotation was not appended. `startsRotation` then allows another attempt. */
  rotationRefused(): void {
    this.rotating = undefined
  }

  /** Call this when the rotation of `term` is applied, has failed, or must wait for a cutover. */
  rotationEnded(term: Term): void {
    if (!this.awaitsRotation || term !== this.noopTerm) return
    this.awaitsRotation = false
    if (this.isReady) this.notify()
  }
}
