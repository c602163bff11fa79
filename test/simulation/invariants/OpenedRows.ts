/**
 * Decrypts the rows of one state with that state's own data keys, and says what must be equal on all members.
 *
 * Members seal the rows from before a rewrite at different times, each in its own copy. Such a row is
 * compared by its header and plaintext, and every other row by its bytes. The rule is stated here again,
 * without `RowCopy`. Proof: `test/simulation/operators/SealingCopies.test.ts`.
 */
import * as Result from "effect/Result"
import type { DataKey } from "../../../src/domain/encryption/DataKey.ts"
import { type KeyLookup, keyIdOf } from "../../../src/domain/encryption/Envelope.ts"
import * as SidecarRecord from "../../../src/domain/encryption/SidecarRecord.ts"
import type { SidecarState } from "../../../src/domain/encryption/SidecarState.ts"
import * as StorageEnvelope from "../../../src/domain/encryption/StorageEnvelope.ts"
import { keyText } from "../../../src/domain/storage/Changes.ts"
import * as RewriteRecord from "../../../src/domain/storage/RewriteRecord.ts"
import type { Row, Table } from "../../../src/domain/storage/StateTransaction.ts"
import * as Value from "../../../src/domain/store/kv/Value.ts"
import * as ResultEnvelope from "../../../src/domain/store/session/ResultEnvelope.ts"
import * as SessionRecord from "../../../src/domain/store/session/SessionRecord.ts"
import * as HistoryRecord from "../../../src/domain/store/watch/HistoryRecord.ts"
import * as Keks from "../Keks.ts"
import { unwrapped } from "../PrefixEncryption.ts"
import { groupId } from "../SimulatedDisk.ts"

export interface OpenedRow {
  /** What every member has for this row. */
  readonly content: Uint8Array
  /** Whether the next copy must seal the row. */
  readonly isDue: boolean
  /** Why the row is lost, if it is. */
  readonly loss?: string | undefined
}

/** A value or a result. */
interface Sealable extends Pick<Value.Value, "bytes" | "isSealed"> {
  readonly header: string
  readonly open: (keys: KeyLookup) => Result.Result<Uint8Array, { readonly reason: string }>
}

export class OpenedRows {
  /** The latest rewrite, if it is left to the copies. */
  readonly rewrite: RewriteRecord.Resealing | undefined
  /** Two instances with the same signature open every row alike. */
  readonly signature: string
  private readonly keys: SidecarState["keys"]
  private readonly unwrappedKeys: Map<string, DataKey>

  /** `recordOf` reads the table `sidecar`. `unwrappedKeys` is a cache, by wrapped bytes. */
  constructor(
    recordOf: (key: string) => Uint8Array | undefined,
    unwrappedKeys = new Map<string, DataKey>()
  ) {
    const [head, record] = [recordOf("\0"), recordOf(keyText(RewriteRecord.key))]
    const rewrite = record && Result.getOrThrow(RewriteRecord.decode(groupId, record))
    this.rewrite = rewrite?.begunIndex === rewrite?.endedIndex ? rewrite : undefined
    this.keys = head ? Result.getOrThrow(SidecarRecord.decodeRecord(groupId, head)).keys : []
    this.signature = `${this.rewrite?.begunIndex} ${this.keys.map(({ id }) => id)}`
    this.unwrappedKeys = unwrappedKeys
  }

  of(table: Table, row: Row): OpenedRow {
    const exact = { content: row.value, isDue: false }
    const decoded = sealableOf(table, row)
    if (decoded === undefined) return exact
    if (Result.isFailure(decoded)) return { ...exact, loss: "does not decode" }
    const { bytes, header, isSealed, open } = decoded.success
    const plaintext = isSealed ? open(this.lookup) : Result.succeed(bytes)
    if (Result.isFailure(plaintext))
      return { ...exact, loss: `does not open (${plaintext.failure.reason})` }
    const { keys, rewrite } = this
    const key = isSealed ? keys.find(({ id }) => id === keyIdOf(bytes)) : undefined
    if (rewrite === undefined || (key?.createdIndex ?? 0) > rewrite.begunIndex) return exact
    const isDue = key?.id !== rewrite.keyId
    const isStuck = isDue && !keys.some(({ id }) => id === rewrite.keyId)
    return {
      content: Buffer.concat([Buffer.from(header), plaintext.success]),
      isDue,
      loss: isStuck ? "cannot be copied, because the rewrite's key is retired" : undefined
    }
  }

  private readonly lookup: KeyLookup = (keyId) => {
    const row = this.keys.find(({ id }) => id === keyId)
    if (row === undefined) return undefined
    const text = keyText(row.wrapped)
    const key = this.unwrappedKeys.get(text) ?? unwrapped(Keks.keks, row, row.wrapped)
    this.unwrappedKeys.set(text, key)
    return key
  }
}

function sealableOf(table: Table, row: Row): Result.Result<Sealable, unknown> | undefined {
  if (table === "sessions" && SessionRecord.isResult(row.key)) {
    return Result.map(SessionRecord.decodeResult(groupId, row), (stored) => {
      const binding = { ...stored, ...SessionRecord.writeOf(row.key), groupId }
      const open = (keys: KeyLookup) => ResultEnvelope.open(keys, binding, stored.bytes)
      return { ...stored, header: `${stored.index} ${stored.position} `, open }
    })
  }
  if (table !== "kv" && (table !== "history" || HistoryRecord.isRemoval(row.value)))
    return undefined
  return Result.map(Value.decode(row.value), (stored) => {
    const { bytes, createRevision, expiresAt, lease, revision } = stored
    const storeKey = table === "kv" ? row.key : HistoryRecord.keyOf(row)
    const open = (keys: KeyLookup) =>
      StorageEnvelope.open({ groupId, keys, revision, storeKey }, bytes)
    return { ...stored, header: `${revision} ${createRevision} ${lease} ${expiresAt} `, open }
  })
}
