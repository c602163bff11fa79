/**
 * Test-only bugs in distinguishing a writer from a copy of its disk, and one caller's answer from another's
 * (SPEC §6, §7).
 *
 * Two rules prevent the reuse of an epoch: it is durable before it is used, and an equal epoch from another
 * opening is rejected. Each covers for the other, so they are broken together.
 */
import * as Result from "effect/Result"
import * as Registration from "../../src/domain/encryption/Registration.ts"
import * as WriterRegistry from "../../src/domain/encryption/WriterRegistry.ts"
import type { LocalEpoch, LogIndex, ProposalId } from "../../src/domain/Ids.ts"
import { Applier } from "../../src/domain/replication/apply/Applier.ts"
import type { ReplicatedState } from "../../src/domain/replication/apply/ReplicatedState.ts"
import type { AppliedOutcome } from "../../src/domain/replication/engine/Outcome.ts"
import { PendingProposals } from "../../src/domain/replication/engine/PendingProposals.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import { Driver } from "../../src/layers/replication/engine/Driver.ts"
import { LocalStore } from "../../src/services/storage/LocalStore.ts"
import { swap } from "../support/SwappedLayers.ts"
import type * as Planted from "./Planted.ts"
import * as PlantedPrograms from "./PlantedPrograms.ts"
import { both, type Method, patched, swapped, together } from "./PlantedServices.ts"

const epochNotWritten = swapped(() => [
  swap(LocalStore, (store) => ({
    ...store,
    write: (record) => store.write({ ...record, epochs: new Map() })
  }))
])

/** Each opening reads the epochs from two openings ago. */
const oldDisk = swapped(() => [
  swap(LocalStore, (store) => ({
    ...store,
    read: () => {
      const record = store.read()
      if (record === undefined) return undefined
      const epochs = [...record.epochs].flatMap(([keyId, epoch]) =>
        epoch > 1 ? [[keyId, (epoch - 1) as LocalEpoch] as const] : []
      )
      return { ...record, epochs: new Map(epochs) }
    }
  }))
])

type Dispatch = (entry: Entry, state: ReplicatedState, transaction: unknown) => AppliedOutcome

/** An equal epoch is attributed to the same opening, whichever opening registers it. */
const anyOpening = patched<Dispatch & Method>(
  Applier,
  "dispatch",
  (original) =>
    function (this: unknown, entry: Entry, state: ReplicatedState, transaction: unknown) {
      if (entry.kind === "registration") takeOver(state, entry)
      return original.call(this, entry, state, transaction)
    } as Dispatch & Method
)

function takeOver(state: ReplicatedState, { data }: Entry): void {
  const { epoch, keyId, openingId, ...identity } = Result.getOrThrow(Registration.decode(data))
  const writerId = WriterRegistry.writerIdOf(state.registry, identity)
  const rows = state.registry.rows.map((row) => {
    const isEqual = row.keyId === keyId && row.writerId === writerId && row.lastEpoch === epoch
    return isEqual ? { ...row, openingId } : row
  })
  state.registry = { ...state.registry, rows }
}

interface Pending {
  readonly term: number
  readonly proposalId: ProposalId | undefined
  readonly onEvent: (event: unknown) => void
}

interface OpenPending {
  readonly byIndex: Map<LogIndex, ReadonlyArray<Pending>>
  pendingCount: number
}

type PendingApplied = (
  entry: Entry,
  proposalId: ProposalId | undefined,
  outcome: AppliedOutcome
) => void

/** Answers every pending proposal with this id, regardless of the index at which it was appended. */
const answeredById = patched<PendingApplied & Method>(
  PendingProposals,
  "applied",
  (original) =>
    function (
      this: OpenPending,
      entry: Entry,
      proposalId: ProposalId | undefined,
      outcome: AppliedOutcome
    ) {
      if (proposalId === undefined) return original.call(this, entry, proposalId, outcome)
      const { index, term } = entry
      for (const [at, waiting] of [...this.byIndex]) {
        const matches = waiting.filter((pending) => pending.proposalId === proposalId)
        if (matches.length === 0) continue
        this.byIndex.set(
          at,
          waiting.filter((pending) => !matches.includes(pending))
        )
        this.pendingCount -= matches.length
        for (const { onEvent } of matches) {
          onEvent({ _tag: "Applied", position: { term, index }, outcome })
        }
      }
    } as PendingApplied & Method
)

const startedDrivers = new WeakSet<object>()

type Propose = (this: { nextProposalId: ProposalId }, ...parts: ReadonlyArray<never>) => void

/** Every opening starts with the same proposal id. */
const equalIds = patched<Propose & Method>(
  Driver,
  "propose",
  (original) =>
    function (this: { nextProposalId: ProposalId }, ...parts: ReadonlyArray<never>) {
      if (!startedDrivers.has(this)) this.nextProposalId = 1n as ProposalId
      startedDrivers.add(this)
      original.call(this, ...parts)
    } as Propose & Method
)

const writerBugs = {
  /** An epoch is used before it is on disk. */
  epochNotDurable: { ...together(anyOpening, epochNotWritten), seed: 23 },
  /** A node with an old copy of its disk reuses the epoch of another opening. */
  equalEpochAccepted: { ...together(oldDisk, anyOpening), seed: 23 },
  reusedProposalId: {
    ...both(equalIds, answeredById),
    program: PlantedPrograms.leadersAreCutOff,
    seed: 4
  }
} satisfies Readonly<Record<string, Planted.Bug>>

export const all: Readonly<Record<string, Planted.Bug>> = writerBugs
