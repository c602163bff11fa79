/**
 * Inspects the disk of a stopped node. It searches the raw bytes as a thief would (`DiskScan`), and digests
 * every row of the state. `LogSides` reads the log's entries.
 */
import { createHash } from "node:crypto"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as ReplicatedState from "../../src/domain/replication/apply/ReplicatedState.ts"
import * as CopyCheck from "../../src/domain/replication/snapshot/CopyCheck.ts"
import * as RowCopy from "../../src/domain/replication/snapshot/RowCopy.ts"
import { tablesInOrder } from "../../src/domain/replication/snapshot/SnapshotStream.ts"
import { behind, type StateReader } from "../../src/domain/storage/StateTransaction.ts"
import * as KekProviderFile from "../../src/layers/encryption/keys/KekProviderFile.ts"
import * as KeystoreLive from "../../src/layers/encryption/keys/KeystoreLive.ts"
import * as CsprngNode from "../../src/layers/node/CsprngNode.ts"
import { groupId } from "../../src/layers/node/Node.ts"
import * as StoppedNode from "../../src/layers/node/StoppedNode.ts"
import { Keystore } from "../../src/services/encryption/Keystore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import * as DiskScan from "./DiskScan.ts"

export interface Needles {
  /** Written in phase 0. */
  readonly control: { readonly key: string; readonly value: string }
  /** Written after the cutover was answered. */
  readonly canary: { readonly key: string; readonly value: string }
  /** A string in every value that clients wrote after the cutover was answered. */
  readonly sealedMark: string
}

export interface Searched {
  readonly controlInLog: boolean
  /** Considers only the value, because a node that has installed a snapshot seals its names. */
  readonly controlInState: boolean
  readonly canaryInLog: boolean
  /** Considers only values, because a state file from phase 0 stores names in plaintext. */
  readonly canaryInState: boolean
}

/** Reports which of the needles are on the disk in plaintext. */
export const search = (directory: string, { canary, control, sealedMark }: Needles) =>
  Effect.map(
    Effect.promise(() =>
      DiskScan.scan(directory, [control.key, control.value, canary.key, canary.value, sealedMark])
    ),
    ([controlKey, controlValue, canaryKey, canaryValue, mark]): Searched => ({
      controlInLog: controlKey!.inLog && controlValue!.inLog,
      controlInState: controlValue!.inState,
      canaryInLog: canaryKey!.inLog || canaryValue!.inLog || mark!.inLog,
      canaryInState: canaryValue!.inState || mark!.inState
    })
  )

/** Gives the state its data keys, so that it can open sealed names. */
const unlock = (kekFile: string) =>
  Effect.gen(function* () {
    const store = yield* StateStore
    const keystore = Context.get(yield* Layer.build(keystoreOf(kekFile)), Keystore)
    const head = Result.getOrThrow(ReplicatedState.loadHead(store.reader, groupId))
    const keys = head?.sidecar.keys ?? []
    if (keys.length > 0) yield* keystore.unwrap(keys)
    store.unlock(keystore.get)
    return keystore.get
  })

const keystoreOf = (path: string) =>
  Layer.provide(KeystoreLive.layer, [KekProviderFile.layer({ path }), CsprngNode.layer])

/**
 * Returns the applied index, and a digest of every row of the state. Sealed names need `kekFile`. With it, a
 * row counts as a copy would store it, because members seal their rows at different times after a rewrite.
 */
export const readState = (directory: string, kekFile?: string) =>
  Effect.gen(function* () {
    const keys = kekFile === undefined ? undefined : yield* unlock(kekFile)
    const { names, reader } = yield* StateStore
    const state = Result.getOrThrow(ReplicatedState.load(reader, groupId))
    const sealsNames = names() !== undefined
    const copyOf =
      keys === undefined || state?.resealing === undefined
        ? undefined
        : RowCopy.copyOf(CopyCheck.readingOf(state, keys), state.resealing)
    return { appliedIndex: state?.applied.index ?? 0, sealsNames, ...digestOf(reader, copyOf) }
  }).pipe(Effect.scoped, Effect.provide(StoppedNode.stores({ directory })))

const pageRows = 1_000

function digestOf(reader: StateReader, copyOf: RowCopy.CopyOf = (_, row) => row.value) {
  let rowCount = 0
  const hash = createHash("sha256")
  const add = (bytes: Uint8Array) => hash.update(`${bytes.length}:`).update(bytes)
  for (const table of tablesInOrder) {
    hash.update(`${table};`)
    let from: Uint8Array | undefined
    for (;;) {
      const rows = reader.range(table, { from, limit: pageRows })
      for (const row of rows) add(row.key) && add(copyOf(table, row))
      rowCount += rows.length
      const last = rows.at(-1)
      if (last === undefined) break
      from = behind(last.key)
    }
  }
  return { rowCount, digest: hash.digest("hex") }
}
