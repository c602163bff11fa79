/**
 * Measures the disk space that this node needs for a scrub, or for the rest of the encryption (SPEC §18).
 *
 * A measurement reads the size of every row, while the node keeps serving.
 * Proof: `test/layers/encryption/cleanup/RoomEstimate.test.ts`, `test/layers/procedures/RoomCheck.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import * as NameSealing from "../../../domain/encryption/names/NameSealing.ts"
import { type StoredTable, storedTables } from "../../../domain/encryption/names/StoredRows.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import * as RoomEstimate from "../../../domain/replication/snapshot/RoomEstimate.ts"
import type { SuccessOf } from "../../../domain/server/api/Operations.ts"
import { behind } from "../../../domain/storage/StateTransaction.ts"
import * as StoreSize from "../../../domain/storage/StoreSize.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { FreeSpace } from "../../../services/storage/FreeSpace.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as SharedTimeSlice from "../../base/runtime/SharedTimeSlice.ts"

/** Extra space for the compacted log, and for the writes that arrive during the scrub. */
export const spareBytes = 64 * Limits.mebibyte
/** The entries of the cutover grow the file a little, and the scrub's own check must still pass. */
export const cutoverBytes = Limits.mebibyte
/** Sealing the names and values makes no state this many times larger, so more room needs no measurement. */
const sealedFactorMax = 8
const page = { limit: 256, bytesMax: 256 * Limits.kibibyte }

export interface ScrubRoom {
  /** The free disk space, minus the space that the node must keep free. */
  readonly freeBytes: () => number
  /** The space that a copy of the state needs now. The figure can be too low if the room is ample. */
  readonly ofCopy: Effect.Effect<number>
  /** `isScrubbed` says whether the files are clean. */
  readonly ofEncryption: (isScrubbed: boolean) => Effect.Effect<SuccessOf<"EncryptionRoom">>
}

export const make: Effect.Effect<
  ScrubRoom,
  never,
  AppliedState | DamageMark | FreeSpace | NodeConfig | Sidecar | StateStore
> = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const space = yield* FreeSpace
  const store = yield* StateStore
  const mark = yield* DamageMark
  const { freeBytesMin, storeBytesMax: bytesMax } = yield* NodeConfig
  // While a measurement reads the file, LMDB cannot reuse old pages. So only one runs at a time.
  const turn = yield* Semaphore.make(1)
  const freeBytes = () => Math.max(0, space.freeBytes() - freeBytesMin)
  const sealsNamesAt = (level: number) => level >= Level.sealedNames && store.names() === undefined
  /** Returns `undefined` if the state is damaged. */
  const measure = (level: number, sealsValues: boolean) =>
    Effect.suspend(() => {
      const sealsNames = sealsNamesAt(level)
      return estimate(store, {
        sealsNames,
        sealsValues,
        hasSealedNames: store.names() !== undefined
      })
    }).pipe(
      mark.reading,
      turn.withPermit,
      Effect.orElseSucceed(() => undefined)
    )
  const amplyBytes = () => spareBytes + sealedFactorMax * store.sizeOf().usedBytes
  const mayHoldValues = () =>
    !applied.members.isSealedFromStart &&
    (store.writtenAnew() ?? 0) < (applied.resealing?.clearUntil || Number.POSITIVE_INFINITY)

  const ofCopy = Effect.gen(function* () {
    const { level } = applied.members
    const sealsNames = sidecar.state().storageEnvelopeIndex !== 0 && sealsNamesAt(level)
    const { usedBytes } = store.sizeOf()
    const sealsValues = applied.resealing !== undefined && mayHoldValues()
    const mayLackRoom = (sealsNames || sealsValues) && freeBytes() < amplyBytes()
    // The copy itself reports damage.
    const measured = mayLackRoom ? yield* measure(level, sealsValues) : undefined
    return measured?.diskBytes ?? RoomEstimate.copyBytesOf(usedBytes)
  })
  const ofEncryption = Effect.fnUntraced(function* (isScrubbed: boolean) {
    const { level } = applied.members
    const sealsValues = mayHoldValues()
    if (isScrubbed && !sealsValues && !NameSealing.mayKeepNames(level, store.names())) {
      return bytesMax > 0 ? { quotaBytes: bytesMax } : {}
    }
    if (bytesMax === 0 && freeBytes() >= amplyBytes())
      return { room: { neededBytes: amplyBytes(), freeBytes: freeBytes() } }
    const measured = yield* measure(level, sealsValues)
    if (measured === undefined) return { reason: "damaged" as const }
    const { dataBytes, dataBytesLikely, dataBytesPeak, diskBytes } = measured
    const quota = {
      bytesMax,
      dataBytesMin: dataBytes.min,
      dataBytesMax: dataBytes.max,
      dataBytesLikely,
      dataBytesPeak
    }
    // A disk that is below its reserve must gain that much too.
    const lackingBytes = Math.max(0, freeBytesMin - space.freeBytes())
    const growthBytes = applied.resealing?.clearUntil ? 0 : cutoverBytes
    const neededBytes = lackingBytes + spareBytes + growthBytes + diskBytes
    return { room: { neededBytes, freeBytes: freeBytes(), ...(bytesMax > 0 && { quota }) } }
  })
  return { freeBytes, ofCopy, ofEncryption }
})

const estimate = Effect.fnUntraced(function* (
  store: StateStore["Service"],
  work: RoomEstimate.Work
) {
  const thread = yield* SharedTimeSlice.make
  // The engine reports a failed flush.
  yield* Effect.ignore(store.flush)
  const { stored } = yield* store.snapshot
  const size = { usedBytes: store.sizeOf().usedBytes, ...StoreSize.of(store) }
  const tables = new Map<StoredTable, RoomEstimate.TableEstimate>()
  for (const table of storedTables) {
    const sum = new RoomEstimate.TableEstimate(table, work)
    tables.set(table, sum)
    let from: Uint8Array | undefined
    const addPage = (): boolean => {
      const rows = stored.range(table, { from, ...page })
      for (const row of rows) sum.add(row)
      const last = rows.at(-1)
      from = last && behind(last.key)
      return last !== undefined
    }
    yield* SharedTimeSlice.scan(thread, addPage)
  }
  return { ...size, ...RoomEstimate.of(tables, size) }
}, Effect.scoped)
