/**
 * Keeps the programs that share a queue from all picking the same items.
 *
 * A program takes the first free items until it loses a race. It then picks at random among more items. If
 * too few items are free for that, it pauses for a random time. Each success narrows the choice again.
 * Proof: `test/layers/library/effect-cluster/QueueWorkers.test.ts`.
 */

const spreadMax = 32
const windowItemsMax = 512
const pauseMillisMax = 500

/** What one program has learned about its rivals on one queue. Every `random` lies in [0, 1). */
export class QueueContention {
  /** The number of batches to pick from. */
  #spread = 1
  /** How long the last lost race took. Pauses are multiples of this time, so they suit any network. */
  #raceMillis = 0

  /** The number of free items to look for, in order to pick `count` of them. */
  windowOf(count: number): number {
    return Math.min(count * this.#spread, windowItemsMax)
  }

  /** Picks adjacent items, because one item that overlaps with a rival's batch fails the whole batch. */
  pick<A>(
    free: ReadonlyArray<A>,
    { count, random }: { readonly count: number; readonly random: number }
  ): ReadonlyArray<A> {
    const from = count * Math.floor(random * Math.ceil(free.length / count))
    return free.slice(from, from + count)
  }

  pauseMillis(random: number): number {
    return random * Math.min((this.#spread - 1) * this.#raceMillis, pauseMillisMax)
  }

  recordWin(): void {
    this.#spread = Math.max(1, Math.floor(this.#spread * 0.75))
  }

  recordLoss(raceMillis: number): void {
    this.#spread = Math.min(this.#spread * 8, spreadMax)
    this.#raceMillis = raceMillis
  }
}
