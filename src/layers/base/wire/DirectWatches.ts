/**
 * The client's end of the watches of one connection (SPEC §22). Each watch asks for its changes by the direct
 * path.
 *
 * A frame is acknowledged only when the watch's consumer takes it, so a slow consumer costs little memory.
 * The end of a watch is reported after all its changes.
 * Proof: `test/layers/server/rpc/DirectWatchers.test.ts`, `test/releases/ReleasedClients.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Result from "effect/Result"
import type { SchedulerDispatcher } from "effect/Scheduler"
import * as Stream from "effect/Stream"
import * as ChangeFrame from "../../../domain/server/api/ChangeFrame.ts"
import * as DirectMessage from "../../../domain/server/api/DirectMessage.ts"
import type { ChangeSet } from "../../../domain/store/watch/Change.ts"

type Sets = ReadonlyArray<ChangeSet>

/** The responses of one watch that its consumer has not taken yet. Mutable. */
class Inbox {
  readonly items: Array<Uint8Array> = []
  wake: (() => void) | undefined

  notify(): void {
    const { wake } = this
    this.wake = undefined
    wake?.()
  }
}

/** Mutable. */
export class DirectWatches {
  private readonly write: (bytes: Uint8Array) => void
  private readonly inboxes = new Map<number, Inbox>()
  private lastId = 0
  /** The acknowledgements that are not sent yet. */
  private taken: Array<number> = []

  constructor(write: (bytes: Uint8Array) => void) {
    this.write = write
  }

  /** Returns the responses of a watch. `request` opens the watch through RPC, under the given id. */
  watch<E>(request: (directId: number) => Stream.Stream<Sets, E>): Stream.Stream<Sets, E> {
    const open = Effect.gen({ self: this }, function* () {
      const inbox = new Inbox()
      const id = yield* Effect.acquireRelease(
        Effect.sync(() => this.add(inbox)),
        (ownId) => Effect.sync(() => this.inboxes.delete(ownId))
      )
      const stream = yield* Effect.forkScoped(Stream.runDrain(request(id)), {
        startImmediately: true
      })
      let end: Exit.Exit<void, E> | undefined
      stream.addObserver((exit) => {
        end = exit
        inbox.notify()
      })
      const pull: Effect.Effect<readonly [Sets], E | Cause.Done> = Effect.withFiber((fiber) => {
        const item = inbox.items.shift()
        if (item !== undefined) {
          this.acknowledge(id, fiber.currentDispatcher)
          // Each watcher decodes its own copy, because a consumer may change the bytes of a value.
          return Effect.succeed([Result.getOrThrow(ChangeFrame.decode(item))] as const)
        }
        if (end !== undefined)
          return Exit.isSuccess(end) ? Cause.done() : Effect.failCause(end.cause)
        return Effect.callback<readonly [Sets], E | Cause.Done>((resume) => {
          if (inbox.items.length > 0 || end !== undefined) resume(pull)
          else inbox.wake = () => resume(pull)
        })
      })
      return pull
    })
    return Stream.unwrap(Effect.map(open, (pull) => Stream.fromPull(Effect.succeed(pull))))
  }

  /** Returns false if the node has sent more than it may. Ignores the id of a watch that has ended. */
  receive({ frame, ids }: DirectMessage.Changes): boolean {
    for (const id of ids) {
      const inbox = this.inboxes.get(id)
      if (inbox === undefined) continue
      if (inbox.items.push(frame) > DirectMessage.unacknowledgedMax) return false
      inbox.notify()
    }
    return true
  }

  private add(inbox: Inbox): number {
    do this.lastId = (this.lastId % DirectMessage.idMax) + 1
    while (this.inboxes.has(this.lastId))
    this.inboxes.set(this.lastId, inbox)
    return this.lastId
  }

  /** Sends the acknowledgements of one turn of the event loop together. */
  private acknowledge(id: number, dispatcher: SchedulerDispatcher): void {
    if (this.taken.push(id) === 1) dispatcher.scheduleTask(this.flush, 0)
    else if (this.taken.length === DirectMessage.idsMax) this.flush()
  }

  private readonly flush = (): void => {
    const ids = this.taken
    this.taken = []
    if (ids.length > 0) this.write(DirectMessage.encode({ _tag: "Acknowledgement", ids }))
  }
}
