/**
 * The registry of writers, which are the nodes that encrypt log entries. It assigns each writer an id, and
 * records the writer's restart counter (epoch) for each raft data key (SPEC §6).
 *
 * After each restart, a writer must register a higher epoch than before for the same data key. An equal or
 * lower epoch after a restart means that the disk was restored or cloned, so the registration is rejected.
 *
 * Earlier releases build each nonce from the writer id, the epoch and a counter. On nodes that run those
 * releases, the rejection of a repeated epoch also prevents the reuse of a nonce.
 *
 * Writer ids are allocated in log order, and are never reused. A wiped node counts as a new writer.
 *
 * The registry is replicated, and its functions are pure. A rejected registration changes nothing.
 * Proof: `WriterRegistry.test.ts`. The encoding is in `WriterRecord.ts`.
 */
import type { KeyId, LocalEpoch, OpeningId, WriterId } from "../Ids.ts"
import * as Limits from "../Limits.ts"
import type { Registration } from "./Registration.ts"
import * as WriterIdentity from "./WriterIdentity.ts"

/** A writer with its allocated id. */
export interface Writer extends WriterIdentity.WriterIdentity {
  /** The id that the registry assigned to the writer. */
  readonly writerId: WriterId
}

/** Identifies a {@link Row} by its raft data key and its writer. */
export interface RowKey {
  /** The data key that the writer uses. */
  readonly keyId: KeyId
  /** The writer that uses the data key. */
  readonly writerId: WriterId
}

/** The epochs that one writer has registered under one raft data key. */
export interface Row extends RowKey {
  /** The first registered epoch. */
  readonly firstEpoch: LocalEpoch
  /** The highest registered epoch. */
  readonly lastEpoch: LocalEpoch
  /** The id of the node's run in which `lastEpoch` was registered. */
  readonly openingId: OpeningId
}

/**
 * The nodes that may seal log entries, and the epochs that they have used.
 *
 * **Invariants**
 * 1. `writers` has the ids 1, 2, 3 … in order, so each id is the array index plus one.
 * 2. `rows` is sorted by key id and then by writer id, without duplicates. Each row names a known writer.
 * 3. In a row, 1 ≤ `firstEpoch` ≤ `lastEpoch`.
 */
export interface WriterRegistry {
  /** Each registered node: its name, its incarnation and its writer id. */
  readonly writers: ReadonlyArray<Writer>
  /** The epochs of each writer under each raft data key. */
  readonly rows: ReadonlyArray<Row>
}

/**
 * The result of a registration. `LocalEpochRollback` and `WriterIdsExhausted` are rejections, and change
 * nothing.
 */
export type RegisterOutcome =
  /** The node got a writer id, or already had one. No epoch was registered. */
  | { readonly _tag: "Allocated"; readonly writerId: WriterId }
  /** The writer registered its first epoch under this data key. */
  | { readonly _tag: "Inserted"; readonly writerId: WriterId }
  | { readonly _tag: "Advanced"; readonly writerId: WriterId }
  /** The node was re-elected without a restart, and registered the same epoch again. */
  | { readonly _tag: "Unchanged"; readonly writerId: WriterId }
  | {
      readonly _tag: "LocalEpochRollback"
      readonly writerId: WriterId
      readonly lastEpoch: LocalEpoch
    }
  | { readonly _tag: "WriterIdsExhausted" }

/** The result of changing the registry. If nothing changed, `registry` is the object that was passed in. */
export interface Transition {
  readonly registry: WriterRegistry
  readonly outcome: RegisterOutcome
}

/** The registry of a new cluster. */
export const empty: WriterRegistry = { writers: [], rows: [] }

/** Returns the writer id of the node with this name and incarnation, or `undefined` if there is none. */
export const writerIdOf = (
  registry: WriterRegistry,
  identity: WriterIdentity.WriterIdentity
): WriterId | undefined =>
  registry.writers.find((writer) => WriterIdentity.equals(writer, identity))?.writerId

/** Returns the epochs of this writer under this data key. */
export const rowOf = (registry: WriterRegistry, { keyId, writerId }: RowKey): Row | undefined =>
  registry.rows.find((row) => row.keyId === keyId && row.writerId === writerId)

/**
 * Allocates a writer id for a node, or returns the node's existing id. This function is called for every
 * member at bootstrap, and when a node joins.
 */
export function allocate(
  registry: WriterRegistry,
  { incarnation, nodeName }: WriterIdentity.WriterIdentity
): Transition {
  const existingId = writerIdOf(registry, { nodeName, incarnation })
  if (existingId !== undefined)
    return transition(registry, { _tag: "Allocated", writerId: existingId })
  if (registry.writers.length >= Limits.writerIdMax) {
    return transition(registry, { _tag: "WriterIdsExhausted" })
  }
  const writerId = (registry.writers.length + 1) as WriterId
  const writers = [...registry.writers, { writerId, nodeName, incarnation }]
  return transition({ ...registry, writers }, { _tag: "Allocated", writerId })
}

/**
 * Applies a registration. A registration with epoch 0 only allocates a writer id. The caller must check that
 * the data key exists.
 */
export function register(registry: WriterRegistry, registration: Registration): Transition {
  const allocated = allocate(registry, registration)
  const { outcome } = allocated
  if (outcome._tag !== "Allocated" || registration.epoch === 0) return allocated
  const { writerId } = outcome
  const { epoch, keyId, openingId } = registration
  const row = rowOf(registry, { keyId, writerId })
  if (row === undefined) {
    const inserted = { keyId, writerId, firstEpoch: epoch, lastEpoch: epoch, openingId }
    return transition(withRow(allocated.registry, inserted), { _tag: "Inserted", writerId })
  }
  if (epoch > row.lastEpoch) {
    const advanced = { ...row, lastEpoch: epoch, openingId }
    return transition(withRow(registry, advanced), { _tag: "Advanced", writerId })
  }
  return epoch === row.lastEpoch && openingId === row.openingId
    ? transition(registry, { _tag: "Unchanged", writerId })
    : transition(registry, { _tag: "LocalEpochRollback", writerId, lastEpoch: row.lastEpoch })
}

/**
 * Returns true if any writer's epoch (restart counter) for this raft key is near the maximum. The leader must
 * then rotate the key.
 */
export const needsRotation = (registry: WriterRegistry, raftKeyId: KeyId): boolean =>
  registry.rows.some(
    ({ keyId, lastEpoch }) => keyId === raftKeyId && lastEpoch > Limits.epochRotationMark
  )

/** Orders rows by key id, then by writer id. */
export const compareRows = (a: RowKey, b: RowKey): number =>
  a.keyId - b.keyId || a.writerId - b.writerId

function withRow(registry: WriterRegistry, row: Row): WriterRegistry {
  const others = registry.rows.filter((other) => compareRows(other, row) !== 0)
  return { ...registry, rows: [...others, row].sort(compareRows) }
}

const transition = (registry: WriterRegistry, outcome: RegisterOutcome): Transition => ({
  registry,
  outcome
})
