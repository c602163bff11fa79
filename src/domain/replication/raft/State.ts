/**
 * The state that is shared by the modules of the core. This state is owned by `Raft.ts`, and is private to
 * this folder.
 *
 * Proof: `test/domain/replication/raft/Raft.test.ts`.
 */
import type { MemberId, Term } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import type * as HardState from "./HardState.ts"
import { Log } from "./Log.ts"
import * as Membership from "./Membership.ts"
import { isVouching, type Message } from "./Message.ts"
import * as Options from "./Options.ts"
import type { PlantedBug } from "./PlantedBug.ts"
import * as Position from "./Position.ts"
import type { ReadState, SoftState } from "./Ready.ts"
import type { Leader, Role } from "./Role.ts"

export interface State {
  readonly options: Options.Options
  readonly id: MemberId
  readonly log: Log
  readonly plantedBug: PlantedBug | undefined
  term: Term
  vote: MemberId | undefined
  role: Role
  membership: Membership.Membership
  /**
   * The election timer, in ticks. It restarts from 0 at each timeout, and whenever a follower receives a
   * message from its leader.
   */
  ticksSinceElection: number
  /**
   * The randomized election timeout. A change of term or role clears it, and the next tick picks a new value.
   */
  electionTimeoutTicks: number | undefined
  /** While true, this node does not campaign (SPEC §6). */
  hasRenouncedCandidacy: boolean
  /** Messages to send with the next Ready. */
  messages: Array<Message>
  /** Messages to send, or to deliver to this node itself, once all changes so far are persisted. */
  messagesAfterPersist: Array<Message>
  readStates: Array<ReadState>
}

/** Loads the term, vote, log and configuration. The member starts as a follower with no known leader. */
export function make(options: Options.Options, plantedBug: PlantedBug | undefined): State {
  Options.check(options)
  const { hardState, membership } = options.log.initialState()
  const log = new Log(options.log)
  // A crash can lose the stored commit index. But every applied entry was committed, so the commit index is
  // at least the applied index.
  log.commitThrough(Position.larger(hardState.commit, options.applied))
  log.appliedThrough(Position.larger(log.applied, options.applied))
  return {
    options,
    id: options.id,
    log,
    plantedBug,
    term: hardState.term,
    vote: hardState.vote,
    role: { _tag: "Follower", leader: undefined },
    membership,
    ticksSinceElection: 0,
    electionTimeoutTicks: undefined,
    hasRenouncedCandidacy: false,
    messages: [],
    messagesAfterPersist: [],
    readStates: []
  }
}

/**
 * Queues a message for the next Ready. A message that promises durable state (a vote or an acknowledgement)
 * waits until that state is persisted. A node may address only votes and acknowledgements to itself.
 */
export function send(state: State, message: Message): void {
  if (isVouching(message)) {
    state.messagesAfterPersist.push(message)
  } else {
    invariant(message.to !== state.id, "a member sends itself only votes and acknowledgements")
    state.messages.push(message)
  }
}

/** Returns the current leader, which may be this member, or `undefined` if no leader is known. */
export function leaderOf(state: State): MemberId | undefined {
  const { role } = state
  if (role._tag === "Leader") return state.id
  return role._tag === "Follower" ? role.leader : undefined
}

export const hardStateOf = (state: State): HardState.HardState => ({
  term: state.term,
  vote: state.vote,
  commit: state.log.committed
})

export const softStateOf = (state: State): SoftState => ({
  leader: leaderOf(state),
  role: state.role._tag
})

/** Returns the voters that count towards a quorum. */
export function votersOf(state: State): Pick<Membership.Membership, "voters" | "votersOutgoing"> {
  const { membership, plantedBug } = state
  if (plantedBug === "ignoresOutgoingVoters") return { ...membership, votersOutgoing: [] }
  if (plantedBug !== "countsLearners") return membership
  return { ...membership, voters: [...membership.voters, ...membership.learners] }
}

/** Returns whether an entry of this term is committed. Until then, a leader's commit index might be stale. */
export const hasCommittedInTerm = (state: State): boolean =>
  state.log.term(state.log.committed) === state.term

/**
 * Returns whether this member can campaign: it is a voter, has not renounced its candidacy, and is not
 * installing a snapshot.
 */
export const isPromotable = (state: State): boolean =>
  !state.hasRenouncedCandidacy &&
  Membership.isVoter(state.membership, state.id) &&
  state.log.toInstall === undefined

/** `hasMembershipToApply` scans at most this many committed entries, and this many bytes, per call. */
const scannedCountMax = 4_096
const scannedBytesMax = 16 * Limits.mebibyte

/**
 * Returns whether a committed membership change is waiting to be applied. Also returns true if there are too
 * many unapplied entries to scan, because the member should apply such a backlog before it campaigns.
 */
export function hasMembershipToApply({ log }: State): boolean {
  const from = Position.after(log.applied)
  const until = Position.after(log.committed)
  const scanUntil = Position.smaller(until, Position.plus(from, scannedCountMax))
  const page = log.slice(from, scanUntil, scannedBytesMax)
  invariant(page !== undefined, "an entry is compacted only after it was applied")
  return page.length < until - from || page.some((entry) => entry.kind === "membership")
}

/** Runs `visit` for every other member, in the order of their ids. */
export function forEachPeer(state: State, leader: Leader, visit: (peer: MemberId) => void): void {
  for (const peer of leader.progress.keys()) {
    if (peer !== state.id) visit(peer)
  }
}
