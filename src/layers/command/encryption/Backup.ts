/**
 * The backup of `sealog encryption enable`. The command can be repeated with the same path, so the backup of
 * an earlier run is kept. No file is ever overwritten. Proof: `test/e2e/EncryptionEnable.test.ts`.
 */
import { resolve } from "node:path"
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import * as Option from "effect/Option"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as SnapshotReading from "../../node/restore/SnapshotReading.ts"
import { untilKnown } from "../../procedures/ProcedureClient.ts"
import { SnapshotNotWritten } from "../../procedures/SnapshotSave.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as Snapshot from "../Snapshot.ts"

/** Returns the JSON of the backup at `path`, or `undefined` if the command continues without one. */
export const ensure = Effect.fnUntraced(function* (client: RpcClientSocket.Client, path: string) {
  const { clusterId, phase } = yield* untilKnown(client, client.call("AdminStatus"))
  const file = Option.getOrUndefined(
    yield* Effect.option((yield* FileSystem.FileSystem).stat(path))
  )
  const refuse = (reason: string) =>
    new SnapshotNotWritten({
      to: path,
      cause: new Error(`${reason}; move it aside, or choose another path`)
    })
  if (file !== undefined && phase === 0)
    return yield* refuse("it exists, and encryption has not begun")
  if (file === undefined) {
    const { json, text } = yield* Snapshot.backup(client, path)
    return yield* Effect.as(Output.log(text), json)
  }
  // An absolute path is never taken for stdin.
  const read = Progress.metered(SnapshotReading.headOfComplete(resolve(path)))
  const head = file.type === "File" ? Option.getOrUndefined(yield* Effect.option(read)) : undefined
  if (head?.clusterId === clusterId) {
    yield* Output.log(
      `kept the backup in ${path}: ${Snapshot.textOf(head)}; only \`sealog snapshot verify\` checks its contents`
    )
    return { out: path, bytes: Number(file.size), ...Snapshot.jsonOf(head), wasKept: true }
  }
  const reason = "it exists, and is not a complete backup of this cluster"
  if (phase === 1) return yield* refuse(reason)
  yield* Output.log(
    `warning: no backup was saved to ${path}: ${reason}. The command continues, because the cutover is done; for a new backup, run \`sealog snapshot save\``
  )
  return undefined
})
