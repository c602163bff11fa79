/**
 * Sends a leader's entries and advances its commit index (Raft thesis §3.5, §3.6.2, §10.2.1).
 *
 * An entry of an earlier term is never committed just because a majority holds it (see `tryCommit`).
 * Proof: `paper.test.ts`, `Simulation.test.ts`.
 */
import type { LogIndex, MemberId } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import { mebibyte } from "../../Limits.ts"
import * as Entry from "./Entry.ts"
import * as Position from "./Position.ts"
import type { Progress } from "./Progress.ts"
import * as Quorum from "./Quorum.ts"
import type { Leader } from "./Role.ts"
import { forEachPeer, type State, send, votersOf } from "./State.ts"

/** Sends a peer its missing entries. If there are none, sends an empty append with the commit index. */
export function sendAppend(state: State, leader: Leader, to: MemberId): void {
  trySendAppend(state, leader, to, { evenIfEmpty: true })
}

/**
 * The size limit of a burst: the entries that the leader sends after one response from a peer. Reading the
 * entries blocks the event loop, so a burst must be short. The limit does not cap throughput, because every
 * response starts another burst.
 */
export const burstBytesMax = 2 * mebibyte

/** Sends a peer as many appends as flow control allows, up to `burstBytesMax`. */
export function sendAllAppends(state: State, leader: Leader, to: MemberId): void {
  let bytes = 0
  while (bytes < burstBytesMax) {
    const entries = trySendAppend(state, leader, to, { evenIfEmpty: false })
    if (entries === undefined) return
    bytes += Entry.totalBytesOf(entries)
  }
}

/**
 * Sends one `Append` message to a peer. A message without entries is sent only if `evenIfEmpty` is set.
 * Returns the entries in the message, or `undefined` if no `Append` was sent.
 */
export function trySendAppend(
  state: State,
  leader: Leader,
  to: MemberId,
  { evenIfEmpty }: { readonly evenIfEmpty: boolean }
): ReadonlyArray<Entry.Entry> | undefined {
  const { log, term } = state
  const progress = leader.progress.get(to)
  invariant(progress !== undefined, "a leader sends to members only")
  if (progress.isPaused) return undefined
  const previous = Position.before(progress.next)
  const previousTerm = log.term(previous)
  if (previousTerm === undefined) {
    trySendSnapshot(state, progress, to)
    return undefined
  }
  const entries = progress.canSendEntries
    ? log.entriesFrom(progress.next, state.options.messageBytesMax)
    : []
  invariant(entries !== undefined, "an entry is not compacted if the previous entry has a term")
  if (entries.length === 0 && !evenIfEmpty) return undefined
  send(state, {
    _tag: "Append",
    from: state.id,
    to,
    term,
    previous: { term: previousTerm, index: previous },
    entries,
    commit: log.committed
  })
  progress.appendSent({ count: entries.length, bytes: Entry.totalBytesOf(entries) })
  progress.commitIndexSent(log.committed)
  return entries
}

/**
 * Sends a snapshot, unless the peer is inactive or no snapshot is available. The leader tries again when the
 * peer next responds.
 */
function trySendSnapshot(state: State, progress: Progress, to: MemberId): void {
  if (!progress.isRecentlyActive) return
  const snapshot = state.options.log.snapshot()
  if (snapshot === undefined) return
  invariant(snapshot.index > 0, "a snapshot covers at least one entry")
  progress.becomeSnapshot(snapshot.index)
  send(state, { _tag: "InstallSnapshot", from: state.id, to, term: state.term, snapshot })
}

export function broadcastAppend(state: State, leader: Leader): void {
  forEachPeer(state, leader, (peer) => sendAppend(state, leader, peer))
}

/**
 * Sends a heartbeat to every peer. A peer's log may not match the leader's, so the heartbeat's commit index
 * is capped at the last index that the peer has acknowledged.
 */
export function broadcastHeartbeat(state: State, leader: Leader): void {
  const readPosition = leader.reads.position
  for (const [to, progress] of leader.progress) {
    if (to === state.id) continue
    const commit = Position.smaller(progress.match, state.log.committed)
    send(state, { _tag: "Heartbeat", from: state.id, to, term: state.term, commit, readPosition })
    progress.commitIndexSent(commit)
  }
}

/**
 * Appends to the leader's own log. The leader also sends itself an acknowledgement, which is delivered only
 * after the entries are on disk. Until then, the leader's copy of the entries does not count towards a
 * quorum. It is therefore safe for the caller to send the entries to the peers at once (thesis §10.2.1).
 */
export function appendOwn(state: State, leader: Leader, entries: ReadonlyArray<Entry.Entry>): void {
  state.log.append(entries)
  leader.uncommittedBytes += Entry.dataBytesOf(entries)
  leader.appendedBytes += Entry.totalBytesOf(entries)
  send(state, {
    _tag: "AppendResponse",
    from: state.id,
    to: state.id,
    term: state.term,
    index: state.log.lastIndex,
    rejectionHint: undefined
  })
  if (state.plantedBug === "countsItselfUnpersisted") {
    leader.progress.get(state.id)?.matched(state.log.lastIndex)
    tryCommit(state, leader)
  }
}

/**
 * Finds the last entry that a quorum holds, and commits that entry if it is from the current term. This also
 * commits all earlier entries.
 *
 * For an entry of an earlier term, a quorum is not enough: a later leader could still replace that entry.
 */
export function tryCommit(state: State, leader: Leader): boolean {
  const { log, term } = state
  const index = Quorum.committedIndex(
    votersOf(state),
    (id): LogIndex | undefined => leader.progress.get(id)?.match
  )
  if (index <= log.committed) return false
  if (!log.matches({ term, index }) && state.plantedBug !== "commitsEarlierTerms") return false
  log.commitThrough(index)
  return true
}
