/**
 * Inspects a node's state one page at a time. The audit covers the current values, the old values in the
 * watch history, and the results that sessions keep for retries (SPEC §5, §8, §18).
 *
 * The audit reads only the headers and decrypts nothing. It skips no row, and the size of a page does not
 * grow with the state. Proof: `test/domain/encryption/audit/StateAudit.test.ts`, `test/contracts/Audit.ts`.
 */
import * as Result from "effect/Result"
import type { GroupId } from "../../Ids.ts"
import type * as ReplicatedState from "../../replication/apply/ReplicatedState.ts"
import * as StateTransaction from "../../storage/StateTransaction.ts"
import * as Value from "../../store/kv/Value.ts"
import * as SessionRecord from "../../store/session/SessionRecord.ts"
import * as HistoryRecord from "../../store/watch/HistoryRecord.ts"
import * as Envelope from "../Envelope.ts"
import { SealCounter } from "./SealCount.ts"

/** The audited tables, in the order of the audit. */
export const tables = ["kv", "sessions", "history"] as const

/** The size of one read from the state. It is small so that a read blocks the thread only briefly. */
const page = { limit: 256, bytesMax: 256 * 1024 }

/** One audit of the state. Mutable: call `next` until `isComplete`, then read the counts. */
export class StateAudit {
  readonly values: SealCounter
  readonly results: SealCounter
  /** The number of rows that the audit has processed. */
  seenCount = 0
  /** The number of processed rows that are in the tables `kv` and `history`. */
  valueRowCount = 0
  private readonly state: StateTransaction.StateReader
  private readonly groupId: GroupId
  private table: (typeof tables)[number] | undefined = tables[0]
  /** The key at which the next page begins, or `undefined` for the start of the table. */
  private from: Uint8Array | undefined = undefined

  /** The reader and the replicated state must be from the same point in time. */
  constructor(
    state: StateTransaction.StateReader,
    { groupId, sidecar }: Pick<ReplicatedState.ReplicatedState, "groupId" | "sidecar">
  ) {
    this.values = new SealCounter(sidecar, "storage")
    this.results = new SealCounter(sidecar, "storage")
    this.state = state
    this.groupId = groupId
  }

  get isComplete(): boolean {
    return this.table === undefined
  }

  /** Inspects the next page. */
  next(): void {
    const { table } = this
    if (table === undefined) return
    const rows = this.state.range(table, { from: this.from, ...page })
    this.seenCount += rows.length
    if (table !== "sessions") this.valueRowCount += rows.length
    for (const row of rows) {
      if (table !== "sessions") this.addValue(row)
      else if (SessionRecord.isResult(row.key)) this.addResult(row)
    }
    const last = rows.at(-1)
    this.from = last && StateTransaction.behind(last.key)
    if (last === undefined) this.table = tables[tables.indexOf(table) + 1]
  }

  private addValue({ value }: StateTransaction.Row): void {
    if (HistoryRecord.isRemoval(value)) return
    add(this.values, Result.getOrUndefined(Value.decode(value)))
  }

  private addResult(row: StateTransaction.Row): void {
    add(this.results, Result.getOrUndefined(SessionRecord.decodeResult(this.groupId, row)))
  }
}

/** Counts one row as plaintext, sealed or unreadable. `stored` is `undefined` for a damaged row. */
function add(
  counter: SealCounter,
  stored: { readonly isSealed: boolean; readonly bytes: Uint8Array } | undefined
): void {
  if (stored === undefined) counter.unreadable()
  else if (stored.isSealed) counter.sealedUnder(Envelope.keyIdOf(stored.bytes))
  else counter.clear()
}
