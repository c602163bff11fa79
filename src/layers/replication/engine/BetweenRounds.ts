/**
 * Queues work that must not run while the engine writes the log or applies entries. The engine runs the work
 * between rounds.
 *
 * The work starts when the current round ends. The caller always gets an answer. If the work fails, the
 * engine stops, and the answer is `NodeStopped`.
 * Proof: `test/layers/replication/engine/BetweenRounds.test.ts`.
 */
import * as Effect from "effect/Effect"
import { NodeStopped } from "../../../domain/replication/engine/Errors.ts"
import type { EngineFailure } from "../../../services/replication/EngineFailure.ts"

interface Moment {
  /** The queued work. On success, this effect also answers the caller. */
  readonly work: Effect.Effect<void, EngineFailure>
  readonly refuse: (stopped: NodeStopped) => void
}

/** The queue of work to run between rounds. Each engine has one mutable instance. */
export class BetweenRounds {
  /** Wakes the engine, which may be waiting for an input. */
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
        const workAndAnswer = Effect.map(work, (answer) => resume(Effect.succeed(answer)))
        this.waiting = [...this.waiting, { work: workAndAnswer, refuse }]
        this.onAsked()
      })
    )
  }

  /**
   * Runs the queued work. Failed work stays in the queue, so that `stop` can answer the caller that queued
   * it.
   */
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
