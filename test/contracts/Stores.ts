/**
 * What a suite needs from a pair of stores: durable content that it can reopen and damage.
 *
 * The suites in this folder run against every layer of their service.
 */
import type * as Layer from "effect/Layer"
import type { LocalStore } from "../../src/services/storage/LocalStore.ts"
import type { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import type { StateStore } from "../../src/services/storage/StateStore.ts"

export type Services = RaftLogStore | LocalStore | StateStore

/** Which record of the log environment is damaged. */
export type StoredRecord =
  | { readonly _tag: "Entry"; readonly index: number }
  | { readonly _tag: "FormatVersion" }
  | { readonly _tag: "SnapshotPointer" }
  | { readonly _tag: "HardState" }
  | { readonly _tag: "Local" }

export interface DurableStores {
  /** Returns a fresh layer over the same durable content. */
  readonly open: () => Layer.Layer<Services, { readonly message: string }>
  /** Flips one bit of a stored record. The stores must be closed. */
  readonly flipBit: (record: StoredRecord, bit: number) => Promise<void>
  /** Writes or removes a record, bypassing every check. The stores must be closed. */
  readonly replace: (record: StoredRecord, bytes: Buffer | undefined) => Promise<void>
}

/** Creates empty stores, and removes them when the test ends. */
export type MakeStores = () => DurableStores
