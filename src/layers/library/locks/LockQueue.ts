/**
 * A first-come, first-served line of processes, which underlies both locks and elections (SPEC §23).
 *
 * Each waiter stores a key that is attached to the waiter's lease, and waits until the earlier keys are
 * deleted. The revision at which the key was created is both the waiter's position and its fencing number.
 * New waiters always join at the end. So if a read of the line returns a waiter's key, it also returns the
 * keys of all waiters still ahead. This is true even of a stale read.
 *
 * At most one waiter is at the front. A waiter with no predecessor always reaches the front. A waiter whose
 * key was removed joins the line again, because the waiters behind it no longer wait for it.
 * Proof: `test/layers/library/locks/Locks.test.ts`, `RemovedKeys.test.ts`, `BlockedHolder.test.ts`,
 * `AbandonedWrites.test.ts`, `SharedLease.test.ts`, the simulator.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type * as Option from "effect/Option"
import * as Schedule from "effect/Schedule"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { LeaseId, Revision } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as FailureMeaning from "../../../domain/server/api/FailureMeaning.ts"
import { KeyEmpty } from "../../../domain/store/kv/Errors.ts"
import * as Span from "../../../domain/store/kv/Span.ts"
import { LockLost } from "../../../domain/store/lease/Errors.ts"
import * as WaiterKey from "../../../domain/store/lease/WaiterKey.ts"
import type { KeyedValue } from "../../../domain/store/machine/ValueStore.ts"
import type { Held, LockFailure } from "../../../services/library/Locks.ts"
import { type AbandonedWrites, KvStore } from "../../../services/store/KvStore.ts"
import { Leases } from "../../../services/store/Leases.ts"
import { Watch, type WatchFailure } from "../../../services/store/Watch.ts"
import * as CallerGuard from "../../base/calls/CallerGuard.ts"
import * as OutageRetry from "../../base/runtime/OutageRetry.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as HandOver from "./HandOver.ts"
import * as HeldLease from "./HeldLease.ts"
import { LayerClosed } from "./LayerClosed.ts"
import * as LeasePool from "./LeasePool.ts"
import type * as SharedLease from "./SharedLease.ts"

type Lease = SharedLease.SharedLease

/** One waiter's place in the line for a lock. The place is stored as a key under the waiter's lease. */
interface Place extends Pick<Held, "fencing"> {
  readonly name: string
  readonly key: Uint8Array
  /** The marked id at the end of the key. The whole key has the form `name/id`. */
  readonly id: string
  readonly lease: Lease
  /** Ends this place's use of the lease. */
  readonly release: () => void
  /** Completes when this waiter leaves the line. The value is true if the waiter had reached the front. */
  readonly departure: Deferred.Deferred<boolean>
  /** Whether the place has lasted until now. It reads the store only if the lease may have ended. */
  readonly isKept: Effect.Effect<boolean>
  /** How many keys the program had found missing before it wrote this key. */
  readonly missingKeyCount: number
  /** The writes that the release must not overtake. */
  readonly abandonedWrites: AbandonedWrites | undefined
  isFirst: boolean
  /** Set when the release begins. `departure` can follow later. */
  isLeaving: boolean
}

/** Where a place stands. A place is `out` of the line if its key was deleted or overwritten. */
type Standing = "first" | "waiting" | "out"

const encoder = new TextEncoder()
/** Returns the span that contains the keys of the line for `name`. */
export const spanOf = (name: string): Span.Span => ({
  _tag: "Prefix",
  prefix: encoder.encode(`${name}/`)
})

/**
 * Recognizes the keys of this lock's waiters. Other keys can have the same prefix, such as user data or the
 * waiters for a lock called `name/other`.
 */
export const isPlace = (name: string): ((entry: Pick<KeyedValue, "key">) => boolean) => {
  const keyBytes = encoder.encode(name).length + WaiterKey.suffixBytes
  return ({ key }) => key.length === keyBytes && WaiterKey.hasForm(key)
}

/** Refuses an empty name, which usually comes from a variable that was not set. */
export const requireName = (name: string): Effect.Effect<void, KeyEmpty> =>
  name === "" ? Effect.fail(new KeyEmpty()) : Effect.void

