/**
 * Stores what a node knows about its peers' public keys in the file `PEER-KEYS`. The file does not exist if
 * the members have no keys.
 *
 * Earlier releases ignore this file. Proof: `test/layers/storage/PeerKeysFile.test.ts`.
 */
import { existsSync, readFileSync } from "node:fs"
import { resolve } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Semaphore from "effect/Semaphore"
import * as PeerKeysRecord from "../../domain/replication/peer/PeerKeysRecord.ts"
import * as Voucher from "../../domain/replication/peer/Voucher.ts"
import type { DataDirectoryFailure } from "../../domain/storage/Errors.ts"
import { PeerKeys } from "../../services/storage/PeerKeys.ts"
import * as Attempt from "./Attempt.ts"
import * as DurableFile from "./DurableFile.ts"

export const fileName = "PEER-KEYS"

/** Provides `PeerKeys` from the file in `directory`. This process must hold the directory's lock. */
export const layer = ({
  directory
}: {
  readonly directory: string
}): Layer.Layer<PeerKeys, DataDirectoryFailure> => {
  const path = resolve(directory, fileName)
  const read = Attempt.inDirectory(directory, `read the peer key file ${fileName}`, () =>
    existsSync(path)
      ? Result.getOrThrow(PeerKeysRecord.decode(readFileSync(path)))
      : PeerKeysRecord.empty
  )
  return Layer.effect(
    PeerKeys,
    Effect.map(read, (initialRecord) => {
      let record = initialRecord
      const turn = Semaphore.makeUnsafe(1)
      /** `changed` runs in this write's turn, so that it sees every earlier write. */
      const replaceBy = (changed: () => PeerKeysRecord.PeerKeysRecord) =>
        Attempt.writeInDirectory(directory, `write the peer key file ${fileName}`, async () => {
          const next = changed()
          if (next !== record) await DurableFile.replace(path, PeerKeysRecord.encode(next))
          record = next
        }).pipe(turn.withPermit)
      return PeerKeys.of({
        told: () => record.told,
        vouchers: () => record.vouchers,
        admit: (pins) => replaceBy(() => ({ ...record, told: pins })),
        keep: (voucher) => {
          const changed = () => {
            const vouchers = Voucher.withNewest(record.vouchers, voucher)
            return vouchers === record.vouchers ? record : { ...record, vouchers }
          }
          // A handshake with a known voucher must not wait for the write of another voucher.
          return Effect.suspend(() => (changed() === record ? Effect.void : replaceBy(changed)))
        }
      })
    })
  )
}
