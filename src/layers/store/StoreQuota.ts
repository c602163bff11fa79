/**
 * Makes the leader refuse puts once the data have reached `storeBytesMax` (SPEC §8).
 *
 * Applying an entry never checks the quota, so members whose files differ in size still agree.
 * Proof: `test/layers/store/FullStore.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { LogThrottle } from "../../domain/base/telemetry/LogThrottle.ts"
import { SpaceLow } from "../../domain/replication/engine/Errors.ts"
import type { Request, SessionSequence } from "../../domain/replication/log/Request.ts"
import * as StoreSize from "../../domain/storage/StoreSize.ts"
import type { Command } from "../../domain/store/kv/Command.ts"
import { SessionWrites } from "../../domain/store/session/SessionWrites.ts"
import { Telemetry } from "../../services/base/Telemetry.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { Boot } from "../../services/node/Boot.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { DamageMark } from "../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../services/replication/Sidecar.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import * as MonotonicClock from "../base/runtime/MonotonicClock.ts"
import * as WriteDeadline from "../base/runtime/WriteDeadline.ts"

/** A store that hovers at its quota becomes full many times a second. */
const warningMillisMin = 600_000

interface Write extends Request {
  readonly command: Command
}

/** Runs `propose`, which must leave out each write that has a refusal at its position. */
export type InQuota = <A, E>(
  writes: ReadonlyArray<Write>,
  propose: (refusals: ReadonlyArray<SpaceLow | undefined>) => Effect.Effect<A, E>
) => Effect.Effect<A, E>

const isPut = ({ _tag }: { readonly _tag: string }): boolean =>
  _tag === "Put" || _tag === "ExpiringPut"

const canPut = ({ command }: Write): boolean =>
  command._tag === "Txn"
    ? command.onSuccess.some(isPut) || command.onFailure.some(isPut)
    : isPut(command)

export const make: Effect.Effect<
  InQuota,
  never,
  | AppliedState
  | Boot
  | DamageMark
  | Keystore
  | NodeConfig
  | RaftEngine
  | Sidecar
  | StateStore
  | Telemetry
> = Effect.gen(function* () {
  const { storeBytesMax: bytesMax } = yield* NodeConfig
  const { groupId, nodeName } = yield* Boot
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const { get: keys } = yield* Keystore
  const sidecar = yield* Sidecar
  const store = yield* StateStore
  const mark = yield* DamageMark
  const { counters } = yield* Telemetry
  const nowMillis = yield* MonotonicClock.now
  const throttle = new LogThrottle(warningMillisMin)
  let hasWarned = false
  let inFlightBytes = 0
  let measurement = { index: -1, bytes: 0 }
  const measure = () => {
    const bytes = mark.unlessDamaged(() => StoreSize.of(store).dataBytes) ?? measurement.bytes
    measurement = { index: applied.position.index, bytes }
  }
  const usedBytes = () => measurement.bytes + inFlightBytes
  const warnOnce = (refusal: SpaceLow) => {
    if (hasWarned || throttle.toReport(nowMillis()) === undefined) return Effect.void
    hasWarned = true
    return Effect.logWarning(`puts fail, because ${refusal.message}`)
  }
  const refusalsOf = (writes: ReadonlyArray<Write>, refusal: SpaceLow) => {
    const sessions = new SessionWrites()
    const context = { groupId, keys, sidecar: sidecar.state() }
    // A write that its session answers changes nothing, and a refusal would deny that it was applied.
    const isAnswered = (write: SessionSequence) =>
      Result.getOrElse(
        Result.try(() => sessions.find(store.reader, context, write)._tag !== "New"),
        () => true
      )
    return writes.map((write) => {
      if (!canPut(write) || (write.session !== undefined && isAnswered(write.session)))
        return undefined
      counters.refused("SpaceLow")
      return refusal
    })
  }
  const inQuota: InQuota = (writes, propose) =>
    Effect.gen(function* () {
      if (measurement.index !== applied.position.index) measure()
      if (usedBytes() >= bytesMax) {
        // The size does not show a delete until it is on disk. The engine reports a failed flush.
        yield* Effect.ignore(WriteDeadline.limit(store.flush))
        if (engine.intake()._tag === "Shut") return yield* propose([])
        measure()
        if (usedBytes() >= bytesMax) {
          const quota = { bytes: usedBytes(), bytesMax }
          const refusal = new SpaceLow({ freeBytes: 0, freeBytesMin: 0, nodeName, quota })
          return yield* Effect.ensuring(propose(refusalsOf(writes, refusal)), warnOnce(refusal))
        }
      }
      hasWarned = false
      const bytes = writes.reduce((sum, { content }) => sum + content.length, 0)
      const reserve = (change: number) =>
        Effect.sync(() => {
          inFlightBytes += change
        })
      return yield* Effect.acquireUseRelease(
        reserve(bytes),
        () => propose([]),
        () => reserve(-bytes)
      )
    })
  return (writes, propose) =>
    bytesMax > 0 && engine.intake()._tag === "Open" && writes.some(canPut)
      ? inQuota(writes, propose)
      : propose([])
})