/** Runs `use` for the waiter at the front of the line. Interrupts `use` if the lease may have ended. */
const holding = <A, E, R>(
  name: string,
  { fencing, isKept, lease }: Place,
  use: (held: Held) => Effect.Effect<A, E, R>
): Effect.Effect<A, E | LockLost, R> => {
  const lost = Effect.fail(new LockLost({ name }))
  if (lease.isLost()) return lost
  const work = use({ fencing, lost: lease.ended })
  // Work that blocks the thread ends before a timer can report the loss. The check follows the race, because
  // that overdue timer would interrupt its read.
  return Effect.tap(Effect.raceFirst(work, Effect.andThen(lease.ended, lost)), () =>
    Effect.flatMap(isKept, (isHeld) => (isHeld ? Effect.void : lost))
  )
}

/** Long enough for an election, which a blocked member can cause. */
const confirmMillisMax = 5_000

/** Whether a linearizable read shows the key as written at `fencing`. False without an answer. */
const isUnchanged = (
  store: KvStore["Service"],
  key: Uint8Array,
  fencing: Revision
): Effect.Effect<boolean> =>
  store
    .get(key)
    .pipe(
      RunningClock.timeout(confirmMillisMax),
      Effect.match({ onFailure: () => false, onSuccess: (entry) => entry?.revision === fencing })
    )

