/**
 * Passes messages from peers to the core, and drops any message that no correct member could have sent.
 *
 * A message must never make the core throw. Queued messages use a bounded amount of memory, no matter how
 * much the peers send.
 * Proof: `test/domain/replication/raft/Plausibility.test.ts`,
 * `test/layers/replication/engine/RaftEngineCluster.test.ts`.
 */
import { ReceivedMessages } from "../../../domain/replication/engine/ReceivedMessages.ts"
import type { Message } from "../../../domain/replication/raft/Message.ts"
import type { Raft } from "../../../domain/replication/raft/Raft.ts"
import type { Telemetry } from "../../../services/base/Telemetry.ts"
import type { NodeSettings } from "../../../services/node/NodeConfig.ts"
import type { RollbackGuard } from "./RollbackGuard.ts"

/** The maximum number of log lines about implausible messages. Further problems are only counted. */
const loggedProblemsMax = 64

export interface Parts {
  readonly raft: Raft
  readonly rollback: RollbackGuard
  readonly telemetry: Telemetry["Service"]
  readonly settings: Pick<NodeSettings, "receivedBytesMax">
}

export class RaftEngineReceived {
  readonly room: ReceivedMessages
  private readonly parts: Parts
  /** Problems already logged, by peer and reason. */
  private readonly loggedProblems = new Set<string>()

  constructor(parts: Parts) {
    this.parts = parts
    this.room = new ReceivedMessages({ bytesMax: parts.settings.receivedBytesMax })
  }

  get isRolledBack(): boolean {
    return this.parts.rollback.isTripped()
  }

  step(message: Message): void {
    this.room.taken(message)
    const { raft, rollback, telemetry } = this.parts
    // Without messages, the core can neither vote, nor acknowledge an entry, nor win an election.
    if (this.isRolledBack) {
      telemetry.counters.receivedMessages.dropped += 1
      return
    }
    // Reject an `InstallSnapshot` that arrives as an ordinary message, because it carries no snapshot data. A
    // real snapshot arrives as the input `SnapshotArrived`.
    const isBare = message._tag === "InstallSnapshot"
    const problem = isBare ? "bareSnapshot" : raft.problemOf(message)
    if (problem === undefined) {
      if (message._tag === "ReadIndex") telemetry.counters.reads += 1
      telemetry.counters.receivedMessages[raft.step(message)] += 1
      return
    }
    telemetry.counters.receivedMessages.implausible += 1
    if (problem === "commitBeyondLog") rollback.trip()
    const { _tag: kind, from: peer } = message
    const key = `${peer} ${problem}`
    if (this.loggedProblems.has(key) || this.loggedProblems.size >= loggedProblemsMax) return
    this.loggedProblems.add(key)
    telemetry.report({ _tag: "MessageImplausible", peer, kind, problem })
  }
}
