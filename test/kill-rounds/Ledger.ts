/**
 * Records the answers that clients got in the kill rounds, and decides what a read may return.
 *
 * Each key has one settled value, which was acknowledged or has been read since. It also has at most one open
 * write, which got no answer and may or may not be applied. A write never counts as acknowledged before its
 * answer arrives, and a read never widens the set of values that later reads may return.
 * Proof: `test/kill-rounds/Ledger.test.ts`.
 */

/** `undefined` means that the key does not exist. */
export type Value = string | undefined

export type Verdict = "right" | "lost" | "wrong"

interface History {
  settled: Value
  /** The values that the key had before the settled value. */
  readonly earlier: Set<Value>
  /** The write whose answer never came. */
  open: { readonly value: Value } | undefined
}

export class Ledger {
  private readonly histories = new Map<string, History>()
  acknowledged = 0
  open = 0
  refused = 0
  /** Open writes that were found applied, and those that were not. */
  openFoundNew = 0
  openFoundOld = 0

  get keys(): ReadonlyArray<string> {
    return [...this.histories.keys()]
  }

  /** Describes the values that a read of this key may return. */
  mayBe(key: string): string {
    const { open, settled } = this.historyOf(key)
    const values = open === undefined ? [settled] : [settled, open.value]
    return values.map((value) => value ?? "missing").join(" or ")
  }

  acknowledge(key: string, value: Value): void {
    this.settle(this.historyOf(key), value)
    this.acknowledged += 1
  }

  /** Records a definite refusal. The refused value must never be read. */
  refuse(key: string): void {
    this.historyOf(key)
    this.refused += 1
  }

  /** Records a write that got no answer, or an error that leaves its outcome unknown. */
  leaveOpen(key: string, value: Value): void {
    const history = this.historyOf(key)
    if (history.open !== undefined) throw new Error(`two writes are open for ${key}`)
    history.open = { value }
    this.open += 1
  }

  /** Judges the result of a read, which then becomes the key's settled value. */
  judge(key: string, actual: Value): Verdict {
    const history = this.historyOf(key)
    const { earlier, open, settled } = history
    history.open = undefined
    if (actual === settled) {
      if (open !== undefined) this.openFoundOld += 1
      return "right"
    }
    this.settle(history, actual)
    if (open !== undefined && actual === open.value) {
      this.openFoundNew += 1
      return "right"
    }
    return actual === undefined || earlier.has(actual) ? "lost" : "wrong"
  }

  private settle(history: History, value: Value): void {
    history.earlier.add(history.settled)
    history.settled = value
  }

  private historyOf(key: string): History {
    const existing = this.histories.get(key)
    if (existing !== undefined) return existing
    const history: History = { settled: undefined, earlier: new Set(), open: undefined }
    this.histories.set(key, history)
    return history
  }
}
