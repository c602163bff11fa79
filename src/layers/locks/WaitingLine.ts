/**
 * Processes that wait for one place, in order of arrival: what locks and elections have in common (SPEC §23).
 *
 * Each has a key under a lease, and waits for those before it to go. The revision that has created a key is
 * its place in the line, and the fencing number of its holder. Those before it can only become fewer: so any
 * state will do that has its own key, and nobody comes between two who stand side by side.
 *
 * What must never happen: two at the front; one that waits behind nobody. Proof:
 * `test/layers/locks/Locks.test.ts`, the simulator.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Schedule from "effect/Schedule"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import type { LeaseId, Revision } from "../../domain/Ids.ts"
import * as Span from "../../domain/kv/Span.ts"
import * as Limits from "../../domain/Limits.ts"
import { LeaseUnknown, LockLost } from "../../domain/lease/Errors.ts"
import type { KeyedValue } from "../../domain/machine/ValueStore.ts"
import type { Held, LockFailure } from "../../services/locks/Locks.ts"
import { KvStore } from "../../services/requests/KvStore.ts"
import { Watch, type WatchFailure } from "../../services/requests/Watch.ts"
import * as Outage from "../Outage.ts"
import * as DoubtfulPlaces from "./DoubtfulPlaces.ts"
import * as HeldLease from "./HeldLease.ts"

type Lease = HeldLease.HeldLease

/** A place in a line. */
interface Place extends Pick<Held, "fencing"> {
  readonly key: Uint8Array
  /** What its key has behind the name. */
  readonly id: string
  readonly lease: Lease
  /** Whoever had it needs it no more: was it at the front? */
  readonly left: Deferred.Deferred<boolean>
  isFirst: boolean
}

const text = new TextEncoder()
/** The keys of those who wait for a name. */
export const spanOf = (name: string): Span.Span => ({
  _tag: "Prefix",
  prefix: text.encode(`${name}/`)
})

/** Other keys may begin like those of a name: the places of `name/other`, and what users write. */
const isPlace = (name: string) => {
  const idFrom = text.encode(name).length + 1
  return ({ key }: KeyedValue) =>
    /^[0-9a-f]{32}$/.test(Buffer.from(key.subarray(idFrom)).toString("latin1"))
}

/** `times`: how long a place is kept for a process that is not heard of. */
export const make = Effect.fnUntraced(function* (
  times: HeldLease.Times,
  drawId = HeldLease.drawId
) {
  const store = yield* KvStore
  const leaseNow = yield* HeldLease.makeRenewed(times, drawId)
  const places = yield* makePlaces(drawId)
  let isOpen = true
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      isOpen = false
    })
  )

  /** At the front, until the scope closes. Once it has stood in line, it waits through outages too. */
  const front = (
    name: string,
    value: Uint8Array,
    isAgain = false
  ): Effect.Effect<Place, LockFailure, Scope.Scope> =>
    Effect.gen(function* () {
      const entered = Effect.flatMap(leaseNow, (lease) =>
        acquireInBackground(places.enter(name, value, lease), places.leave)
      )
      const place = yield* Outage.outlasting(entered, () => isAgain && isOpen)
      const next = Outage.outlasting(places.moveUp(name, place), () => isOpen)
      const first = Effect.repeat(next, { until: (isFirst) => isFirst })
      place.isFirst = yield* Effect.raceFirst(first, Effect.as(place.lease.lost, false))
      if (place.isFirst && !place.lease.isLost()) return place
      yield* places.leave(place)
    }).pipe(
      Effect.catchIf(
        (failure) => failure instanceof LeaseUnknown,
        () => Effect.undefined
      ),
      // Its lease has ended while it waited: it goes to the end of the line.
      Effect.flatMap((place) =>
        place === undefined ? Effect.suspend(() => front(name, value, true)) : Effect.succeed(place)
      )
    )

  return {
    /** Everybody in line, the first one first. */
    inLine: (name: string) => lineOf(store, name, false),
    /** Runs it at the front, and interrupts it when somebody else may be there. */
    atFront: <A, E, R>(
      name: string,
      value: string,
      use: (held: Held) => Effect.Effect<A, E, R>
    ): Effect.Effect<A, E | LockFailure | LockLost, R> =>
      Effect.scoped(
        Effect.flatMap(front(name, text.encode(value)), ({ fencing, lease }) => {
          const lost = Effect.fail(new LockLost({ name }))
          if (lease.isLost()) return lost
          return Effect.raceFirst(
            use({ fencing, lost: lease.ended }),
            Effect.andThen(lease.ended, lost)
          )
        })
      ) as Effect.Effect<A, E | LockFailure | LockLost, R>,
    front
  }
})

