/**
 * Keeps the order of the writes on a connection whose node has not offered `keepsOrder` (SPEC §9).
 *
 * A transaction with gets can wait at such a node for memory. Other such transactions queue behind it, but
 * small writes overtake it. So the two kinds travel apart, and a small write waits for the transactions that
 * use its keys.
 * Proof: `test/layers/client/LargeResults.test.ts`, `test/layers/front/FramesForwarded.test.ts`,
 * `test/layers/wire/FramedCalls.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as KvFrame from "../../domain/api/KvFrame.ts"
import * as Expiry from "../../domain/expiry/Expiry.ts"
import { keyText } from "../../domain/state/Changes.ts"

/** Consecutive writes that are all small, or are all transactions with gets. */
type Run = ReadonlyArray<KvFrame.Write>

/**
 * The writes that can overtake a transaction with gets. Before the node's offer, the transaction travels
 * without a frame, so even another such transaction can.
 */
export type Overtakers = "all" | "small" | "none"

interface SentRun {
  readonly keys: ReadonlySet<string>
  readonly overtakers: Overtakers
}

export function runsOf<W extends KvFrame.Write>(
  writes: ReadonlyArray<W>
): ReadonlyArray<ReadonlyArray<W>> {
  const runs: Array<Array<W>> = []
  for (const write of writes) {
    const last = runs.at(-1)
    if (last !== undefined && isSmall(last) === KvFrame.isSmall(write.command)) last.push(write)
    else runs.push([write])
  }
  return runs
}

const isSmall = ([first]: Run): boolean => first === undefined || KvFrame.isSmall(first.command)

const keysOf = (run: Run): ReadonlyArray<string> =>
  run.flatMap(({ command }) => Expiry.partsOf(command).map(({ key }) => keyText(key)))

/** The runs of one connection that wait to be sent, or that could be overtaken. Mutable. */
export class WriteOrder {
  private readonly overtakers: () => Overtakers
  /** Maps each waiting run, in order of arrival, to the function that starts it. */
  private readonly waiting = new Map<Run, () => void>()
  private readonly sent = new Map<Run, SentRun>()
  private isStarting = false

  constructor(overtakers: () => Overtakers) {
    this.overtakers = overtakers
  }

  get isIdle(): boolean {
    return this.waiting.size === 0 && this.sent.size === 0
  }

  /** Runs `send` once all earlier runs have been sent, and this run cannot overtake a write of its keys. */
  inTurn<A, E>(run: Run, send: Effect.Effect<A, E>): Effect.Effect<A, E> {
    const turn = Effect.callback<void>((resume) => {
      this.waiting.set(run, () => resume(Effect.void))
      this.startWaiting()
    })
    const leave = Effect.sync(() => {
      this.waiting.delete(run)
      this.sent.delete(run)
      this.startWaiting()
    })
    return Effect.ensuring(Effect.andThen(turn, send), leave)
  }

  /** On a lost connection, a run ends inside `start`. A nested call for each run would overflow the stack. */
  private startWaiting(): void {
    if (this.isStarting) return
    this.isStarting = true
    for (const [run, start] of this.waiting) {
      if (this.couldOvertake(run)) break
      this.waiting.delete(run)
      const overtakers = isSmall(run) ? "none" : this.overtakers()
      if (overtakers !== "none") this.sent.set(run, { keys: new Set(keysOf(run)), overtakers })
      start()
    }
    this.isStarting = false
  }

  private couldOvertake(run: Run): boolean {
    const ahead = [...this.sent.values()].filter(
      ({ overtakers }) => overtakers === "all" || isSmall(run)
    )
    return ahead.length > 0 && keysOf(run).some((key) => ahead.some(({ keys }) => keys.has(key)))
  }
}
