/**
 * The initial state and dependencies of the nodes that replay the model's traces: three voters in phase 1,
 * with one raft DEK and a second one for the rotation.
 */
import * as Effect from "effect/Effect"
import { Counters } from "../../src/domain/base/telemetry/Counters.ts"
import type { Rotate } from "../../src/domain/encryption/Command.ts"
import * as WriterRegistry from "../../src/domain/encryption/WriterRegistry.ts"
import {
  type Incarnation,
  KeyId,
  type LocalEpoch,
  type LogIndex,
  type MemberId,
  type NodeName,
  type OpeningId,
  type ProposalId,
  type Revision,
  type Term
} from "../../src/domain/Ids.ts"
import { invariant } from "../../src/domain/Invariant.ts"
import type { Parts as ApplierParts } from "../../src/domain/replication/apply/Applier.ts"
import { Applier } from "../../src/domain/replication/apply/Applier.ts"
import { ReplicatedState } from "../../src/domain/replication/apply/ReplicatedState.ts"
import * as Payload from "../../src/domain/replication/log/Payload.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import type { LogReader } from "../../src/domain/replication/raft/LogReader.ts"
import * as Membership from "../../src/domain/replication/raft/Membership.ts"
import type { PlantedBug } from "../../src/domain/replication/raft/PlantedBug.ts"
import * as Raft from "../../src/domain/replication/raft/Raft.ts"
import type { Snapshot } from "../../src/domain/replication/raft/Snapshot.ts"
import { OverlayTransaction } from "../../src/domain/storage/OverlayTransaction.ts"
import type { StateReader } from "../../src/domain/storage/StateTransaction.ts"
import type { Driver } from "../../src/layers/replication/engine/Driver.ts"
import type { QuiescenceBarrier } from "../../src/services/encryption/QuiescenceBarrier.ts"
import * as Replica from "../domain/replication/apply/Replica.ts"
import type { EntryView } from "./NodeView.ts"

export const { clusterId, groupId } = Replica
export const ids = [1, 2, 3]
export const membership = Membership.make(
  ids.map((id) => id as MemberId),
  []
)

const { raftKeyId: firstKeyId, storageKeyId } = Replica
const secondKeyId = KeyId.make(10)
export const keys = Replica.holding(
  Replica.storageKey,
  Replica.raftKey,
  Replica.dataKey(secondKeyId, "raft")
)
/** Returns the number that the model uses for a raft DEK. */
export const modelKey = (keyId: KeyId): number => (keyId === firstKeyId ? 0 : 1)
/** Never unwrapped, because every node already holds the key. */
const wrapped = Buffer.alloc(61)
export const rotation: Rotate = {
  _tag: "Rotate",
  purpose: "raft",
  replaces: firstKeyId,
  keyId: secondKeyId,
  wrapped
}

/** A placeholder for a compacted entry, which is not compared. */
export const compactedEntry: EntryView = { kind: "Noop", term: 0, key: 0, isSealed: false }

export const userBody = Payload.encode({
  _tag: "Requests",
  requests: [{ session: undefined, content: Buffer.from("write") }]
})

export const ignore = (): void => {}

const noRows: StateReader = { get: () => undefined, range: () => [] }

export const applierParts: Omit<ApplierParts, "onCutOver"> = {
  groupId,
  keys,
  machine: { apply: () => new Uint8Array(), read: () => new Uint8Array() },
  store: { reader: noRows, transact: (body) => body(new OverlayTransaction(noRows, [])) },
  counters: new Counters(),
  logFormat: () => 1
}

const identityOf = (id: number) => ({
  nodeName: `n${id}` as NodeName,
  incarnation: `${id}`.repeat(32) as Incarnation
})
const openingIdOf = (id: number) => `${id}`.repeat(32) as OpeningId
const epoch = 1 as LocalEpoch

const initial = initialState()

/** Returns the initial state: phase 1, nothing applied, and every node registered for both DEKs. */
export const state = (): ReplicatedState => initial.copy()

/** Returns the state that the applier has reached. */
export function stateOf({ members, position, registry, sidecar }: Applier): ReplicatedState {
  const applied = position as ReplicatedState["applied"]
  return Object.assign(state(), { applied, members, registry, sidecar })
}

/** Returns the state that follows from `from` by applying the entries up to index `through`. */
export function stateAfter(
  from: ReplicatedState,
  entries: ReadonlyArray<Entry>,
  through: LogIndex
): ReplicatedState {
  const applier = new Applier({ ...applierParts, onCutOver: ignore }, from.copy())
  applier.apply(entries.filter(({ index }) => index > from.applied.index && index <= through))
  invariant(applier.position.index === through, "the entries can be applied")
  return stateOf(applier)
}

