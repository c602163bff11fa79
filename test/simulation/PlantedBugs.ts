/**
 * Test-only bugs that the simulator must detect. Bugs in the Raft core use the core's own switches. Bugs
 * around the core and in the stores replace the affected part.
 *
 * Proof: `PlantedBugs.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { LogIndex } from "../../src/domain/Ids.ts"
import * as Payload from "../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Request } from "../../src/domain/replication/log/Request.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import type { Message } from "../../src/domain/replication/raft/Message.ts"
import type { PlantedBug } from "../../src/domain/replication/raft/PlantedBug.ts"
import type { Ready } from "../../src/domain/replication/raft/Ready.ts"
import type { Changes } from "../../src/domain/storage/Changes.ts"
import * as Command from "../../src/domain/store/kv/Command.ts"
import { IdleSessions } from "../../src/domain/store/session/IdleSessions.ts"
import { type Failed, WriteCall } from "../../src/layers/client/WriteCall.ts"
import { RaftEngineReceived } from "../../src/layers/replication/engine/PeerMessageFilter.ts"
import { type Caller, MemoryNetwork } from "../../src/layers/replication/peer/MemoryNetwork.ts"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { swap } from "../support/SwappedLayers.ts"
import { clusterId } from "../support/TestCluster.ts"
import * as Planted from "./Planted.ts"
import * as PlantedApplyBugs from "./PlantedApplyBugs.ts"
import * as PlantedCutoverBugs from "./PlantedCutoverBugs.ts"
import * as PlantedGateBugs from "./PlantedGateBugs.ts"
import * as PlantedNameBugs from "./PlantedNameBugs.ts"
import * as PlantedNonceBugs from "./PlantedNonceBugs.ts"
import * as PlantedPrograms from "./PlantedPrograms.ts"
import { both, type Method, patched, swapped } from "./PlantedServices.ts"
import { inLog, inState } from "./PlantedStores.ts"
import * as PlantedWatchBugs from "./PlantedWatchBugs.ts"
import * as PlantedWriterBugs from "./PlantedWriterBugs.ts"

const inCore = (bug: PlantedBug): Planted.Planted => ({
  ...Planted.none,
  makeCore: ({ make }) => make(bug)
})

/** Changes the `Ready` that the core returns, on the second member or on all members. */
const inReady = (
  change: (ready: Ready, parts: Planted.CoreParts) => Partial<Ready>,
  isEveryone = false
): Planted.Planted => ({
  ...Planted.none,
  makeCore: (parts) => {
    const raft = parts.make()
    if (!isEveryone && parts.options.id !== 2) return raft
    const ready = raft.ready.bind(raft)
    raft.ready = () => {
      const batch = ready()
      return Object.assign(batch, change(batch, parts))
    }
    return raft
  }
})

/** Swaps the contents of the first two normal entries. */
function swapFirstTwo(entries: ReadonlyArray<Entry>): ReadonlyArray<Entry> {
  const [first, second] = entries.filter(({ kind }) => kind === "normal")
  if (first === undefined || second === undefined) return entries
  return entries.map((entry) => {
    if (entry === first) return { ...entry, data: second.data }
    return entry === second ? { ...entry, data: first.data } : entry
  })
}

/** Turns every normal entry whose index is a multiple of five into a no-op. */
const withGaps = (entries: ReadonlyArray<Entry>): ReadonlyArray<Entry> =>
  entries.map((entry) =>
    entry.kind === "normal" && entry.index % 5 === 0 ? { ...entry, kind: "noop" as const } : entry
  )

type Deliver = (message: Message, caller?: Caller) => boolean
type Commit = (changes: Changes) => Error | undefined

/** Makes the leader alter each request before proposing it. */
const proposing = (change: (request: Request) => Request): Planted.Planted => ({
  ...Planted.none,
  makeCore: ({ make }) => {
    const raft = make()
    const propose = raft.propose.bind(raft)
    raft.propose = (drafts) =>
      propose(
        drafts.map(({ data, kind }) => ({
          kind,
          data:
            typeof data === "function" ? (position) => changeRequests(data(position), change) : data
        }))
      )
    return raft
  }
})

function changeRequests(data: Uint8Array, change: (request: Request) => Request): Uint8Array {
  const body = ProposalEnvelope.bodyOf(data)
  const payload = body === undefined ? undefined : Payload.decode(body)
  if (payload?._tag !== "Success" || payload.success._tag !== "Requests") return data
  const requests = payload.success.requests.map(change)
  const proposalId = ProposalEnvelope.proposalIdOf(data)!
  return ProposalEnvelope.encode({
    proposalId,
    body: Payload.encode({ ...payload.success, requests })
  })
}

