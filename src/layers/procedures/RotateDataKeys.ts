/**
 * Replaces both data keys, seals all data again in one pass, and deletes the old keys (SPEC §18).
 *
 * The replicated record `FullRotation` says which keys are old, so a second run creates no further key. It
 * resumes an interrupted run, or shares the work of a concurrent one. Only the leader's check deletes a key.
 * Proof: `test/layers/procedures/RotateDataKeys.test.ts`, `test/layers/command/encryption/Rotate.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { KeyPurpose } from "../../domain/encryption/DataKey.ts"
import { TooManyDeks } from "../../domain/encryption/Errors.ts"
import * as FullRotation from "../../domain/encryption/FullRotation.ts"
import type { KeyId, LogIndex } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import * as Unfinished from "../../domain/replication/engine/Unfinished.ts"
import type { EncryptionStatus } from "../../domain/server/api/AdminApi.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import * as Idempotent from "../client/Idempotent.ts"
import * as RestartFindings from "../client/RestartFindings.ts"
import * as LevelCheck from "./LevelCheck.ts"
import * as Procedure from "./Procedure.ts"
import { allStatuses, type Client, latestEncryptionStatus, untilKnown } from "./ProcedureClient.ts"
import * as RetireDek from "./RetireDek.ts"
import * as Rewrite from "./Rewrite.ts"

/** The result of `rotateDataKeys`. */
export type Result = {
  /** The rotation has replaced every data key that was created before this log index. */
  readonly begunIndex: LogIndex
  /** True if an earlier or a concurrent run had begun the rotation. */
  readonly wasResumed: boolean
  /** The active key for values and names. */
  readonly storageKeyId: KeyId
  /** The active key for log entries. */
  readonly raftKeyId: KeyId
  /** The old keys that were deleted while this run lasted. */
  readonly retiredKeyIds: ReadonlyArray<KeyId>
  /** The old keys that stay, because a fingerprint derives from them. They encrypt nothing. */
  readonly keptKeys: ReadonlyArray<{
    /** The old key. */
    readonly keyId: KeyId
    /** The clients whose access files may have this key's fingerprint. Absent for the current fingerprint. */
    readonly clients?: ReadonlyArray<string>
  }>
}

/** A progress event of `rotateDataKeys`. The steps are `rotate`, `rewrite` and `retire`. */
export type Event = Procedure.Step<"rotate"> | RetireDek.Event

/** The errors of `rotateDataKeys`. Fix the cause, and run the procedure again. */
export type Failure = Effect.Error<ReturnType<typeof run>>

/** The store may still hold plaintext, so it has no complete set of data keys to replace. Nothing changed. */
export class EncryptionUnfinished extends ReadableError.Tagged("EncryptionUnfinished")<{
  /** What is missing. */
  readonly detail: string
}> {
  override get message(): string {
    return `cannot rotate the data keys: ${this.detail}. Run \`sealog encryption enable\` first, or \`encryptEverything\` in a program`
  }
}

const roundsMax = 4

/** Fails if the rotation could not end, and changes nothing. Returns the status, and the warnings. */
export const check = Effect.fnUntraced(function* (client: Client, report: Procedure.Report<Event>) {
  const status = yield* latestEncryptionStatus(client)
  const { phase, rewrite, rotation } = status
  if (phase === 0) return yield* new EncryptionUnfinished({ detail: "the store is not encrypted" })
  const missing = Unfinished.among(yield* untilKnown(client, allStatuses(client))).find(
    ({ step }) => Unfinished.isOfEncryption(step)
  )
  if (missing !== undefined) return yield* new EncryptionUnfinished({ detail: missing.detail })
  if (keyCountAtPeak(status) > Limits.dataKeysMax)
    return yield* new TooManyDeks({ countMax: Limits.dataKeysMax })
  yield* Rewrite.requireUndamaged(client)
  // Members that have copied need no more room, which the rewrite takes into account.
  const isOrdered =
    FullRotation.isRunning(rotation) && (rewrite?.begunIndex ?? 0) > rotation!.begunIndex
  return { status, warnings: isOrdered ? [] : yield* Rewrite.check(client, status, report) }
})

