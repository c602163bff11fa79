/** The real barrier transitions, without the waiting fibers and the clock of `QuiescenceBarrierLive`. */
import * as Effect from "effect/Effect"
import * as Barrier from "../../src/domain/encryption/cutover/Barrier.ts"
import type { Term } from "../../src/domain/Ids.ts"
import type { QuiescenceBarrier } from "../../src/services/encryption/QuiescenceBarrier.ts"

type Service = QuiescenceBarrier["Service"]

export class PlainBarrier implements Service {
  protected current = Barrier.initial

  state(): Barrier.Barrier {
    return this.current
  }

  letIn(proposal: Parameters<Service["letIn"]>[0]): boolean {
    const next = Barrier.letIn(this.current, proposal)
    this.current = next ?? this.current
    return next !== undefined
  }

  settle(proposals: Parameters<Service["settle"]>[0]): void {
    this.current = Barrier.settle(this.current, proposals)
  }

  enterTerm(term: Term): void {
    this.current = Barrier.enterTerm(this.current, term)
  }

  close(): void {
    this.current = Barrier.close(this.current)
  }

  open(): void {
    this.current = Barrier.open(this.current)
  }

  get drained(): Effect.Effect<void> {
    return Effect.die("no fiber waits for this barrier")
  }

  get opened(): Effect.Effect<void> {
    return this.drained
  }

  closedForMillis(): undefined {}

  closedMillis(): undefined {}
}