function initialState(): ReplicatedState {
  const registrations = [firstKeyId, secondKeyId].flatMap((keyId) =>
    ids.map((id) => ({ ...identityOf(id), keyId, epoch, openingId: openingIdOf(id) }))
  )
  const storageKey = { id: storageKeyId, purpose: "storage" as const }
  const raftKey = { id: firstKeyId, purpose: "raft" as const }
  const keyFields = { clusterId, wrapped, createdIndex: 1 as LogIndex }
  const members = ids.map((id) => ({ ...identityOf(id), id: id as MemberId, address: undefined }))
  return new ReplicatedState({
    groupId,
    keyDates: undefined,
    rotation: undefined,
    purge: undefined,
    sidecar: {
      clusterId,
      keys: [
        { ...storageKey, ...keyFields },
        { ...raftKey, ...keyFields }
      ],
      active: { storage: storageKeyId, raft: firstKeyId },
      storageEnvelopeIndex: 1 as LogIndex,
      storageEnvelopeRevision: 0 as Revision,
      raftEnvelopeCutoverIndex: 0 as LogIndex,
      rewrappedIndex: 0 as LogIndex
    },
    registry: registrations.reduce(
      (registry, registration) => WriterRegistry.register(registry, registration).registry,
      WriterRegistry.empty
    ),
    members: {
      configuration: membership,
      byId: new Map(members.map((member) => [member.id, member])),
      nextMemberId: 4 as MemberId,
      level: 1,
      access: new Map(),
      isClosed: false,
      isSealedFromStart: false,
      clusterKeyId: 0 as KeyId
    },
    applied: { index: 0 as LogIndex, term: 0 as Term, revision: 0 as Revision },
    resealing: undefined,
    history: undefined,
    seals: undefined,
    sidecarChecksum: 0
  })
}

export const snapshotOf = ({ applied: { index, term } }: ReplicatedState): Snapshot => ({
  index,
  term,
  membership
})

export const electionTicks = 2
const never = () => Number.POSITIVE_INFINITY

/** Creates a Raft core that never campaigns on its own, and whose size limits no trace reaches. */
export function core(
  start: { readonly id: number; readonly log: LogReader; readonly applied: LogIndex },
  plantedBug: PlantedBug | undefined
): Raft.Raft {
  const options = {
    ...start,
    id: start.id as MemberId,
    electionTicks,
    heartbeatTicks: 1,
    randomizedElectionTicks: never,
    messageBytesMax: 1_000_000,
    inflightMessagesMax: 1_000,
    inflightBytesMax: Number.POSITIVE_INFINITY,
    uncommittedBytesMax: Number.POSITIVE_INFINITY,
    committedBytesPerReadyMax: 1_000_000,
    preVote: false,
    checkQuorum: false,
    stepDownOnRemoval: true
  }
  const raft = Raft.make(options, plantedBug)
  // The core reads this option only when it is built. Left in place, it would distinguish equal states.
  options.applied = 0 as LogIndex
  return raft
}

type DriverParts = ConstructorParameters<typeof Driver>[0]

export const driverParts = (
  id: number,
  parts: {
    readonly raft: Raft.Raft
    readonly applier: Applier
    readonly barrier: QuiescenceBarrier["Service"]
  }
): DriverParts => ({ ...parts, ...fixedParts.get(id)! })

const fixedPartsOf = (id: number): Omit<DriverParts, "raft" | "applier" | "barrier"> => ({
  rollback: { isTripped: () => false, trip: () => {} },
  opening: {
    ...identityOf(id),
    memberId: id as MemberId,
    clusterId,
    groupId,
    openingId: openingIdOf(id),
    bootCount: 1,
    epochFor: () => Effect.succeed(epoch),
    currentEpoch: () => epoch,
    newestEpoch: () => ({ epoch, takenBy: openingIdOf(id) })
  },
  keystore: {
    hasKek: true,
    encryption: "ready",
    get: keys,
    unwrap: () => Effect.void,
    prove: () => Effect.succeed([]),
    proven: () => Effect.succeed(new Set()),
    draw: () => Effect.die("this cluster generates no key"),
    drawFileKey: () => Effect.die("this cluster generates no key")
  },
  telemetry: {
    counters: new Counters(),
    recentEvents: () => [],
    depths: {
      inboxCount: () => 0,
      pendingCount: () => 0,
      pendingBytes: () => 0,
      clientConnectionCount: () => 0,
      answerBytes: () => 0
    },
    report: ({ _tag }) => invariant(_tag !== "MessageImplausible", "every message is plausible")
  },
  transport: {
    send: () => {},
    attach: () => {},
    setPeers: () => {},
    sendSnapshot: () => Effect.die("the cluster hands snapshots over"),
    connections: () => []
  },
  settings: {
    electionTicks: 10,
    inboxCountMax: 100,
    readTimeoutMillis: 1_000,
    receivedBytesMax: 1_000_000,
    tickMillis: 100
  },
  firstProposalId: BigInt(id * 1_000) as ProposalId,
  firstReadId: 0n
})

const fixedParts = new Map(ids.map((id) => [id, fixedPartsOf(id)]))

/** The values that nodes share and never change. The only exception is the counters, which no node reads. */
export const constants: ReadonlyArray<unknown> = [
  ignore,
  never,
  membership,
  initial.members,
  initial.registry,
  initial.sidecar.keys,
  ...Object.values(applierParts),
  ...[...fixedParts.values()].flatMap((parts) => Object.values(parts))
]
