/**
 * Proposes a grant so that the new client cannot read what was deleted under its prefix (SPEC §22).
 *
 * If the history holds such a deletion, the entries before the grant start the history again.
 * Proof: `test/layers/administration/DeletedPast.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { type Grant, includes } from "../../domain/grants/Access.ts"
import { AccessRefused } from "../../domain/grants/Errors.ts"
import type { Revision, Term } from "../../domain/Ids.ts"
import * as StateScan from "../../domain/integrity/StateScan.ts"
import * as Span from "../../domain/kv/Span.ts"
import * as Value from "../../domain/kv/Value.ts"
import { behind, type Row } from "../../domain/state/StateTransaction.ts"
import * as History from "../../domain/watch/History.ts"
import * as HistoryRecord from "../../domain/watch/HistoryRecord.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import * as TimeSlice from "../runtime/TimeSlice.ts"

export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const store = yield* StateStore
  const { keepHistoryBytes } = yield* NodeConfig

  /** Scans the history from revision `first` to its end, because a new start removes every row. */
  const scan = Effect.fnUntraced(function* (prefix: Uint8Array, first: number) {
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
      if (rows.some((row) => isDeletion(row, prefix, nowMillis))) finding = "deletion"
      const last = rows.at(-1)
      if (last === undefined) break
      // Only damage puts a row out of order, and the scan would not end.
      if (Buffer.compare(last.key, from) < 0) return "damage"
      from = behind(last.key)
      yield* turn.pause
    }
    return finding
  })

  const mayReadPast = ({ name, prefix, role }: Grant): boolean =>
    keepHistoryBytes > 0 ||
    !includes(role, "read") ||
    applied.members.access.has(name) ||
    [...applied.members.access.values()].some(
      (other) => includes(other.role, "read") && Buffer.compare(other.prefix, prefix) === 0
    )

  return Effect.fnUntraced(function* (grant: Grant, term: Term) {
    const propose = (restartsHistory: boolean) =>
      coordinator.changeAccess(
        { _tag: "GrantAccess", grant },
        { term },
        restartsHistory && History.isKept(applied.history) ? applied.history : undefined
      )
    if (mayReadPast(grant)) return yield* propose(false)
    const unscanned = applied.revision + 1
    const finding = yield* scan(grant.prefix, 1)
    // Damage may hide a deletion, and a node halts at a damaged row that it must remove.
    if (finding === "damage") return yield* new AccessRefused({ reason: "historyDamaged" })
    if (finding === "deletion") return yield* propose(true)
    const outcome = yield* propose(false)
    // A deletion can overtake the grant. The grant's caller gets no answer until that one is hidden too.
    const isOvertaken =
      outcome._tag === "Applied" && (yield* scan(grant.prefix, unscanned)) === "deletion"
    if (isOvertaken && applied.members.access.has(grant.name)) yield* propose(true)
    return outcome
  })
})

/** An expired value counts, because the entry that deletes it may follow the grant. */
function isDeletion(row: Row, prefix: Uint8Array, nowMillis: number): boolean {
  if (!Span.startsWith(HistoryRecord.keyOf(row), prefix)) return false
  if (HistoryRecord.isRemoval(row.value)) return true
  const value = Result.getOrUndefined(Value.decode(row.value))
  return value === undefined || (value.expiresAt ?? Number.POSITIVE_INFINITY) <= nowMillis
}
