/**
 * Changes a stored value by compare-and-swap, so that no concurrent write is lost. The key keeps its deadline
 * or its lease, unless the caller names another lifetime.
 *
 * Callers that use the same `KvStore` take turns to change a key. Otherwise n concurrent callers would
 * conflict, and make about n² attempts. An attempt whose outcome is unknown is never repeated.
 * Proof: `test/layers/library/values/KvValuesModify.test.ts`,
 * `test/layers/library/values/KeptLifetime.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Semaphore from "effect/Semaphore"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import { type LeaderLost, NotLeader } from "../../../domain/replication/engine/Errors.ts"
import * as FailureMeaning from "../../../domain/server/api/FailureMeaning.ts"
import type { StoredValue } from "../../../domain/store/machine/ValueStore.ts"
import { UpgradeUnfinished } from "../../../domain/store/watch/Errors.ts"
import type { KvStore } from "../../../services/store/KvStore.ts"
import * as CallerGuard from "../../base/calls/CallerGuard.ts"
import * as ExpiringWrites from "../../base/calls/ExpiringWrites.ts"
import { isAbsent } from "../../base/calls/OptionArguments.ts"
import * as KvSwap from "./KvSwap.ts"

/** Every attempt of `modify` or `upsert` conflicted with another writer. This call changed nothing. */
export class KeyContended extends ReadableError.WithSchema<KeyContended>()("KeyContended", {
  attemptCount: Schema.Int
}) {
  override get message() {
    return `the key was not updated, because all ${this.attemptCount} attempts conflicted with other writers; try again, or make the writers use a lock`
  }
}

export const attemptsMax = 256

type Store = KvStore["Service"]

interface Turns {
  readonly permit: Semaphore.Semaphore
  callerCount: number
  /** How many calls an outage has failed. */
  outageCount: number
}

/** For each `KvStore`, the keys being changed. A key leaves the map when its last caller has finished. */
const turnsByStore = new WeakMap<Store, Map<string, Turns>>()

interface Failure {
  readonly _tag: string
}

/** Wraps a call of the store, so that the waiters learn of an outage. */
type Observe = <A, E extends Failure>(call: Effect.Effect<A, E>) => Effect.Effect<A, E>

/** Whether the call waited in vain for the cluster. A member reports a lost leader without any wait. */
function isOutage(failure: Failure): boolean {
  if (failure._tag === "LeaderLost") return (failure as LeaderLost).leader === 0
  const { passes } = FailureMeaning.of(failure)
  return passes !== undefined && passes !== "load" && !FailureMeaning.isOfExpiry(failure)
}

const behindOutage = Effect.failSync(
  () =>
    new NotLeader({
      leader: undefined,
      detail:
        "an outage failed an earlier update of the same key, so this update was not applied; try again"
    })
)

/** Without the check for an outage, each waiter would wait for a whole deadline of its own, one by one. */
const inTurn = <A, E, R>(
  store: Store,
  key: Uint8Array,
  work: (observe: Observe) => Effect.Effect<A, E, R>
): Effect.Effect<A, E | NotLeader, R> => {
  const turnsByKey = turnsByStore.get(store) ?? new Map<string, Turns>()
  turnsByStore.set(store, turnsByKey)
  const name = Buffer.from(key).toString("latin1")
  return Effect.acquireUseRelease(
    Effect.sync(() => {
      const turns = turnsByKey.get(name) ?? {
        permit: Semaphore.makeUnsafe(1),
        callerCount: 0,
        outageCount: 0
      }
      turnsByKey.set(name, turns)
      turns.callerCount += 1
      return turns
    }),
    (turns) => {
      const { outageCount } = turns
      const observe: Observe = (call) =>
        Effect.mapError(call, (failure) => {
          if (isOutage(failure)) turns.outageCount += 1
          return failure
        })
      return turns.permit.withPermit(
        Effect.suspend(
          (): Effect.Effect<A, E | NotLeader, R> =>
            turns.outageCount === outageCount ? work(observe) : behindOutage
        )
      )
    },
    (turns) =>
      Effect.sync(() => {
        turns.callerCount -= 1
        if (turns.callerCount === 0) turnsByKey.delete(name)
      })
  ).pipe(CallerGuard.ofEffect)
}

/**
 * True while a `change` function runs. It is used to reject a nested `modify`, which could wait forever for
 * the key that the outer call holds.
 */
const IsChanging = Context.Reference<boolean>("sealog/KvModify/IsChanging", {
  defaultValue: () => false
})

export const nested: Effect.Effect<never> = Effect.suspend(() =>
  Effect.die(
    new Error("calls to modify and upsert cannot be nested; to change several keys, use Kv.txn")
  )
)

export interface Options extends ExpiringWrites.LifetimeOptions {
  readonly keepExpiry?: boolean | undefined
}

const keepsLifetime = ({ expiresAt, keepExpiry, lease, ttl }: Options): boolean =>
  keepExpiry ?? [expiresAt, lease, ttl].every(isAbsent)

/** Fails if the caller has asked to keep the lifetime, but a custom store does not report it. */
const lifetimeOf = (
  { expiresAt, lease }: StoredValue,
  { keepExpiry }: Options
): Effect.Effect<ExpiringWrites.LifetimeOptions, UpgradeUnfinished> =>
  lease === undefined && keepExpiry
    ? Effect.fail(new UpgradeUnfinished({}))
    : Effect.succeed({ lease: lease ?? undefined, expiresAt })

/** The node does not know that the lease is the key's, and not the caller's choice. */
const ofKeptLease = <E>(failure: E): E | AccessDenied =>
  failure instanceof AccessDenied && failure.reason === "lease"
    ? new AccessDenied({ reason: "lease", missing: "keepExpiry" })
    : failure

export interface Replacement<A> {
  readonly bytes: Uint8Array
  readonly result: A
}

/**
 * Calls `change` with the key's current entry. If `change` returns a `Replacement`, stores its `bytes` and
 * returns its `result`. If `change` returns `undefined`, writes nothing. After a conflict, calls `change`
 * again with the newer entry.
 */
export const run = <A, E, R>(
  store: Store,
  { key, ...options }: Options & { readonly key: Uint8Array },
  change: (entry: StoredValue | undefined) => Effect.Effect<Replacement<A> | undefined, E, R>
) =>
  Effect.flatMap(IsChanging, (isChanging) =>
    isChanging
      ? nested
      : inTurn(
          store,
          key,
          Effect.fnUntraced(function* (observe) {
            const withExpiry = keepsLifetime(options)
            const read = () => observe(store.get(key, { withExpiry }))
            let entry = yield* read()
            for (let attempt = 0; attempt < attemptsMax; attempt++) {
              const replacement = yield* Effect.provideService(change(entry), IsChanging, true)
              if (replacement === undefined) return undefined
              const kept = withExpiry ? entry : undefined
              const lifetime = kept === undefined ? options : yield* lifetimeOf(kept, options)
              const swap = KvSwap.attempt(store, {
                entry,
                needsLifetime: withExpiry,
                write: ExpiringWrites.putOf(key, replacement.bytes, lifetime),
                transact: (txn) => observe(ExpiringWrites.txn(store, txn))
              })
              const { current, succeeded } = yield* kept?.lease
                ? Effect.mapError(swap, ofKeptLease)
                : swap
              if (succeeded) return replacement.result
              entry = yield* current ?? read()
            }
            return yield* new KeyContended({ attemptCount: attemptsMax })
          })
        )
  )
