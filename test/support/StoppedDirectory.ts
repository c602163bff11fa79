/** Copies, reads and tampers with the data directory of a stopped node. */

import { readFileSync } from "node:fs"
import { rm } from "node:fs/promises"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { type DataKey, KeyEncryptionKey } from "../../src/domain/encryption/DataKey.ts"
import { isPrivate } from "../../src/domain/encryption/names/StoredRows.ts"
import * as SidecarState from "../../src/domain/encryption/SidecarState.ts"
import * as WrappedDek from "../../src/domain/encryption/WrappedDek.ts"
import type { LocalEpoch, LogIndex, StateGeneration } from "../../src/domain/Ids.ts"
import * as ReplicatedState from "../../src/domain/replication/apply/ReplicatedState.ts"
import * as SnapshotPointer from "../../src/domain/replication/log/SnapshotPointer.ts"
import * as SnapshotPointerRecord from "../../src/domain/replication/log/SnapshotPointerRecord.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import * as Position from "../../src/domain/replication/raft/Position.ts"
import { OverlayTransaction } from "../../src/domain/storage/OverlayTransaction.ts"
import {
  type StateReader,
  tables as stateTables
} from "../../src/domain/storage/StateTransaction.ts"
import * as LogDump from "../../src/layers/command/LogDump.ts"
import { groupId, mapSizeBytes } from "../../src/layers/node/Node.ts"
import * as StoppedNode from "../../src/layers/node/StoppedNode.ts"
import * as LmdbEnvironment from "../../src/layers/storage/LmdbEnvironment.ts"
import { LocalStore } from "../../src/services/storage/LocalStore.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import { copied } from "./CopiedDirectory.ts"

/** Replaces one directory by a copy of another. */
export const replace = (path: string, source: string) =>
  Effect.promise(async () => {
    await rm(path, { recursive: true, force: true })
    copied(source, path)
  })

/** Replaces the last `count` log entries with edited entries that have valid checksums. */
export const rewriteLastEntries = <E>(
  directory: string,
  count: number,
  edit: (last: ReadonlyArray<Entry>) => Effect.Effect<ReadonlyArray<Entry>, E>
) =>
  Effect.gen(function* () {
    const store = yield* RaftLogStore
    const until = Position.after(store.reader.lastIndex())
    const from = Position.plus(until, -count)
    const last = store.reader.entries(from, until, Number.MAX_SAFE_INTEGER)
    yield* store.persist({ entries: yield* edit(last), hardState: undefined })
  }).pipe(Effect.provide(StoppedNode.stores({ directory })), Effect.scoped)

/** Hides the progress of a rewrite, which a sealed state file opens only with its keys. */
const withoutProgress = (reader: StateReader): StateReader => ({
  get: (table, key) => (isPrivate(table, key) ? undefined : reader.get(table, key)),
  range: reader.range
})

/** Loads the replicated state of a cluster without grants. */
export const replicatedState = (directory: string) =>
  Effect.gen(function* () {
    const { reader } = yield* StateStore
    const state = Result.getOrThrow(ReplicatedState.load(withoutProgress(reader), groupId))
    if (state === undefined) return yield* Effect.die(new Error(`nothing in ${directory}`))
    return state
  }).pipe(Effect.provide(StoppedNode.stores({ directory })), Effect.scoped)

/** Edits the replicated state and saves it in one well-formed commit, without resealing any names. */
export const rewriteReplicatedState = Effect.fnUntraced(function* (
  directory: string,
  edit: (state: ReplicatedState.ReplicatedState) => void
) {
  const state = yield* replicatedState(directory)
  edit(state)
  const transaction = new OverlayTransaction({ get: () => undefined, range: () => [] }, [])
  state.save(transaction, undefined)
  yield* rewriteTables({ directory, environment: "state", tables: stateTables }, (tables) =>
    transaction.changes.forEach((table, _text, { key, value }) => {
      if (value === undefined) tables[table].remove(key)
      else tables[table].put(key, value)
    })
  )
})

