/**
 * Passes items from one fiber to another without waiting for the next turn of the event loop. A `Queue` would
 * take an extra turn (SPEC §22).
 *
 * Every item is delivered exactly once, and a failure is delivered only after all earlier items. Proof:
 * `test/layers/client/HandoffBuffer.test.ts`.
 */
import * as Arr from "effect/Array"
import type * as Cause from "effect/Cause"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"

/** A buffer for one producer and one consumer. Mutable. */
export class HandoffBuffer<A, E> {
  private readonly messagesMax: number
  private messages: Array<ReadonlyArray<A>> = []
  private failure: Effect.Effect<never, E> | undefined
  private itemsAvailable = Deferred.makeUnsafe<void>()
  private roomAvailable = Deferred.makeUnsafe<void>()

  /**
   * `messagesMax` is the capacity of the buffer, in messages. Each call of `give` adds its items as one
   * message. The producer must wait for each call to finish, or the buffer can exceed its capacity.
   */
  constructor(messagesMax: number) {
    this.messagesMax = messagesMax
  }

  /** Adds a message, and returns when the buffer has room for another message. */
  give(items: ReadonlyArray<A>): Effect.Effect<void> {
    return Effect.suspend(() => {
      if (items.length === 0) return Effect.void
      this.messages.push(items)
      Deferred.doneUnsafe(this.itemsAvailable, Effect.void)
      return this.messages.length < this.messagesMax
        ? Effect.void
        : Deferred.await(this.roomAvailable)
    })
  }

  /** Ends the handover with a failure. No items may follow. */
  fail(cause: Cause.Cause<E>): Effect.Effect<void> {
    return Effect.sync(() => {
      this.failure = Effect.failCause(cause)
      Deferred.doneUnsafe(this.itemsAvailable, Effect.void)
    })
  }

  /** Takes all buffered items, and waits if there are none. */
  get take(): Effect.Effect<Arr.NonEmptyReadonlyArray<A>, E> {
    return Effect.suspend(() => {
      const items = this.messages.flat()
      if (!Arr.isReadonlyArrayNonEmpty(items)) {
        return this.failure ?? Effect.andThen(Deferred.await(this.itemsAvailable), this.take)
      }
      const { roomAvailable } = this
      this.messages = []
      this.itemsAvailable = Deferred.makeUnsafe()
      this.roomAvailable = Deferred.makeUnsafe()
      Deferred.doneUnsafe(roomAvailable, Effect.void)
      return Effect.succeed(items)
    })
  }
}
