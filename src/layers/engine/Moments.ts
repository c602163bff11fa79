/**
 * Work of others that must not meet a write of the engine or an entry being applied: the loop does it itself,
 * between two rounds.
 *
 * The next round comes with the next tick at the latest. What must never happen:
 * work that is begun and nobody is told how it ended; a round after one that has failed.
 * Proof: `test/layers/engine/Moments.test.ts`.
 */
import * as Effect from "effect/Effect"
import { NodeStopped } from "../../domain/engine/Errors.ts"
import type { EngineFailure } from "../../services/engine/EngineFailure.ts"

interface Moment {
  /** Tells whoever asked, unless it fails. */
  readonly work: Effect.Effect<void, EngineFailure>
  readonly refuse: (stopped: NodeStopped) => void
}

/** Mutable: one per engine. */
export class Moments {
  /** Wakes the engine's timer, which may be resting. */
  onAsked: () => void = () => {}
  private waiting: ReadonlyArray<Moment> = []
  private stopped: NodeStopped | undefined = undefined

  get isAsked(): boolean {
    return this.waiting.length > 0
  }

  ask<A>(work: Effect.Effect<A, EngineFailure>): Effect.Effect<A, NodeStopped> {
    return Effect.uninterruptible(
      Effect.callback<A, NodeStopped>((resume) => {
        const refuse = (stopped: NodeStopped) => resume(Effect.fail(stopped))
        if (this.stopped !== undefined) return refuse(this.stopped)
        const told = Effect.map(work, (answer) => resume(Effect.succeed(answer)))
        this.waiting = [...this.waiting, { work: told, refuse }]
        this.onAsked()
      })
    )
  }

  /** By the loop. One that fails stays here, and is told when the engine stops for it. */
  get run(): Effect.Effect<void, EngineFailure> {
    return Effect.whileLoop({
      while: () => this.isAsked,
      body: () => this.waiting[0]!.work,
      step: () => {
        this.waiting = this.waiting.slice(1)
      }
    })
  }

  stop(reason: string): void {
    const stopped = new NodeStopped({ reason })
    this.stopped = stopped
    for (const { refuse } of this.waiting) refuse(stopped)
    this.waiting = []
  }
}