/** Like `proposing`, but alters the state machine command inside the request. */
const commanding = (change: (command: Command.Command) => Command.Command): Planted.Planted =>
  proposing((request) => {
    const command = Result.getOrThrow(Command.decode(request.content))
    return { ...request, content: Command.encode(change(command)) }
  })

/**
 * A whole node cannot reveal two of the core's bugs, so only the core's own simulation covers them
 * (`test/domain/replication/raft/Simulation.test.ts`):
 * - `countsItselfUnpersisted`: the driver persists each `Ready` before it handles any other input.
 * - `snapshotLosesTail`: a leader sends such a snapshot only if an old rejection reaches it late.
 */
export const all: Readonly<Record<string, Planted.Bug>> = {
  votesTwice: { ...inCore("votesTwice"), seed: 5 },
  votesForAnyLog: { ...inCore("votesForAnyLog"), seed: 5 },
  appendsWithoutMatch: { ...inCore("appendsWithoutMatch"), seed: 184 },
  cutsBehindAppend: { ...inCore("cutsBehindAppend"), seed: 5 },
  readsWithoutQuorum: { ...inCore("readsWithoutQuorum"), seed: 106 },
  countsLearners: { ...inCore("countsLearners"), seed: 70 },
  commitsEarlierTerms: {
    ...inCore("commitsEarlierTerms"),
    program: PlantedPrograms.leadersFallWithTails,
    seed: 21
  },
  ignoresOutgoingVoters: {
    ...inCore("ignoresOutgoingVoters"),
    program: PlantedPrograms.votersAreReplaced,
    seed: 14
  },
  refusesWithoutCommitted: {
    ...inCore("refusesWithoutCommitted"),
    program: PlantedPrograms.votersAreReplacedUnheard,
    seed: 6
  },
  learnsCommittedOfAnyTerm: {
    ...inCore("learnsCommittedOfAnyTerm"),
    program: PlantedPrograms.tailCampaigns,
    seed: 1
  },
  ...PlantedCutoverBugs.all,
  ...PlantedGateBugs.all,
  ...PlantedApplyBugs.all,
  ...PlantedNonceBugs.all,
  ...PlantedWriterBugs.all,
  ...PlantedWatchBugs.all,
  ...PlantedNameBugs.all,
  /** A member accepts any caller that claims to be a member, whatever key it presents. */
  hearsAnyKey: {
    ...patched<Deliver & Method>(
      MemoryNetwork,
      "deliver",
      (original) =>
        function (this: MemoryNetwork, message: Message) {
          return original.call(this, message)
        } as Deliver & Method
    ),
    seed: 23
  },
  /** A member does not check which cluster a caller belongs to. */
  hearsAnyCluster: {
    ...patched<Deliver & Method>(
      MemoryNetwork,
      "deliver",
      (original) =>
        function (this: MemoryNetwork, message: Message, caller = this.callerOf(message.from)) {
          return original.call(this, message, caller && { ...caller, clusterId })
        } as Deliver & Method
    ),
    seed: 29
  },
  /** A member forgets how often the directories of others were opened, so it accepts an old copy. */
  acceptsOldCopy: {
    ...both(
      patched<Method>(MemoryNetwork, "seenOf", () => (() => undefined) as Method),
      // The copy's own guard is a second defence.
      patched<Method>(RaftEngineReceived, "isRolledBack", () => (() => false) as Method)
    ),
    seed: 4
  },
  /** A member accepts a caller that claims to have joined recently, although no member has signed for it. */
  hearsAnyNewcomer: {
    ...patched<Method>(MemoryNetwork, "signersOf", () => (() => ({ has: () => true })) as Method),
    seed: 19
  },
  /** A member accepts a newcomer for its signatures alone, although other members report its removal. */
  followsRemovedNewcomer: {
    ...patched<Method>(MemoryNetwork, "isConfirmed", () => (() => true) as Method),
    seed: 30
  },
  /** The hard state is persisted without the vote. */
  forgetsVote: {
    ...inLog((store) => ({
      persist: (write) =>
        store.persist({
          ...write,
          hardState: write.hardState && { ...write.hardState, vote: undefined }
        })
    })),
    program: PlantedPrograms.voterFalls,
    seed: 21
  },
  /** A write is reported as durable although a crash can still lose it. */
  answersBeforeSync: { ...Planted.none, isUnsynced: true, seed: 5 },
  /** A failed log write is treated as successful. */
  swallowsWriteErrors: {
    ...inLog((store) => ({
      persist: (write) => Effect.ignore(store.persist(write))
    })),
    seed: 67
  },
  /** A failed state commit is treated as successful, and later commits build on the gap. */
  swallowsStateErrors: {
    ...patched<Commit & Method>(
      MemoryDisk,
      "commit",
      (original) =>
        function (this: MemoryDisk, changes: Changes) {
          if (original.call(this, changes) !== undefined) this.nextStateFault = undefined
        } as Commit & Method
    ),
    program: PlantedPrograms.stateCommitsFail,
    seed: 5
  },
  /** The log is compacted beyond what the state has applied. */
  compactsTooFar: {
    ...inLog((store) => ({
      compact: (compaction) =>
        store.compact({ ...compaction, through: store.reader.lastIndex() as LogIndex })
    })),
    seed: 1
  },
  /** A member sends messages before the data that they acknowledge is durable. */
  sendsBeforePersisting: {
    ...inReady(({ messages }, { send }) => {
      for (const message of messages) if (message._tag !== "InstallSnapshot") send(message)
      return {}
    }, true),
    seed: 5
  },
  appliesOutOfOrder: {
    ...inReady(({ committedEntries }) => ({
      committedEntries: swapFirstTwo(committedEntries)
    })),
    seed: 23
  },
  /** The entries of a sync group reach the log in reverse. Each request still gets its own answer. */
  reversesSyncGroup: {
    ...swapped(() => [
      swap(RaftEngine, (engine) => ({
        ...engine,
        propose: (proposal) => {
          const [first, ...following] = [proposal, ...(proposal.following ?? [])].toReversed()
          return engine.propose({ ...proposal, ...first, following })
        }
      }))
    ]),
    program: PlantedPrograms.slowDisks,
    seed: 3
  },
  leavesOutEntry: {
    ...inReady(({ committedEntries }) => ({
      committedEntries: withGaps(committedEntries)
    })),
    seed: 5
  },
  /** A read does not wait until its index is applied. */
  readsBeforeApplied: {
    ...inReady(
      ({ readStates }) => ({
        readStates: readStates.map((read) => ({ ...read, index: 0 as LogIndex }))
      }),
      true
    ),
    seed: 2
  },
  /** A background task throws, and the node serves on without it. */
  taskDies: {
    ...patched<Method>(IdleSessions, "forget", () => () => {
      throw new Error("planted")
    }),
    settings: { sessionScanMillis: 100 },
    seed: 5
  },
  /** A linearizable read is served from the local state. */
  servesStaleReads: { ...Planted.none, isStale: true, seed: 5 },
  /** Readers do not detect damaged records on disk. */
  ignoresChecksums: {
    ...Planted.none,
    isDamageUnseen: true,
    program: PlantedPrograms.newestAreDamaged,
    seed: 49
  },
  appliesRetriedTwice: { ...proposing((request) => ({ ...request, session: undefined })), seed: 1 },
  /** A client repeats a write in a new session, although the ended session may have applied it. */
  movesOpenWrite: {
    ...patched<WriteCall<Failed>["after"]>(
      WriteCall,
      "after",
      (after) =>
        function (this: WriteCall<Failed>, failure, attempts) {
          return failure._tag === "SessionUnknown" ? "anew" : after.call(this, failure, attempts)
        }
    ),
    seed: 1
  },
  /** A transaction ignores its comparisons and always writes. */
  ignoresCompares: {
    ...commanding((command) => (command._tag === "Txn" ? { ...command, compares: [] } : command)),
    seed: 5
  },
  deletesAnotherKey: {
    ...commanding((command) =>
      command._tag === "Delete" ? { ...command, key: Buffer.from("another") } : command
    ),
    seed: 4
  },
  /** A node that installs a snapshot does not learn which writes of sessions were applied. */
  snapshotWithoutSessions: {
    ...inState((store) => ({
      snapshot: Effect.map(store.snapshot, ({ reader, rowCountOf, stored }) => ({
        stored,
        rowCountOf: (table) => (table === "sessions" ? 0 : rowCountOf(table)),
        reader: {
          ...reader,
          range: (table, range) => (table === "sessions" ? [] : reader.range(table, range))
        }
      }))
    })),
    seed: 21
  }
}

/** No bug, if none is named. */
export function named(bug: string | undefined): Planted.Planted {
  if (bug === undefined) return Planted.none
  const planted = all[bug]
  if (planted === undefined) throw new Error(`${bug} is not a planted bug`)
  return planted
}