/** Like `acquireRelease`, but an interrupted caller returns at once. A late place is released. */
const acquireInBackground = <E>(
  enter: Effect.Effect<Place, E>,
  leave: (place: Place) => Effect.Effect<unknown>
): Effect.Effect<Place, E, Scope.Scope> =>
  Effect.uninterruptibleMask((restore) =>
    Effect.flatMap(Effect.forkDetach(enter, { startImmediately: true }), (fiber) =>
      restore(Fiber.join(fiber)).pipe(
        Effect.onInterrupt(() => Effect.forkDetach(Effect.flatMap(Fiber.join(fiber), leave))),
        Effect.tap((place) => Effect.addFinalizer(() => leave(place)))
      )
    )
  )

const pauseMillis = 100

/** How a program comes into a line, moves up in it, and leaves it. */
const makePlaces = Effect.fnUntraced(function* (drawId: () => LeaseId) {
  const store = yield* KvStore
  const watch = yield* Watch
  const own = yield* Effect.scope
  /** The places of this program, until they are removed. */
  const here = new Map<Revision, Place>()
  const ahead = yield* makeAhead(here)
  const addDoubtful = yield* DoubtfulPlaces.make((lease) =>
    [...here.values()].some((place) => place.lease === lease)
  )
  /** To be used again: a node reads past every key that was removed of late. */
  const free: Array<string> = []

  const enter = Effect.fnUntraced(function* (name: string, value: Uint8Array, lease: Lease) {
    const id = free.pop() ?? drawId()
    const key = text.encode(`${name}/${id}`)
    const put = store.put(key, value, { lease: lease.leaseId })
    const { revision: fencing } = yield* Effect.tapError(put, (failure) => {
      if (failure instanceof LeaseUnknown) return lease.giveUp
      return FailureMeaning.isOpen(failure) ? addDoubtful(key, lease) : Effect.void
    })
    const place: Place = { key, id, lease, fencing, left: Deferred.makeUnsafe(), isFirst: false }
    here.set(fencing, place)
    return place
  })

  /** Waits until the one before it has gone. Is it the first one now? If not, it is to look again. */
  const moveUp = Effect.fnUntraced(function* (name: string, place: Place) {
    const known = ahead.known(name, place)
    if (known !== undefined) {
      yield* gone(watch, known.entry, known.revision)
      return false
    }
    const { entries, revision } = yield* ahead.of(name, place)
    const nearest = entries.at(-1)
    if (nearest === undefined) return true
    const isNext = entries.length === 1
    const neighbour = here.get(nearest.createRevision)
    if (neighbour === undefined || neighbour.lease.isLost()) {
      return (yield* gone(watch, nearest, revision)) && isNext
    }
    // Nobody can come between them, so it need not wait until that one is removed.
    return yield* Effect.raceFirst(
      Effect.map(Deferred.await(neighbour.left), (wasFirst) => wasFirst || isNext),
      Effect.as(neighbour.lease.lost, false)
    )
  })

  /** Nobody waits for it: who comes next is told by the store, or by {@link Place.left}. */
  const leave = ({ fencing, id, isFirst, key, lease, left }: Place) =>
    Effect.suspend(() => {
      if (!Deferred.doneUnsafe(left, Effect.succeed(isFirst))) return Effect.void
      const removed = store.delete(key)
      // Else nobody else would have the place for as long as this program lives.
      const again = Effect.retry(removed, {
        schedule: Schedule.spaced(pauseMillis),
        while: () => !lease.isLost()
      })
      return removed.pipe(
        // Not after a failure: it may be removed once more, whoever stands there by then.
        Effect.andThen(Effect.sync(() => free.push(id))),
        Effect.catch(() => Effect.ignore(again)),
        Effect.ensuring(Effect.sync(() => here.delete(fencing))),
        // In the next turn, and so in one entry with what its caller does then: mostly, to come again.
        Effect.forkIn(own)
      )
    })

  return { enter, moveUp, leave }
})

