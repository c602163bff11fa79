/**
 * Makes a check's pass over a table end, however fast clients add rows ahead of it (SPEC §26).
 *
 * Once the pass has seen more rows than the table had, it opens a view of this node's state. From then on, it
 * skips the rows that are newer than that view. A comparison asks all members before it skips.
 * Proof: `test/layers/procedures/LongJobs.test.ts`, `test/domain/replication/integrity/StateScan.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import type { CheckedTable } from "../../../domain/replication/integrity/RowCheck.ts"
import * as StateScan from "../../../domain/replication/integrity/StateScan.ts"
import type { StateReader } from "../../../domain/storage/StateTransaction.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { scanCondition } from "../../../services/storage/StateCondition.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"

/**
 * Call this before each page, with the number of rows that the pass has seen in all tables. Returns the view
 * for `StateScan.keyAfter`, if the table needs one. A view pins pages, so a slow pass in the background,
 * for which no caller waits, gets none.
 */
export type TableEnd = (
  table: CheckedTable,
  seenCount: number,
  hasCaller: boolean
) => Effect.Effect<StateReader | undefined>

interface Pass {
  readonly table: CheckedTable
  readonly seenCountMax: number
  view?: { readonly reader: StateReader | undefined; readonly scope: Scope.Closeable } | undefined
}

/** Builds the effect that opens a view of the applied state, unless damage prevents it. */
export const makeOpenView = Effect.gen(function* () {
  const mark = yield* DamageMark
  const store = yield* StateStore
  return Effect.andThen(store.flush, mark.reading(store.snapshot)).pipe(
    Effect.match({ onFailure: () => undefined, onSuccess: ({ reader }) => reader })
  )
})

/** Builds the effect that begins a pass. */
export const make: Effect.Effect<
  Effect.Effect<TableEnd, never, Scope.Scope>,
  never,
  DamageMark | StateStore
> = Effect.gen(function* () {
  const store = yield* StateStore
  const { walkRisk } = yield* scanCondition
  const openView = yield* makeOpenView
  return Effect.map(Effect.scope, (passScope): TableEnd => {
    let pass: Pass | undefined
    return Effect.fnUntraced(function* (table, seenCount, hasCaller) {
      if (walkRisk() === "proven") return undefined
      if (pass?.view !== undefined && (pass.table !== table || !hasCaller)) {
        yield* Scope.close(pass.view.scope, Exit.void)
        pass.view = undefined
      }
      if (pass?.table !== table) {
        const rowCount = StateScan.unlessDamaged(() => store.sizeOf(table).rowCount)
        pass = { table, seenCountMax: seenCount + (rowCount ?? Number.POSITIVE_INFINITY) }
      }
      if (hasCaller && seenCount > pass.seenCountMax && pass.view === undefined) {
        const scope = yield* Scope.fork(passScope)
        pass.view = { scope, reader: yield* Scope.provide(openView, scope) }
      }
      return pass.view?.reader
    })
  })
})
