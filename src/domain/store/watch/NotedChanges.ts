/**
 * Collects the changes of one request for the history. Only the last change to each key is kept, because the
 * whole request has one revision (SPEC §22).
 *
 * Proof: `History.test.ts`.
 */
import { keyText } from "../../storage/Changes.ts"
import * as HistoryRecord from "./HistoryRecord.ts"

export interface NotedRow {
  readonly key: Uint8Array
  /** The value as stored, or `HistoryRecord.removal`. */
  readonly stored: Uint8Array
}

/** A mutable collection of changes. Use one instance for each request. */
export class NotedChanges {
  private readonly byText = new Map<string, NotedRow>()

  get isEmpty(): boolean {
    return this.byText.size === 0
  }

  put(key: Uint8Array, stored: Uint8Array): void {
    this.byText.set(keyText(key), { key, stored })
  }

  remove(key: Uint8Array): void {
    this.put(key, HistoryRecord.removal)
  }

  /** Returns the rows in key order. */
  rows(): ReadonlyArray<NotedRow> {
    if (this.byText.size < 2) return [...this.byText.values()]
    const texts = [...this.byText.keys()].toSorted((a, b) => (a < b ? -1 : 1))
    return texts.map((text) => this.byText.get(text)!)
  }
}
