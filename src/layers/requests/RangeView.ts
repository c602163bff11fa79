/**
 * Keeps one version of the state open, so that all pages of a range show one revision (SPEC §2).
 *
 * An open view stops the database from reusing pages, and keeps a replaced state file on the disk. So a node
 * has at most one view, and closes it whenever it gets in the way. The reader then gets pages of the current
 * state, and notices that by their revisions.
 * Proof: `test/layers/operations/OneRevision.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as ReplicatedState from "../../domain/apply/ReplicatedState.ts"
import { forQueries, type StoredPage, storedPage } from "../../domain/apply/SealedValueStore.ts"
import type { RangeQuery } from "../../domain/machine/ValueStore.ts"
import * as CopyCheck from "../../domain/snapshot/CopyCheck.ts"
import { Boot } from "../../services/admission/Boot.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { DamageMark } from "../../services/integrity/DamageMark.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import * as RunningClock from "../runtime/RunningClock.ts"

export interface RangeView {
  /** Opens a view of everything that this node has applied, if it can. Returns whether the view is open. */
  readonly open: (id: string) => Effect.Effect<boolean>
  /** Returns `undefined` unless this view is open. Throws `ValueCorrupted`. */
  readonly readRows: (id: string | undefined, query: RangeQuery) => StoredPage | undefined
  readonly close: (id: string) => Effect.Effect<void>
}

interface View {
  readonly id: string
  /** Holds the state open until it ends. */
  fiber?: Fiber.Fiber<void>
  readRows?: ((query: RangeQuery) => StoredPage) | undefined
}

const checkMillis = 100
const lifetimeMillisMax = 3_600_000

export const make = Effect.gen(function* () {
  const { groupId } = yield* Boot
  const keystore = yield* Keystore
  const mark = yield* DamageMark
  const space = yield* FreeSpace
  const store = yield* StateStore
  const { clientStallMillis, freeBytesMin, readTimeoutMillis } = yield* NodeConfig
  const nowMillis = yield* RunningClock.now
  const scope = yield* Effect.scope
  let current: View | undefined

  const hold = Effect.fnUntraced(function* (view: View, isSettled: Latch.Latch) {
    // The view must end well before the growth of the file makes the node refuse writes.
    const freeBytesFloor = Math.max(2 * freeBytesMin, space.freeBytes() / 2)
    if (space.freeBytes() < freeBytesFloor) return
    yield* store.flush
    const generation = store.generation()
    const { reader } = yield* store.snapshot
    const state = yield* Effect.fromResult(ReplicatedState.load(reader, groupId))
    if (state === undefined) return
    const reading = CopyCheck.readingOf(state, keystore.get)
    // A data key may have been retired since the flush. Its rows would look damaged.
    if (state.sidecar.keys.some(({ id }) => reading.keys(id) === undefined)) return

    const openedAt = nowMillis()
    let readAt = openedAt
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        view.readRows = undefined
      })
    )
    view.readRows = (query) => {
      readAt = nowMillis()
      return storedPage(forQueries(reader), reading, query)
    }
    yield* isSettled.open
    const mayStay = (): boolean =>
      store.generation() === generation &&
      nowMillis() - readAt < clientStallMillis &&
      nowMillis() - openedAt < lifetimeMillisMax &&
      space.freeBytes() >= freeBytesFloor
    while (mayStay()) yield* Effect.sleep(checkMillis)
  }, Effect.scoped)

  const start = Effect.fnUntraced(function* (view: View, isSettled: Latch.Latch) {
    if (current !== undefined) return void isSettled.openUnsafe()
    current = view
    view.fiber = yield* Effect.forkIn(Effect.ignore(mark.reading(hold(view, isSettled))), scope)
    view.fiber.addObserver(() => {
      current = undefined
      isSettled.openUnsafe()
    })
  }, Effect.uninterruptible)

  const views: RangeView = {
    open: Effect.fnUntraced(function* (id) {
      const view: View = { id }
      const isSettled = yield* Latch.make(false)
      yield* start(view, isSettled)
      yield* Effect.ignore(isSettled.await.pipe(RunningClock.timeout(readTimeoutMillis)))
      return view.readRows !== undefined
    }),
    readRows: (id, query) => (current?.id === id ? current?.readRows?.(query) : undefined),
    close: (id) =>
      Effect.suspend(() =>
        current?.id === id && current.fiber !== undefined
          ? Fiber.interrupt(current.fiber)
          : Effect.void
      )
  }
  return views
})
