/**
 * Reads the deadlines of the applied state, and proposes the entries that delete keys (SPEC §28). No read
 * throws on damage. Proof: `test/layers/store/expiry/KeyExpiry.test.ts`.
 */

import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Limits from "../../../domain/Limits.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import * as StateDamage from "../../../domain/replication/integrity/StateDamage.ts"
import * as DeadlineIndex from "../../../domain/store/expiry/DeadlineIndex.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import { Coordinator, type ProposeFailure } from "../../../services/store/Coordinator.ts"
import * as DeletePace from "../DeletePace.ts"

export const never: number = Number.POSITIVE_INFINITY
/** The most entries that one call of `expire` has in flight. */
export const entriesMax = 16

type List = ReadonlyArray<DeadlineIndex.Deadline>

export interface Deadlines {
  /** The most keys in one entry. 0 turns expiry off. */
  readonly keysMax: number
  readonly list: (query: DeadlineIndex.Query) => List
  /** The earliest deadline. It is read at most once for each applied index. */
  readonly first: () => number
  /** Whether a read has met damage, so that `first` may have missed a key. */
  readonly isDamaged: () => boolean
  /** The call itself reports a damaged header. */
  readonly of: (key: Uint8Array) => number
  /** Leaves out a key whose row in the index is damaged, because its deletion could halt this node. */
  readonly dueAmong: (keys: ReadonlyArray<Uint8Array>, dueMillis: number) => List
  readonly expire: (deadlines: List) => Effect.Effect<void, ProposeFailure>
}

export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const mark = yield* DamageMark
  const store = yield* StateStore
  const { expiryKeysMax } = yield* NodeConfig
  const { counters } = yield* Telemetry
  const pace = yield* DeletePace.make
  const keysMax = Math.min(expiryKeysMax, Limits.expiryKeysMax)
  let isDamaged = false
  let cache = { index: -1, expiresAt: never }

  const unlessDamaged = <A>(read: () => A): A | undefined => {
    try {
      return read()
    } catch (error) {
      if (!StateDamage.isDamage(error)) throw error
      if (!isDamaged) mark.set("read")
      isDamaged = true
      return undefined
    }
  }
  const list: Deadlines["list"] = (query) =>
    unlessDamaged(() => DeadlineIndex.list(store.reader, query)) ??
    unlessDamaged(() => DeadlineIndex.list(store.reader, { ...query, isTolerant: true })) ??
    []
  const of: Deadlines["of"] = (key) =>
    Result.getOrUndefined(Result.try(() => applied.lifetimeOf(key)))?.expiresAt ?? never
  const isListed = (deadline: DeadlineIndex.Deadline): boolean =>
    unlessDamaged(() => store.reader.get("leases", DeadlineIndex.rowOf(deadline).key)) !== undefined
  const propose = Effect.fnUntraced(function* (part: List) {
    const expire = Effect.suspend(() => pace.run(part.length, coordinator.expire(part)))
    // A new leader of an encrypted log registers first. Wait for that event, because the node may be closed
    // before the next attempt. Under a test clock, that attempt never comes.
    const count = yield* Effect.catchTag(expire, "LeaderNotReady", (failure) =>
      failure.awaits === "registration"
        ? Effect.andThen(engine.sealingReady, expire)
        : Effect.fail(failure)
    )
    counters.expiredKeys += count
  })
  const deadlines: Deadlines = {
    keysMax,
    list,
    first: () => {
      const { index } = applied.position
      if (cache.index !== index && applied.members.level >= Level.expiry) {
        cache = { index, expiresAt: list({ limit: 1 })[0]?.expiresAt ?? never }
      }
      return cache.expiresAt
    },
    isDamaged: () => isDamaged,
    of,
    dueAmong: (keys, dueMillis) =>
      (keysMax === 0 ? [] : keys)
        .map((key) => ({ key, expiresAt: of(key) }))
        .filter((deadline) => deadline.expiresAt <= dueMillis && isListed(deadline)),
    expire: (all) =>
      Effect.forEach(Arr.chunksOf(all, keysMax), propose, {
        concurrency: entriesMax,
        discard: true
      })
  }
  return deadlines
})
