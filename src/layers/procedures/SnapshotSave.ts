/**
 * Saves a snapshot of a running cluster (SPEC §16).
 *
 * Proof: `test/e2e/Snapshot.test.ts`, `test/layers/node/NodeProcedures.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as ReadableError from "../../domain/ReadableError.ts"
import { type Head, SnapshotFileReader } from "../../domain/replication/snapshot/SnapshotFile.ts"
import type * as RpcClientSocket from "../client/RpcClientSocket.ts"
import * as NewFile from "./NewFile.ts"
import * as ProgressMeter from "./ProgressMeter.ts"
import * as SystemReason from "./SystemReason.ts"

/** Writing the snapshot failed. A partial file is deleted, but a pipe may have received partial data. */
export class SnapshotNotWritten extends ReadableError.Tagged("SnapshotNotWritten")<{
  readonly to: string
  readonly cause: Error
}> {
  override get message() {
    if (SystemReason.isReaderGone(this.cause)) {
      return "the snapshot is incomplete: the program that was reading it stopped before the end"
    }
    const action = this.to === "stdout" ? "write the snapshot to" : "create the snapshot file"
    return `cannot ${action} ${this.to}: ${SystemReason.of(this.cause)}`
  }
}

/** A snapshot that was written completely. */
export interface Saved {
  /** The cluster, revision and time of the snapshot. */
  readonly head: Head
  /** The size of the snapshot. */
  readonly bytes: number
}

/** Writes the snapshot as it arrives. Returns its header and its size. */
export const download = Effect.fnUntraced(function* <E>(
  client: RpcClientSocket.Client,
  write: (bytes: Uint8Array) => Effect.Effect<void, E>
) {
  const reader = new SnapshotFileReader()
  const progress = yield* ProgressMeter.count(
    { unit: "bytes", totalIs: "at most" },
    Effect.map(client.call("AdminStatus"), ({ stateBytes }) => stateBytes)
  )
  let head: Head | undefined
  let bytes = 0
  yield* client.snapshotSave((piece) =>
    Effect.gen(function* () {
      if (head === undefined) {
        reader.push(piece)
        head = yield* Effect.fromResult(reader.head())
      }
      bytes += piece.length
      progress.add(piece.length)
      yield* write(piece)
    })
  )
  return { head: head!, bytes }
}, Effect.scoped)

export const notWritten = (to: string) => (cause: Error) => new SnapshotNotWritten({ to, cause })

/** Downloads the snapshot to a new file. The file is synced to disk on success, and removed on failure. */
export const toFile = (client: RpcClientSocket.Client, path: string) =>
  NewFile.write(path, (write) =>
    download(client, (bytes) => Effect.mapError(write(bytes), notWritten(path)))
  ).pipe(Effect.catchTag("PlatformError", (cause) => Effect.fail(notWritten(path)(cause))))
