/**
 * Sends the changes of a connection's watches by the direct path (SPEC §22). RPC still opens, authorizes and
 * ends each watch. Watchers that are offered the same frame share one message.
 *
 * Each watcher's rights are checked before each frame. Every message is charged to the connection's budget,
 * and a watcher has no more unacknowledged frames than a stream of RPC has (`StreamWindow`).
 * Proof: `test/layers/server/rpc/DirectWatchers.test.ts`, `test/contracts/Watch.ts`.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Latch from "effect/Latch"
import type * as Scope from "effect/Scope"
import * as DirectMessage from "../../../domain/server/api/DirectMessage.ts"
import { stillAllowed } from "../../../services/server/RequestCaller.ts"
import type { Room } from "../../../services/store/KvStore.ts"
import type { WatchSink } from "../../../services/store/WatchSink.ts"
import { type RequestRooms, ResponseBudget } from "./ResponseBudget.ts"
import { smallBytesMax } from "./StreamWindow.ts"

/** Sends bytes, and returns once the connection has accepted them. */
export type Write = (bytes: Uint8Array) => Effect.Effect<void, unknown>

/** One watch on the direct path. */
export interface DirectWatcher {
  readonly sink: WatchSink
  /** The room for the pages that the watch reads itself. A reservation first waits for acknowledgements. */
  readonly room: Room
  /** Sends a frame that the watch has read itself, and then releases its room. */
  readonly send: (frame: Uint8Array) => Effect.Effect<void>
}

/** The unacknowledged frames of one watcher. Mutable. */
class Window {
  readonly latch = Latch.makeUnsafe(true)
  isOpen = true
  private count = 0
  private opensAt = 0

  recordFrame({ length }: Uint8Array): void {
    this.count += 1
    this.opensAt = length <= smallBytesMax ? DirectMessage.unacknowledgedMax - 1 : 0
    this.isOpen = this.count <= this.opensAt
    if (!this.isOpen) this.latch.closeUnsafe()
  }

  recordAcknowledgement(): void {
    this.count = Math.max(0, this.count - 1)
    if (this.isOpen || this.count > this.opensAt) return
    this.isOpen = true
    this.latch.openUnsafe()
  }
}

/** A message that still accepts watchers. */
interface Batch {
  readonly frame: Uint8Array
  readonly ids: Array<number>
  readonly release: () => void
}

/** The watchers of one connection. Mutable. */
export class DirectWatchers {
  private readonly write: Write
  private readonly windows = new Map<number, Window>()
  private batch: Batch | undefined

  constructor(write: Write) {
    this.write = write
  }

  /** Adds the watcher of the current request, until the scope closes. */
  open(id: number): Effect.Effect<DirectWatcher, never, Scope.Scope> {
    return Effect.gen({ self: this }, function* () {
      const rooms = yield* ResponseBudget
      const check = yield* stillAllowed
      const window = new Window()
      yield* Effect.acquireRelease(
        Effect.suspend(() =>
          this.windows.has(id)
            ? Effect.die("the id of this watch is in use")
            : Effect.succeed(this.windows.set(id, window))
        ),
        () => Effect.sync(() => this.windows.delete(id))
      )
      const offer = (frame: Uint8Array) => {
        const isAllowed = window.isOpen && Exit.isSuccess(Effect.runSyncExit(check))
        if (!isAllowed || !this.addToBatch(id, frame, rooms)) return false
        window.recordFrame(frame)
        return true
      }
      const { streamed } = rooms
      return {
        sink: { offer, flush: this.flush },
        room: {
          // Wait without room: a client may read a key before it acknowledges, and that read needs room too.
          take: (bytes) => Effect.andThen(window.latch.await, streamed.take(bytes)),
          settle: (bytes) => streamed.settle(bytes)
        },
        send: (frame) =>
          Effect.suspend(() => {
            window.recordFrame(frame)
            const message = DirectMessage.encode({ _tag: "Changes", ids: [id], frame })
            return Effect.map(Effect.orDie(this.write(message)), () => streamed.settle(0))
          })
      } satisfies DirectWatcher
    })
  }

  /** Ignores an unknown id, because the watch may have ended meanwhile. */
  acknowledge(ids: ReadonlyArray<number>): void {
    for (const id of ids) this.windows.get(id)?.recordAcknowledgement()
  }

  /** Returns false if the connection's budget has no room for another message. */
  private addToBatch(id: number, frame: Uint8Array, { reserveNow }: RequestRooms): boolean {
    if (this.batch?.frame !== frame || this.batch.ids.length === DirectMessage.idsMax) {
      this.flush()
      const release = reserveNow(frame.length + 4 * DirectMessage.idsMax)
      if (release === undefined) return false
      this.batch = { frame, ids: [], release }
    }
    this.batch.ids.push(id)
    return true
  }

  private readonly flush = (): void => {
    if (this.batch === undefined) return
    const { frame, ids, release } = this.batch
    this.batch = undefined
    // The write is queued before `runFork` returns, and ends when the connection closes.
    const writing = this.write(DirectMessage.encode({ _tag: "Changes", ids, frame }))
    Effect.runFork(writing).addObserver(release)
  }
}
