/**
 * Keeps one version of the state open, so that all pages of a range show one revision (SPEC §2).
 *
 * An open view stops the database from reusing pages, and keeps a replaced state file on the disk. So a node
 * has few views, and closes one whenever it gets in the way. The reader then gets pages of the current state,
 * and notices that by their revisions.
 * Proof: `test/layers/library/values/OneRevision.test.ts`, `ChangeAccess.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import type { Pin } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as ReplicatedState from "../../domain/replication/apply/ReplicatedState.ts"
import {
  forQueries,
  type PageQuery,
  type StoredPage,
  storedPage
} from "../../domain/replication/apply/SealedValueStore.ts"
import * as CopyCheck from "../../domain/replication/snapshot/CopyCheck.ts"
import { shareOf } from "../../domain/server/shares/Quotas.ts"
import { isBeforeStart } from "../../domain/storage/StateTransaction.ts"
import * as Span from "../../domain/store/kv/Span.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { Boot } from "../../services/node/Boot.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { DamageMark } from "../../services/replication/DamageMark.ts"
import { RequestCaller } from "../../services/server/RequestCaller.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import * as Periodic from "../base/runtime/Periodic.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"

export interface RangeView {
  /** Opens a view of everything that this node has applied, if it can. Returns whether the view is open. */
  readonly open: (id: string, span: Span.Span) => Effect.Effect<boolean>
  /** Returns `undefined` unless this view is open, and its span holds the query. Throws `ValueCorrupted`. */
  readonly readRows: (id: string | undefined, query: PageQuery) => StoredPage | undefined
  readonly close: (id: string) => Effect.Effect<void>
}

interface View {
  readonly id: string
  readonly client: Pin | undefined
  /** The view serves no other keys. A client that gains keys later must not see their deleted values. */
  readonly span: Span.Span
  /** Holds the state open until it ends. */
  fiber?: Fiber.Fiber<void>
  readRows?: ((query: PageQuery) => StoredPage) | undefined
}

const checkMillis = 100
/** A view ends after this time, plus the time that its rows take on the slowest link. */
const lifetimeMillis = 3_600_000
const viewsMax = 8
/** A reader is prompt for this long, plus a millisecond for each row and each KiB that it has read. */
const promptMillisMin = 5_000
/** A slow reader may let the files grow to twice their content, plus these bytes. */
const spareBytes = 16 * Limits.mebibyte

const earnedMillisOf = ({ rows }: StoredPage): number =>
  rows.reduce((sum, { header }) => sum + 1 + header.bytes.length / Limits.kibibyte, 0)

/** How long the page takes on the slowest link. */
const linkMillisOf = ({ rows }: StoredPage): number =>
  rows.reduce((sum, { header, key }) => sum + key.length + header.bytes.length, 0) /
  Limits.linkBytesPerMilliMin

export const make = Effect.gen(function* () {
  const { groupId } = yield* Boot
  const keystore = yield* Keystore
  const mark = yield* DamageMark
  const space = yield* FreeSpace
  const store = yield* StateStore
  const { clientStallMillis, freeBytesMin, readTimeoutMillis } = yield* NodeConfig
  const nowMillis = yield* RunningClock.now
  const scope = yield* Effect.scope
  const log = yield* RaftLogStore
  const openViews = new Map<string | undefined, View>()
  const fileBytes = (): number => space.fileBytes?.() ?? 0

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
    const fileBytesMax = Math.max(
      fileBytes(),
      2 * (store.sizeOf().usedBytes + log.bytes()) + spareBytes
    )
    let nextReadUntil = openedAt + clientStallMillis
    let openUntil = openedAt + lifetimeMillis
    let promptUntil = openedAt + promptMillisMin
    let isReversed: boolean | undefined
    let lastKey: Uint8Array | undefined
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        view.readRows = undefined
      })
    )
    view.readRows = (query) => {
      const page = storedPage(forQueries(reader), reading, query)
      const linkMillis = linkMillisOf(page)
      nextReadUntil = nowMillis() + Math.max(clientStallMillis, linkMillis)
      // A row that is read again earns no time.
      isReversed ??= query.reverse
      if (query.reverse === isReversed && (!lastKey || isBeforeStart(query, lastKey))) {
        promptUntil += earnedMillisOf(page)
        openUntil += linkMillis
        lastKey = page.rows.at(-1)?.key ?? lastKey
      }
      return page
    }
    yield* isSettled.open
    const mayStay = (): boolean =>
      store.generation() === generation &&
      nowMillis() < Math.min(nextReadUntil, openUntil) &&
      (nowMillis() < promptUntil || fileBytes() <= fileBytesMax) &&
      space.freeBytes() >= freeBytesFloor
    while (mayStay()) yield* Effect.sleep(checkMillis)
  }, Effect.scoped)

  const start = Effect.fnUntraced(function* (view: View, isSettled: Latch.Latch) {
    const { client, id } = view
    const ownCount = [...openViews.values()].filter((other) => other.client === client).length
    const hasShare = client === undefined || ownCount < shareOf(viewsMax)
    if (!hasShare || openViews.size >= viewsMax || openViews.has(id))
      return void isSettled.openUnsafe()
    openViews.set(id, view)
    view.fiber = yield* Effect.forkIn(
      Periodic.once("export", Effect.ignore(mark.reading(hold(view, isSettled)))),
      scope
    )
    view.fiber.addObserver(() => {
      openViews.delete(id)
      isSettled.openUnsafe()
    })
  }, Effect.uninterruptible)

  const views: RangeView = {
    open: Effect.fnUntraced(function* (id, span) {
      const caller = yield* RequestCaller
      const view: View = { id, span, client: caller._tag === "Client" ? caller.pin : undefined }
      const isSettled = yield* Latch.make(false)
      yield* start(view, isSettled)
      yield* Effect.ignore(isSettled.await.pipe(RunningClock.timeout(readTimeoutMillis)))
      return view.readRows !== undefined
    }),
    readRows: (id, query) => {
      const view = openViews.get(id)
      if (view === undefined) return undefined
      const rest = { _tag: "Between", from: query.from, until: query.until } as const
      return Span.contains(view.span, rest) ? view.readRows?.(query) : undefined
    },
    close: (id) =>
      Effect.suspend(() => {
        const fiber = openViews.get(id)?.fiber
        return fiber === undefined ? Effect.void : Fiber.interrupt(fiber)
      })
  }
  return views
})
