/**
 * Proposes a grant so that the new client cannot read what was deleted under its prefixes (SPEC §22).
 *
 * If the history holds such a deletion, the entries before the grant start the history again.
 * Proof: `test/layers/membership/DeletedPast.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { asBuffer } from "../../domain/base/bytes/ByteReader.ts"
import * as Envelope from "../../domain/encryption/Envelope.ts"
import type { Revision, Term } from "../../domain/Ids.ts"
import type { Grant } from "../../domain/membership/grants/Access.ts"
import { AccessRefused } from "../../domain/membership/grants/Errors.ts"
import * as Rights from "../../domain/membership/grants/Rights.ts"
import * as StateScan from "../../domain/replication/integrity/StateScan.ts"
import { behind, type Row } from "../../domain/storage/StateTransaction.ts"
import * as Span from "../../domain/store/kv/Span.ts"
import * as Value from "../../domain/store/kv/Value.ts"
import * as WaiterKey from "../../domain/store/lease/WaiterKey.ts"
import * as History from "../../domain/store/watch/History.ts"
import * as HistoryRecord from "../../domain/store/watch/HistoryRecord.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { Coordinator } from "../../services/store/Coordinator.ts"
import * as TimeSlice from "../base/runtime/TimeSlice.ts"

export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const store = yield* StateStore
  const { keepHistoryBytes } = yield* NodeConfig

  /** Scans the history from revision `first` to its end, because a new start removes every row. */
  const scan = Effect.fnUntraced(function* (isDeletion: DeletionTest, first: number) {
    let finding: "none" | "deletion" = "none"
    const turn = yield* TimeSlice.make
    const nowMillis = yield* Clock.currentTimeMillis
    const until = HistoryRecord.from((applied.revision + 1) as Revision)
    let from: Uint8Array = HistoryRecord.from(
      Math.max(first, applied.history?.since ?? first) as Revision
    )
    while (History.isKept(applied.history) && Buffer.compare(from, until) < 0) {
      const read = () => store.reader.range("history", { ...StateScan.page, from, until })
      const rows = turn.portion(() => StateScan.unlessDamaged(read))
      if (rows === undefined || rows.some(({ damage }) => damage !== undefined)) return "damage"
      if (finding === "none" && rows.some((row) => isDeletion(row, nowMillis))) finding = "deletion"
      const last = rows.at(-1)
      if (last === undefined) break
      // Only damage puts a row out of order, and the scan would not end.
      if (Buffer.compare(last.key, from) < 0) return "damage"
      from = behind(last.key)
      yield* turn.pause
    }
    return finding
  })

  const readsWholePast = (other: Grant, prefix: Uint8Array): boolean =>
    Rights.prefixesOf(other).some((own) => Buffer.compare(own.prefix, prefix) === 0) &&
    Rights.pastOf(other, { _tag: "Prefix", prefix }) <= (applied.history?.since ?? 0)

  /** Returns the grant's prefixes whose deletions must be hidden. */
  const unreadPrefixesOf = (grant: Grant): ReadonlyArray<Uint8Array> => {
    const { access } = applied.members
    if (keepHistoryBytes > 0 || access.has(grant.name)) return []
    return Rights.prefixesOf(grant)
      .map(({ prefix }) => prefix)
      .filter((prefix) => ![...access.values()].some((other) => readsWholePast(other, prefix)))
  }

  return Effect.fnUntraced(function* (grant: Grant, term: Term) {
    const propose = (restartsHistory: boolean) =>
      coordinator.changeAccess(
        { _tag: "GrantAccess", grant },
        { term },
        restartsHistory && History.isKept(applied.history) ? applied.history : undefined
      )
    const prefixes = unreadPrefixesOf(grant)
    if (prefixes.length === 0) return yield* propose(false)
    const unscanned = applied.revision + 1
    const isDeletion = deletionTestOf(prefixes)
    const finding = yield* scan(isDeletion, 1)
    // Damage may hide a deletion, and a node halts at a damaged row that it must remove.
    if (finding === "damage") return yield* new AccessRefused({ reason: "historyDamaged" })
    if (finding === "deletion") return yield* propose(true)
    const outcome = yield* propose(false)
    // A deletion can overtake the grant. The grant's caller gets no answer until that one is hidden too.
    const isOvertaken =
      outcome._tag === "Applied" && (yield* scan(isDeletion, unscanned)) === "deletion"
    if (isOvertaken && applied.members.access.has(grant.name)) yield* propose(true)
    return outcome
  })
})

/** Must see the rows in their order. */
type DeletionTest = (row: Row, nowMillis: number) => boolean

/**
 * An expired value counts, because the entry that deletes it may follow the grant. The key of a lock's waiter
 * has no value to hide, so its removal counts only if the history holds one, as for an election's candidate.
 */
function deletionTestOf(prefixes: ReadonlyArray<Uint8Array>): DeletionTest {
  const waitersWithValue = new Set<string>()
  return (row, nowMillis) => {
    const key = HistoryRecord.keyOf(row)
    if (!prefixes.some((prefix) => Span.startsWith(key, prefix))) return false
    const waiter = WaiterKey.isMarked(key) ? asBuffer(key).toString("latin1") : undefined
    if (HistoryRecord.isRemoval(row.value))
      return waiter === undefined || waitersWithValue.has(waiter)
    const value = Result.getOrUndefined(Value.decode(row.value))
    if (value === undefined) return true
    const emptyBytes = value.isSealed ? Envelope.overheadBytes : 0
    if (waiter !== undefined && value.bytes.length > emptyBytes) waitersWithValue.add(waiter)
    return (value.expiresAt ?? Number.POSITIVE_INFINITY) <= nowMillis
  }
}