/** Who stands before a place of this program, of which `here` has all. */
const makeAhead = Effect.fnUntraced(function* (here: ReadonlyMap<Revision, Place>) {
  const store = yield* KvStore
  const lineNow = yield* makeLineNow
  /** Who was last in line when a place of this program was at the front, the last time. */
  let lastThen: { name: string; entry: KeyedValue; revision: Revision } | undefined

  /** Who stood before it at some time since it came: nobody comes to stand there later. */
  const of = Effect.fnUntraced(function* (name: string, { fencing }: Place) {
    const applied = yield* lineNow(name)
    // That node may not have heard of it yet.
    const isKnown = applied.revision >= fencing
    const { entries, revision } = isKnown ? applied : yield* lineOf(store, name, false)
    const isBefore = ({ createRevision }: KeyedValue) => {
      const neighbour = here.get(createRevision)
      const hasLeft = neighbour !== undefined && Deferred.isDoneUnsafe(neighbour.left)
      return createRevision < fencing && !hasLeft
    }
    const before = entries.filter(isBefore)
    const entry = entries.at(-1)
    if (before.length === 0 && entry !== undefined) lastThen = { name, entry, revision }
    return { entries: before, revision }
  })

  /** Somebody before it who was there a while ago: whoever comes again need not look before he has gone. */
  const known = (name: string, { fencing }: Place) => {
    const then = lastThen
    lastThen = undefined
    if (then?.name !== name || here.has(then.entry.createRevision)) return undefined
    return then.entry.createRevision < fencing ? then : undefined
  }

  return { known, of }
})

type Line = Effect.Success<ReturnType<typeof lineOf>>
type LineFailure = Effect.Error<ReturnType<typeof lineOf>>

/** The line as the node has applied it; those of this program who ask in one turn get one answer. */
const makeLineNow = Effect.gen(function* () {
  const store = yield* KvStore
  const own = yield* Effect.scope
  const asked = new Map<string, Deferred.Deferred<Line, LineFailure>>()
  return (name: string) =>
    Effect.suspend(() => {
      const found = asked.get(name)
      if (found !== undefined) return Deferred.await(found)
      const answer = Deferred.makeUnsafe<Line, LineFailure>()
      asked.set(name, answer)
      const read = Effect.suspend(() => {
        asked.delete(name)
        return lineOf(store, name, true)
      })
      return Effect.andThen(Effect.forkIn(Deferred.into(read, answer), own), Deferred.await(answer))
    })
})

/** Everybody in line, the first one first; and a revision since which nobody came that is not among them. */
export const lineOf = Effect.fnUntraced(function* (
  store: KvStore["Service"],
  name: string,
  stale: boolean
) {
  const query = { span: spanOf(name), limit: Limits.rangeEntriesMax, stale }
  let page = yield* store.range(query)
  let { revision } = page
  const entries = [...page.entries]
  while (page.continuation !== undefined) {
    page = yield* store.range({ ...query, continuation: page.continuation })
    entries.push(...page.entries)
    revision = Math.min(revision, page.revision) as Revision
  }
  const places = entries.filter(isPlace(name))
  return { entries: places.sort((a, b) => a.createRevision - b.createRevision), revision }
})

/** Waits until that key is removed; `false` if it is no longer known what became of it. */
export const gone = (watch: Watch["Service"], { key }: KeyedValue, revision: Revision) => {
  const told = Deferred.makeUnsafe<boolean, WatchFailure>()
  const removals = watch.changes({ span: Span.only(key), from: (revision + 1) as Revision }).pipe(
    Stream.filter(({ changes }) => changes.some(({ _tag }) => _tag === "Delete")),
    Stream.runForEach(() => Deferred.succeed(told, true)),
    Effect.as(false),
    Effect.catchTag("Compacted", () => Effect.succeed(false))
  )
  return Effect.acquireUseRelease(
    Effect.forkDetach(Deferred.into(removals, told)),
    () => Deferred.await(told),
    // Whoever has heard of it does not wait until the watch has ended.
    (watching) => Effect.sync(() => watching.interruptUnsafe())
  )
}