/** A wrapper, such as a tracing span, around the wait to reach the front of the line. */
export type AroundWait = <A, E, R>(wait: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>

/** Builds the operations for waiting in a line. `times` configures the leases that the waiters share. */
export const make = Effect.fnUntraced(function* (
  times: HeldLease.Times,
  drawId = HeldLease.drawId,
  aroundWait: AroundWait = (wait) => wait
) {
  const store = yield* KvStore
  const withLease = yield* LeasePool.make(times, drawId).pipe(
    Effect.updateService(Leases, (leases) => HandOver.revokingInOrder(store, leases))
  )
  const places = yield* makePlaces(drawId)
  const scope = yield* Effect.scope
  const isOpen = () => scope.state._tag !== "Closed"
  const requireOpen = Effect.suspend(() =>
    isOpen() ? Effect.void : Effect.fail(new LayerClosed())
  )

  const enter = (name: string, value: Uint8Array) =>
    Effect.andThen(
      Effect.andThen(requireName(name), requireOpen),
      withLease((lease) => acquireInBackground(places.enter(name, value, lease), places.leave))
    )

  /**
   * Waits until the caller is first in line, and holds that place until the scope closes. After the caller
   * has joined the line, a cluster outage does not make the wait fail.
   */
  const front = (
    name: string,
    value: Uint8Array,
    isRejoining = false
  ): Effect.Effect<Place, LockFailure, Scope.Scope> =>
    Effect.gen(function* () {
      const place = yield* OutageRetry.retryDuringOutage(
        enter(name, value),
        () => isRejoining && isOpen()
      )
      const moveUp = OutageRetry.retryDuringOutage(places.moveUp(name, place), isOpen)
      const reachFront = Effect.repeat(moveUp, { while: (standing) => standing === "waiting" })
      place.isFirst = (yield* Effect.raceFirst(reachFront, place.lease.ended)) === "first"
      if (place.isFirst && !place.lease.isLost() && isOpen()) return place
      yield* Effect.uninterruptible(places.leave(place))
    }).pipe(
      Effect.catchIf(
        (failure) => failure._tag === "LeaseUnknown",
        () => Effect.undefined
      ),
      // If the lease ended or the key was removed during the wait, rejoin at the back of the line.
      Effect.flatMap((place) =>
        place === undefined ? Effect.suspend(() => front(name, value, true)) : Effect.succeed(place)
      )
    )

  // Only the wait is guarded. The holder's work can be a whole job, whose exceptions are its own.
  const waitForFront = (name: string, value: Uint8Array) =>
    CallerGuard.ofEffect(aroundWait(front(name, value)))

  return {
    /** Returns the places in line, front first. */
    inLine: (name: string) => lineOf(store, name, false),
    /** Runs `use` at the front of the line, and interrupts `use` if the place might be lost. */
    atFront: <A, E, R>(name: string, value: string, use: (held: Held) => Effect.Effect<A, E, R>) =>
      Effect.scoped(
        Effect.flatMap(waitForFront(name, encoder.encode(value)), (place) =>
          holding(name, place, use)
        )
      ) as Effect.Effect<A, E | LockFailure | LockLost, R>,
    ifAtFront: ifAtFront(enter, places),
    front: waitForFront
  }
})

/** Builds a function that joins a line, and runs `use` only if no other place is ahead. */
const ifAtFront =
  (
    enter: (name: string, value: Uint8Array) => Effect.Effect<Place, LockFailure, Scope.Scope>,
    { leave, leaving, standingOf }: Effect.Success<ReturnType<typeof makePlaces>>
  ) =>
  <A, E, R>(name: string, use: (held: Held) => Effect.Effect<A, E, R>) =>
    Effect.gen(function* () {
      // Retry once with a new lease, because the shared lease may have expired without this program noticing.
      const join = Effect.retry(enter(name, new Uint8Array(0)), {
        while: (failure) => failure._tag === "LeaseUnknown",
        times: 1
      })
      // Copy before joining: a read of the line can still show a place that this program has forgotten.
      const leavers = leaving.copyOf(name)
      let place = yield* join
      let standing = yield* standingOf(place, leavers)
      // A removed key does not show that the lock is busy, so ask once more.
      if (standing === "out") {
        yield* leave(place)
        place = yield* join
        standing = yield* standingOf(place, leavers)
      }
      place.isFirst = standing === "first"
      return place
    }).pipe(
      CallerGuard.ofEffect,
      Effect.flatMap((place) =>
        place.isFirst ? Effect.asSome(holding(name, place, use)) : Effect.succeedNone
      ),
      Effect.scoped
    ) as Effect.Effect<Option.Option<A>, E | LockFailure | LockLost, R>

/** Like `acquireRelease`, but interruptible. If `enter` succeeds after an interruption, `leave` runs. */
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

/** Builds the operations that join a line, move up in it, and leave it. */
const makePlaces = Effect.fnUntraced(function* (drawId: () => LeaseId) {
  const store = yield* KvStore
  const watch = yield* Watch
  const scope = yield* Effect.scope
  /** This program's places, by fencing number. A place is removed when its key is deleted. */
  const localPlaces = new Map<Revision, Place>()
  const leaving = new LeavingPlaces()
  const ahead = yield* makeAhead(localPlaces)
  const addDoubtful = yield* makeDoubtfulPlaces((lease) =>
    [...localPlaces.values()].some((place) => place.lease === lease)
  )
  /**
   * The ids of waiters that have left the line, kept for reuse. Always using new ids would leave many deleted
   * keys behind, which range reads must skip.
   */
  const freeIds: Array<string> = []
  /** How many places found no key when they left. Whatever removed one key may have removed the others. */
  let missingKeyCount = 0

  const enter = Effect.fnUntraced(function* (name: string, value: Uint8Array, lease: Lease) {
    const release = lease.retain()
    const missingBeforePut = missingKeyCount
    const id = freeIds.pop() ?? WaiterKey.idOf(drawId())
    const key = encoder.encode(`${name}/${id}`)
    const put = store.put(key, value, { lease: lease.leaseId })
    const { revision: fencing } = yield* Effect.tapError(put, (failure) => {
      release()
      if (failure._tag === "LeaseUnknown") return lease.giveUp
      return FailureMeaning.isOutcomeUnknown(failure) ? addDoubtful(key, lease) : Effect.void
    })
    const place: Place = {
      name,
      key,
      id,
      lease,
      release,
      fencing,
      departure: Deferred.makeUnsafe(),
      isKept: Effect.suspend(() =>
        lease.isLost() || lease.isOverdue()
          ? isUnchanged(store, key, fencing)
          : Effect.succeed(true)
      ),
      missingKeyCount: missingBeforePut,
      abandonedWrites: (yield* HandOver.HolderWrites) ?? store.abandonedWrites,
      isFirst: false,
      isLeaving: false
    }
    localPlaces.set(fencing, place)
    return place
  })

  /** Admits a place that has no predecessor left. Reads its key first if there is a reason for doubt. */
  const admit = (place: Place, isInDoubt: boolean): Effect.Effect<Standing, LockFailure> =>
    isInDoubt || place.missingKeyCount !== missingKeyCount
      ? Effect.map(store.get(place.key), (entry) =>
          entry?.revision === place.fencing ? "first" : "out"
        )
      : Effect.succeed("first")

  /** Waits for the predecessor to leave. On `waiting`, call again. */
  const moveUp = Effect.fnUntraced(function* (
    name: string,
    place: Place
  ): Effect.fn.Return<Standing, LockFailure> {
    const predecessor = ahead.rememberedPredecessor(name, place)
    if (predecessor !== undefined) {
      yield* gone(watch, predecessor.entry, predecessor.revision)
      return "waiting"
    }
    const { entries, isOut, isTorn, revision } = yield* ahead.of(name, place)
    if (isOut) return "out"
    const nearest = entries.at(-1)
    if (nearest === undefined) return yield* admit(place, isTorn)
    const neighbour = localPlaces.get(nearest.createRevision)
    if (neighbour === undefined || neighbour.lease.isLost()) {
      // Whatever removes the predecessor's key may remove this place's key too, so read the line again.
      yield* gone(watch, nearest, revision)
      return "waiting"
    }
    // The predecessor is in this program. Wait for `departure`, which usually precedes the key's deletion.
    const wasFirst = yield* Effect.raceFirst(
      Deferred.await(neighbour.departure),
      Effect.as(neighbour.lease.lost, false)
    )
    // A suspend of the machine may have ended both places.
    return wasFirst ? yield* admit(place, place.lease.isOverdue()) : "waiting"
  })

  /**
   * Leaves the line, and deletes the key in the background. If the next waiter is in this program,
   * {@link Place.departure} wakes it. Otherwise the next waiter wakes when it sees the deletion.
   */
  const leave = (place: Place) =>
    Effect.suspend(() => {
      if (place.isLeaving) return Effect.void
      place.isLeaving = true
      leaving.add(place)
      const { fencing, id, isFirst, key, lease, departure, release } = place
      const depart = () => void Deferred.doneUnsafe(departure, Effect.succeed(isFirst))
      const abandoned = isFirst ? HandOver.abandonedWritesOf(place) : undefined
      if (abandoned === undefined) depart()
      const deleteKey = Effect.map(store.delete(key), ({ deleted }) => {
        if (!deleted) missingKeyCount += 1
      })
      // Keep retrying: a leftover key would block the line for as long as this program renews its lease.
      const retryDelete = Effect.retry(deleteKey, {
        schedule: Schedule.spaced(pauseMillis),
        while: (failure) => !lease.isLost() && !isRefusal(failure)
      })
      return (abandoned ? HandOver.inOrder(abandoned, deleteKey, depart) : deleteKey).pipe(
        // Reuse the id only on success. A failed delete could be applied later and remove a new waiter's key.
        Effect.andThen(Effect.sync(() => freeIds.push(id))),
        Effect.catch(() => retryDelete),
        Effect.catch((failure) =>
          isRefusal(failure) ? leaveWithLease(place, failure, deleteKey) : Effect.void
        ),
        Effect.ensuring(
          Effect.sync(() => {
            localPlaces.delete(fencing)
            leaving.delete(place)
            release()
          })
        ),
        // Do not wait for the delete, so that it can share a log entry with the caller's next write.
        // A delayed hand-over must begin even if the layer closes, or the next waiter would never wake.
        Effect.forkIn(scope, { startImmediately: abandoned !== undefined })
      )
    })

  /** Waits only if all places ahead are `leavers`, because the lock then has no holder and no waiter. */
  const standingOf = Effect.fnUntraced(function* (
    place: Place,
    leavers: Departures
  ): Effect.fn.Return<Standing, LockFailure> {
    const { entries, isOut, isTorn } = yield* ahead.of(place.name, place)
    if (isOut) return "out"
    if (entries.length === 0) return yield* admit(place, isTorn)
    const departures = entries.flatMap(({ createRevision }) => leavers.get(createRevision) ?? [])
    if (departures.length < entries.length) return "waiting"
    const isFree = yield* HandOver.isPrompt(Effect.forEach(departures, Deferred.await))
    if (scope.state._tag === "Closed") return yield* new LayerClosed()
    return isFree ? yield* admit(place, isTorn || place.lease.isOverdue()) : "waiting"
  })

  return { enter, standingOf, moveUp, leave, leaving }
})

/** Whether the cluster has refused a request for a lasting reason, such as the client's rights. */
const isRefusal = (failure: { readonly _tag: string }): boolean =>
  FailureMeaning.of(failure).write === "none" && !FailureMeaning.isTemporary(failure)

/**
 * Removes a key whose deletion the cluster refuses, by ending the key's lease. The other places under that
 * lease must last, so the lease ends only after them. Until then, a later deletion may succeed.
 */
const leaveWithLease = Effect.fnUntraced(function* (
  { fencing, lease, name, release }: Place,
  refusal: { readonly message: string },
  deleteKey: Effect.Effect<void, unknown>
) {
  yield* Effect.annotateLogs(
    Effect.logWarning(
      `cannot release a lock (${refusal.message}); other processes wait for it until this program has left the other locks under the same lease`
    ),
    { lock: name, fencing }
  )
  yield* lease.drain
  release()
  const keepDeleting = Effect.eventually(Effect.delay(deleteKey, pollMillis))
  yield* Effect.raceFirst(lease.ended, keepDeleting)
})

/** The departures of some places, by fencing number. */
type Departures = ReadonlyMap<Revision, Place["departure"]>

/** A program's places whose release has begun, and whose key may still exist. Mutable. */
class LeavingPlaces {
  private readonly byName = new Map<string, Map<Revision, Place["departure"]>>()

  add({ departure, fencing, name }: Place): void {
    this.byName.set(name, (this.byName.get(name) ?? new Map()).set(fencing, departure))
  }

  delete({ fencing, name }: Place): void {
    const departures = this.byName.get(name)
    departures?.delete(fencing)
    if (departures?.size === 0) this.byName.delete(name)
  }

  copyOf(name: string): Departures {
    return new Map(this.byName.get(name))
  }
}

/**
 * The maximum number of keys that `makeDoubtfulPlaces` cleans up at a time. Above this limit, the program
 * removes a key by giving up the key's lease. The other locks under that lease are then lost too.
 */
const doubtfulPlacesMax = 64
const pollMillis = 1_000

/**
 * Returns a function that removes a waiter's key after the `put` of that key had an unknown outcome. The key
 * must never be used again.
 *
 * The put may be applied at any later time, and the key would then block the line while its lease lives.
 * Giving up the lease at once would remove the key, but would also lose the program's other locks. So the
 * function deletes the key whenever it appears, and gives up the lease once no other place uses the lease.
 * Proof: `test/layers/library/locks/LockEntry.test.ts`.
 */
const makeDoubtfulPlaces = Effect.fnUntraced(function* (isInUse: (lease: Lease) => boolean) {
  const store = yield* KvStore
  const scope = yield* Effect.scope
  let count = 0
  const keepRemoved = Effect.fnUntraced(function* (key: Uint8Array, lease: Lease) {
    count += 1
    const remove = Effect.flatMap(store.get(key), (entry) =>
      entry === undefined ? Effect.void : store.delete(key)
    )
    while (count <= doubtfulPlacesMax && isInUse(lease) && !lease.isLost()) {
      yield* Effect.catch(remove, (failure) => (isRefusal(failure) ? lease.drain : Effect.void))
      yield* Effect.sleep(pollMillis)
    }
    count -= 1
    yield* lease.giveUp
  })
  return (key: Uint8Array, lease: Lease): Effect.Effect<void> =>
    Effect.asVoid(Effect.forkIn(keepRemoved(key, lease), scope, { startImmediately: true }))
})

/** Builds the functions that find the waiters ahead of a place. `localPlaces` has this program's places. */
const makeAhead = Effect.fnUntraced(function* (localPlaces: ReadonlyMap<Revision, Place>) {
  const store = yield* KvStore
  const readLocalLine = yield* makeReadLocalLine
  /**
   * The waiter that was last in line when this program last got a lock. If the program asks for that lock
   * again, it will be behind this waiter, and can start waiting without reading the line.
   */
  let lastTail: { name: string; entry: KeyedValue; revision: Revision } | undefined

  /** Returns all places ahead of this place. The list may also include waiters that have just left. */
  const of = Effect.fnUntraced(function* (name: string, { fencing }: Place) {
    const localLine = yield* readLocalLine(name)
    // A stale read may not include this place's own key yet. In that case, read again linearizably.
    const isRecentEnough = localLine.revision >= fencing
    const line = isRecentEnough ? localLine : yield* lineOf(store, name, false)
    const { candidates, isTorn, revision } = line
    const ownEntry = candidates.find(({ createRevision }) => createRevision === fencing)
    const isOut = ownEntry?.revision !== fencing
    // If this place's own key shows no lease, the holder's key may show none either. So count every key.
    const entries = ownEntry?.lease === null ? candidates : line.entries
    const isBefore = ({ createRevision }: KeyedValue) => {
      const neighbour = localPlaces.get(createRevision)
      const hasLeft = neighbour !== undefined && Deferred.isDoneUnsafe(neighbour.departure)
      return createRevision < fencing && !hasLeft
    }
    const predecessors = entries.filter(isBefore)
    const entry = entries.at(-1)
    const isFirst = !isOut && predecessors.length === 0
    if (isFirst && entry !== undefined) lastTail = { name, entry, revision }
    return { entries: predecessors, isOut, isTorn, revision }
  })

  /**
   * Returns the waiter in `lastTail`, if it is ahead of this place. The caller can then wait for that waiter
   * without reading the whole line.
   */
  const rememberedPredecessor = (name: string, { fencing }: Place) => {
    const tail = lastTail
    lastTail = undefined
    if (tail?.name !== name || localPlaces.has(tail.entry.createRevision)) return undefined
    return tail.entry.createRevision < fencing ? tail : undefined
  }

  return { rememberedPredecessor, of }
})

type Line = Effect.Success<ReturnType<typeof lineOf>>
type LineFailure = Effect.Error<ReturnType<typeof lineOf>>

/**
 * Builds a function that performs a stale read of a line. The first call schedules a read. Further calls for
 * the same line share that read if it has not started yet.
 */
const makeReadLocalLine = Effect.gen(function* () {
  const store = yield* KvStore
  const pendingReads = new Map<string, Deferred.Deferred<Line, LineFailure>>()
  // A read that is registered must start, even after the layer has closed, or its waiters wait forever.
  return (name: string) =>
    Effect.uninterruptibleMask((restore) => {
      const pendingRead = pendingReads.get(name)
      if (pendingRead !== undefined) return restore(Deferred.await(pendingRead))
      const answer = Deferred.makeUnsafe<Line, LineFailure>()
      pendingReads.set(name, answer)
      const read = Effect.suspend(() => {
        pendingReads.delete(name)
        return lineOf(store, name, true)
      })
      return Effect.andThen(
        Effect.forkDetach(Deferred.into(read, answer)),
        restore(Deferred.await(answer))
      )
    })
})

/**
 * Returns the places in line, front first. The list is complete as of the returned `revision`.
 *
 * `candidates` has every key of a waiter's form. `entries` omits the keys that are known to have no lease. A
 * custom store does not show leases, and the two lists are then equal.
 *
 * The list `isTorn` if its pages have different revisions. A single request may then have removed both a key
 * that is listed and a key that is not.
 */
export const lineOf = Effect.fnUntraced(function* (
  store: KvStore["Service"],
  name: string,
  stale: boolean
) {
  yield* requireName(name)
  const query = { span: spanOf(name), limit: Limits.rangeEntriesMax, stale, withExpiry: true }
  let page = yield* store.range(query)
  let { revision } = page
  let isTorn = false
  const entries = [...page.entries]
  while (page.continuation !== undefined) {
    page = yield* store.range({ ...query, continuation: page.continuation })
    entries.push(...page.entries)
    isTorn ||= page.revision !== revision
    revision = Math.min(revision, page.revision) as Revision
  }
  const candidates = entries
    .filter(isPlace(name))
    .sort((a, b) => a.createRevision - b.createRevision)
  return { candidates, entries: candidates.filter(({ lease }) => lease !== null), isTorn, revision }
})

/**
 * Waits until the key may have left the line: it is deleted, or written and so perhaps detached from its
 * lease. The wait needs no history.
 */
export const gone = (watch: Watch["Service"], { key }: KeyedValue, revision: Revision) => {
  const outcome = Deferred.makeUnsafe<void, WatchFailure>()
  const from = (revision + 1) as Revision
  const removals = watch.changes({ span: Span.only(key), from, isKeyWait: true }).pipe(
    Stream.filter(({ changes }) => changes.length > 0),
    Stream.runForEach(() => Deferred.succeed(outcome, undefined)),
    Effect.catchTag("Compacted", () => Effect.void)
  )
  return Effect.acquireUseRelease(
    Effect.forkDetach(Deferred.into(removals, outcome)),
    () => Deferred.await(outcome),
    // Interrupt without waiting, so that the caller does not wait for the watch to shut down.
    (fiber) => Effect.sync(() => fiber.interruptUnsafe())
  )
}
