/**
 * The rules of a key wait: a watch of one existing key that ends when the key changes (SPEC §22). The key's
 * current row shows whether it has changed, so the wait needs no history.
 *
 * Proof: `test/layers/store/KeyWait.test.ts`, `test/simulation/key-waits/KeyWaits.test.ts`.
 */
import type { Revision } from "../../Ids.ts"
import * as Span from "../kv/Span.ts"
import type { RangeQuery } from "../machine/ValueStore.ts"

interface State {
  readonly revision: Revision
  readonly readRows: (query: RangeQuery) => {
    readonly rows: ReadonlyArray<{ readonly header: { readonly revision: Revision } }>
  }
}

/** The rows of a wider span do not show a deletion, so such a request is served as an ordinary watch. */
export const isAsked = (watch: {
  readonly span: Span.Span
  readonly isKeyWait?: boolean | undefined
}): boolean => watch.isKeyWait === true && Span.soleKeyOf(watch.span) !== undefined

/**
 * Whether the key was written or deleted at revision `from` or later. On a node that has not reached `from`,
 * a missing key may not have been created yet. Throws `ValueCorrupted`.
 */
export function isOver(state: State, span: Span.Span, from: Revision): boolean {
  if (state.revision < from) return false
  const [row] = state.readRows({ ...Span.boundsOf(span, undefined), limit: 1, bytesMax: 1 }).rows
  return row === undefined || row.header.revision >= from
}