/** Edits tables in one transaction, bypassing all of Sealog's checks. */
export const rewriteTables = <Name extends string>(
  place: {
    readonly directory: string
    readonly environment: "log" | "state"
    readonly tables: ReadonlyArray<Name>
  },
  edit: (tables: Readonly<Record<Name, LmdbEnvironment.TableDatabase>>) => void
) =>
  Effect.gen(function* () {
    const { root, tables } = yield* LmdbEnvironment.acquire({
      ...place,
      generation: place.environment === "state" ? (0 as StateGeneration) : undefined,
      mapSizeBytes
    })
    root.transactionSync(() => edit(tables))
  }).pipe(Effect.scoped)

/** The key of the snapshot pointer in the table `meta` of the log. */
export const pointerKey = Buffer.from("snapshotPointer")

/** Moves the snapshot pointer to the applied index, so that the log no longer includes earlier entries. */
export const pointLog = Effect.fnUntraced(function* (
  directory: string,
  edit: (cutover: LogIndex) => Partial<SnapshotPointer.SnapshotPointer>
) {
  const { applied, sidecar } = yield* replicatedState(directory)
  const { index, term } = applied
  const cutover = sidecar.raftEnvelopeCutoverIndex
  const pointer = { ...SnapshotPointer.initial, index, term, cutover, ...edit(cutover) }
  yield* rewriteTables(
    { directory, environment: "log", tables: ["meta"] },
    ({ meta }) => void meta.put(pointerKey, SnapshotPointerRecord.encode(groupId, pointer))
  )
})

/** Changes the local epochs of all raft DEKs that the node has had. */
export const rewriteEpochs = (directory: string, edit: (epoch: LocalEpoch) => number) =>
  Effect.gen(function* () {
    const local = yield* LocalStore
    const record = local.read()!
    const epochs = new Map(
      Array.from(record.epochs, ([keyId, epoch]) => [keyId, edit(epoch) as LocalEpoch] as const)
    )
    yield* local.write({ ...record, epochs })
    return epochs.size
  }).pipe(Effect.provide(StoppedNode.stores({ directory })), Effect.scoped)

/** Returns the sealed entries in log order, as pairs of `key nonce` and the remaining bytes in hex. */
export const sealedUnder = Effect.fnUntraced(function* (directory: string) {
  const pairs: Array<readonly [keyAndNonce: string, sealed: string]> = []
  yield* LogDump.entries({ directory, raw: true }, ({ data, sealed }) =>
    Effect.sync(() => {
      if (!sealed) return
      // Proposal envelope of 9 bytes, then version, flag, key id, nonce of 12 bytes (SPEC §5, §7).
      const bytes = Buffer.from(data!, "base64").subarray(9 + 2)
      const [key, nonce] = [bytes.subarray(0, 4), bytes.subarray(4, 16)]
      pairs.push([`${key.toString("hex")} ${nonce.toString("hex")}`, bytes.toString("hex", 16)])
    })
  )
  return pairs
})

export const kekOf = (kekFile: string): KeyEncryptionKey => {
  const bytes = Buffer.allocUnsafeSlow(32)
  readFileSync(kekFile).copy(bytes)
  return new KeyEncryptionKey(bytes)
}

/** Returns the raft DEK of a stopped node, both as its sidecar row and unwrapped. */
export const raftDek = (directory: string, kekFile: string) =>
  Effect.map(replicatedState(directory), ({ sidecar }): RaftDek => {
    const row = SidecarState.keyOf(sidecar, sidecar.active.raft)!
    const kek = kekOf(kekFile)
    return {
      row,
      kek,
      key: Result.getOrThrow(WrappedDek.unwrap({ kek, identity: row }, row.wrapped))
    }
  })

export interface RaftDek {
  readonly row: SidecarState.WrappedKey
  readonly kek: KeyEncryptionKey
  readonly key: DataKey
}

export const environments = (directory: string) => ({
  log: join(directory, "log"),
  state: join(directory, "state", "0")
})
