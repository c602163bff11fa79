/**
 * Collects the overdue keys that calls have met, and has them deleted ahead of the sweep (SPEC §28).
 *
 * The keys that arrive during one entry share the next entry. A follower passes its keys to the leader, which
 * judges them by its own state and time. Proof: `test/layers/store/expiry/DueKeys.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Limits from "../../../domain/Limits.ts"
import { keyText } from "../../../domain/storage/Changes.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { MemberConnection } from "../../../services/server/MemberConnection.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import type { ClusterClock } from "./ClusterClock.ts"
import type { Deadlines } from "./Deadlines.ts"

/** Further keys are dropped. Their calls add them again when they retry. */
const batchesMax = 16
/** A silent leader must not hold up the keys that its successor could delete. */
const answerMillisMax = 2_000

export interface AwaitedKeys {
  /** Queues the keys at once. The result waits until their deletion has been tried. */
  readonly add: (keys: ReadonlyArray<Uint8Array>) => Effect.Effect<void>
  readonly run: Effect.Effect<never, never, MemberConnection>
}

interface Batch {
  readonly keys: Set<string>
  readonly isTried: Latch.Latch
  isTaken: boolean
}

export const make = Effect.fnUntraced(function* (
  clock: ClusterClock,
  deadlines: Deadlines
): Effect.fn.Return<AwaitedKeys, never, RaftEngine> {
  const engine = yield* RaftEngine
  const hasKeys = yield* Latch.make(false)
  const batches: Array<Batch> = []

  /** Returns the position of the key's batch. */
  const place = (key: Uint8Array): number => {
    const text = keyText(key)
    const position = batches.findIndex(({ keys }) => keys.has(text))
    if (position >= 0) return position
    const last = batches.at(-1)
    if (last?.isTaken === false && last.keys.size < Limits.expiryKeysMax) last.keys.add(text)
    else if (batches.length < batchesMax)
      batches.push({ keys: new Set([text]), isTried: Latch.makeUnsafe(false), isTaken: false })
    hasKeys.openUnsafe()
    return batches.length - 1
  }
  const remove = Effect.fnUntraced(function* (keys: ReadonlyArray<Uint8Array>) {
    const { id, leader } = engine.status()
    if (leader !== undefined && leader !== id) {
      const { ask } = yield* MemberConnection
      return yield* ask(leader, (member) => member.MemberExpire({ keys })).pipe(
        Effect.andThen(engine.readIndex),
        RunningClock.timeout(answerMillisMax)
      )
    }
    const dueMillis = clock.agreedMillis()
    if (dueMillis === undefined || engine.intake()._tag === "Shut") return
    yield* deadlines.expire(deadlines.dueAmong(keys, dueMillis))
  })
  const next = Effect.gen(function* () {
    yield* hasKeys.await
    const batch = batches[0]!
    batch.isTaken = true
    yield* Effect.catchCause(
      remove([...batch.keys].map((text) => Buffer.from(text, "latin1"))),
      (cause) => Effect.logDebug("cannot delete expired keys now", cause)
    )
    batches.shift()
    if (batches.length === 0) hasKeys.closeUnsafe()
    yield* batch.isTried.open
  })
  return {
    add: (keys) =>
      batches[keys.reduce((last, key) => Math.max(last, place(key)), -1)]?.isTried.await ??
      Effect.void,
    run: Effect.forever(next)
  }
})