/** Each active key that is old gets a successor before any key is deleted. */
function keyCountAtPeak({ keys, rotation }: EncryptionStatus): number {
  const old = FullRotation.isRunning(rotation)
    ? FullRotation.oldKeysOf(keys, rotation!.begunIndex)
    : keys
  return keys.length + old.filter(({ isActive }) => isActive).length
}

/** `warn` gets the warning before the level rises. */
export const run = Effect.fnUntraced(function* (
  client: Client,
  report: Procedure.Report<Event>,
  warn: (warnings: ReadonlyArray<string>) => Effect.Effect<void>
) {
  const { status: before, warnings } = yield* check(client, report)
  yield* warn(warnings)
  yield* report({ _tag: "Step", step: "rotate" })
  let begunIndex = yield* begin(client, before)
  const oldIds = new Set<KeyId>()
  for (let round = 0; round < roundsMax; round++) {
    const old = FullRotation.oldKeysOf((yield* latestEncryptionStatus(client)).keys, begunIndex)
    for (const { id } of old) oldIds.add(id)
    // The raft key comes first, so that the rewrite's entry follows all entries under the old raft key.
    for (const purpose of ["raft", "storage"] as const) {
      const active = old.find((key) => key.isActive && key.purpose === purpose)
      if (active !== undefined) yield* replace(client, purpose, active.id)
    }
    yield* report({ _tag: "Step", step: "rewrite" })
    yield* Rewrite.run(client, report, warn)
    const finish = untilKnown(client, client.call("RotationFinish", { begunIndex }))
    const { keptKeys } = yield* RetireDek.onceFree(client, finish, report)
    const { keys, rotation } = yield* latestEncryptionStatus(client)
    // A renewal of the cluster key has made this round's keys old too.
    if (FullRotation.isRunning(rotation)) {
      begunIndex = rotation!.begunIndex
      continue
    }
    const activeOf = (purpose: KeyPurpose) =>
      keys.find((key) => key.isActive && key.purpose === purpose)!.id
    const result: Result = {
      begunIndex,
      wasResumed: FullRotation.isRunning(before.rotation),
      storageKeyId: activeOf("storage"),
      raftKeyId: activeOf("raft"),
      retiredKeyIds: [...oldIds].filter((id) => !keys.some((key) => key.id === id)),
      keptKeys
    }
    return result
  }
  return yield* new Rewrite.RewriteIncomplete({ nodeNames: [] })
})

/** The procedure of a program, which logs the warnings. */
export const make = (client: Client): Procedure.Procedure<Result, Event, Failure> =>
  Procedure.make((report: Procedure.Report<Event>) =>
    Effect.andThen(RestartFindings.log(client), run(client, report, Procedure.logWarnings))
  )

/** Returns the `begunIndex` of the running rotation, or of a new one. */
const begin = Effect.fnUntraced(function* (client: Client, { rotation }: EncryptionStatus) {
  const previousIndex = rotation?.begunIndex ?? (0 as LogIndex)
  if (FullRotation.isRunning(rotation)) return previousIndex
  yield* LevelCheck.raise(client)
  return (yield* untilKnown(client, client.call("RotationBegin", { previousIndex }))).begunIndex
})

/** The request names the old key, so it is safe to repeat. A concurrent run may have retired that key. */
const replace = (client: Client, purpose: KeyPurpose, replaces: KeyId) =>
  Idempotent.ask(
    client.call("RotateDek", { purpose, replaces }),
    client,
    (failure) => failure._tag === "RotationOutcomeUnknown" || FailureMeaning.isTemporary(failure)
  ).pipe(Effect.catchTag("DekUnknown", () => Effect.void))
