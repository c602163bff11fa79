/**
 * Encodes and decodes the results that a session keeps in order to answer retries (SPEC §5, §7). A result is
 * sealed if the write comes later in the log than the entry that turned on value encryption (phase 1).
 *
 * Proof: `SessionTable.test.ts`.
 */
import * as Result from "effect/Result"
import * as Envelope from "../../encryption/Envelope.ts"
import * as RequiredKey from "../../encryption/RequiredKey.ts"
import * as SidecarState from "../../encryption/SidecarState.ts"
import type { GroupId, LogIndex } from "../../Ids.ts"
import type { SessionId, SessionSequence } from "../../replication/log/Request.ts"
import type { Row, StateReader } from "../../storage/StateTransaction.ts"
import { ValueCorrupted } from "../kv/Errors.ts"
import * as Span from "../kv/Span.ts"
import * as ResultEnvelope from "./ResultEnvelope.ts"
import * as SessionRecord from "./SessionRecord.ts"

/** The keys and state for sealing and opening results while an entry is applied. */
export interface Context {
  readonly groupId: GroupId
  readonly keys: Envelope.KeyLookup
  readonly sidecar: SidecarState.SidecarState
  /** True from `Level.sealingCopies`, where an old result can be sealed on one member and not on another. */
  readonly copiesSeal?: boolean
}

type Binding = Omit<ResultEnvelope.Binding, "groupId">

/**
 * Encodes the record of a result. The result is sealed if value encryption was already on when the write was
 * applied.
 */
export function encode(
  context: Context,
  key: Uint8Array,
  { result, ...place }: SessionRecord.Place & { readonly result: Uint8Array }
): Buffer {
  const stored = mustSeal(context.sidecar, place.index)
    ? sealed(context, { ...place, ...SessionRecord.writeOf(key) }, result)
    : { isSealed: false, bytes: result }
  return SessionRecord.encodeResult(context.groupId, key, { ...place, ...stored })
}

/** Returns the length of the record that {@link encode} produces. */
export const encodedBytes = (sidecar: SidecarState.SidecarState, index: LogIndex, bytes: number) =>
  SessionRecord.resultOverheadBytes +
  (mustSeal(sidecar, index) ? Envelope.overheadBytes : 0) +
  bytes

/** Returns what a result's own record adds to the size of its session: its length when it was written. */
export function costOf({ copiesSeal, groupId, sidecar }: Context, row: Row): number {
  if (!copiesSeal) return row.value.length
  const { index, isSealed } = Result.getOrThrow(SessionRecord.decodeResult(groupId, row))
  return row.value.length - (isSealed && !mustSeal(sidecar, index) ? Envelope.overheadBytes : 0)
}

/**
 * Looks up the active storage DEK now, and returns a context that keeps a reference to that DEK. Use this
 * context if the result will be sealed later, because the keystore may have dropped the DEK by then.
 */
export function kept({ groupId, keys, sidecar }: Context): Context {
  const key = keys(sidecar.active.storage)
  return { groupId, sidecar, keys: () => key }
}

/** Seals the result under the active storage DEK. */
export function sealed(
  { groupId, keys, sidecar }: Context,
  binding: Binding,
  result: Uint8Array
): Pick<SessionRecord.StoredResult, "isSealed" | "bytes"> {
  const key = RequiredKey.get(keys, sidecar.active.storage, groupId)
  return { isSealed: true, bytes: ResultEnvelope.seal(key, { ...binding, groupId }, result) }
}

/** Returns a stored result as plaintext. Throws `ValueCorrupted`. */
export function resultOf(
  stored: SessionRecord.StoredResult,
  { groupId, keys, sidecar }: Context,
  { sequence, sessionId }: SessionSequence
): Uint8Array {
  const { bytes, index, isSealed, position } = stored
  const corruption = (reason: ValueCorrupted["reason"]) =>
    new ValueCorrupted({ groupId, revision: 0, reason })
  if (!isSealed) {
    if (mustSeal(sidecar, index)) throw corruption("notSealed")
    return Buffer.from(bytes)
  }
  const binding = { groupId, index, position, sequence, sessionId }
  const plaintext = ResultEnvelope.open(keys, binding, bytes)
  if (Result.isFailure(plaintext)) throw corruption(plaintext.failure.reason)
  return plaintext.success
}

/** Returns true if value encryption was turned on by a log entry before `index`. */
const mustSeal = (sidecar: SidecarState.SidecarState, index: LogIndex): boolean =>
  SidecarState.phase(sidecar) >= 1 && index > sidecar.storageEnvelopeIndex

/** Returns the session's separately stored results (one row each), ordered by sequence number. */
export function rowsOf(
  reader: StateReader,
  { floor, sessionId }: { readonly sessionId: SessionId; readonly floor: number },
  isTolerant = false
): ReadonlyArray<Row> {
  const from = Span.behind(SessionRecord.resultKey({ sessionId, sequence: floor }))
  const last = SessionRecord.resultKey({ sessionId, sequence: Number.MAX_SAFE_INTEGER })
  return reader.range("sessions", { from, until: Span.behind(last), isTolerant })
}

/** Reads a session, or returns `undefined` if it does not exist. Throws `RecordCorrupted`. */
export function sessionOf(
  reader: StateReader,
  groupId: GroupId,
  sessionId: SessionId
): SessionRecord.Session | undefined {
  const key = SessionRecord.sessionKey(sessionId)
  const value = reader.get("sessions", key)
  if (value === undefined) return undefined
  return Result.getOrThrow(SessionRecord.decodeSession(groupId, { key, value }))
}
