/**
 * Decides which calls must wait for the deletion of a key, and starts the sweep (SPEC §28).
 *
 * Proof: `test/layers/store/expiry/KeyExpiry.test.ts`, `test/layers/store/expiry/DueKeys.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Backoff from "../../../domain/Backoff.ts"
import { LeaderNotReady } from "../../../domain/replication/engine/Errors.ts"
import * as Expiry from "../../../domain/store/expiry/Expiry.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import type { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import type { AppliedState } from "../../../services/replication/AppliedState.ts"
import type { DamageMark } from "../../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import type { FreeSpace } from "../../../services/storage/FreeSpace.ts"
import type { StateStore } from "../../../services/storage/StateStore.ts"
import type { Coordinator } from "../../../services/store/Coordinator.ts"
import { awaitsSweep, KeyExpiry } from "../../../services/store/KeyExpiry.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as AwaitedKeys from "./AwaitedKeys.ts"
import * as ClusterClock from "./ClusterClock.ts"
import * as Deadlines from "./Deadlines.ts"
import * as Sweep from "./Sweep.ts"

const pauseMillis = { min: 1, max: 50 }
const awaitsEntry = new LeaderNotReady({ awaits: "noop", expiry: "sweep", isUnderWay: true })

type Keys = ReadonlyArray<Uint8Array>

const make = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const { proposalTimeoutMillis } = yield* NodeConfig
  const { counters } = yield* Telemetry
  const clock = yield* ClusterClock.make
  const deadlines = yield* Deadlines.make
  const awaited = yield* AwaitedKeys.make(clock, deadlines)
  const { nextPass, wake } = yield* Sweep.start(clock, deadlines)

  /** The clocks are polled only while they are read, so this does not read them without need. */
  const isOverdue = (expiresAt: number): boolean =>
    expiresAt !== Deadlines.never && expiresAt + Expiry.graceMillis <= clock.latestMillis()
  const mayBeOverdue = (): boolean =>
    deadlines.keysMax > 0 && (isOverdue(deadlines.first()) || deadlines.isDamaged())
  const overdueAmong = (keys: Keys): Keys => keys.filter((key) => isOverdue(deadlines.of(key)))
  const withoutTime = (expiry: "clocks" | "sweep"): LeaderNotReady => {
    const clocks = clock.disagreement()
    if (clocks !== undefined && counters.expiryFault !== "noAgreement") wake()
    return new LeaderNotReady({ awaits: "noop", expiry, ...(clocks !== undefined && { clocks }) })
  }
  const refusal = (): LeaderNotReady => {
    if (clock.agreedMillis() === undefined) return withoutTime("sweep")
    return engine.leaderlessMillis() === 0 ? awaitsEntry : awaitsSweep
  }
  const clear = Effect.fnUntraced(function* (keys: Keys) {
    let overdue = overdueAmong(keys)
    for (let attempt = 0; overdue.length > 0; attempt++) {
      if (clock.disagreement() !== undefined) return yield* refusal()
      if (attempt > 0) yield* Effect.sleep(Backoff.millis(attempt - 1, pauseMillis))
      yield* awaited.add(overdue)
      overdue = overdueAmong(overdue)
    }
  })
  return KeyExpiry.of({
    ownMillis: clock.ownMillis,
    stampMillis: () => clock.stampMillis() ?? withoutTime("clocks"),
    cutoffMillis: () => (mayBeOverdue() ? clock.latestMillis() - Expiry.graceMillis : undefined),
    refusalOf: (keys) => {
      const overdue = mayBeOverdue() ? overdueAmong(keys()) : undefined
      if (overdue === undefined || overdue.length === 0) return undefined
      awaited.add(overdue)
      return refusal()
    },
    clear: (keys) =>
      RunningClock.timeoutOrElse(clear(keys), {
        duration: proposalTimeoutMillis,
        orElse: () => Effect.fail(awaitsSweep)
      }),
    memberExpire: (keys) =>
      Effect.suspend(() => (engine.intake()._tag === "Open" ? awaited.add(keys) : Effect.void)),
    backlogUntil: Effect.fnUntraced(function* (untilMillis) {
      if (deadlines.keysMax === 0 || deadlines.first() === Deadlines.never) return undefined
      const dueMillis = Math.floor(Math.min(untilMillis ?? Deadlines.never, clock.latestMillis()))
      if (deadlines.first() > dueMillis) return undefined
      if (clock.agreedMillis() === undefined) return yield* refusal()
      yield* nextPass
      return deadlines.first() > dueMillis
        ? undefined
        : { dueMillis, expiredCount: counters.expiredKeys }
    }),
    run: Effect.raceFirst(
      Periodic.restarting("clock poll", clock.pollClocks),
      Periodic.restarting("key expiry", awaited.run)
    )
  })
})

export const layer: Layer.Layer<
  KeyExpiry,
  never,
  | AppliedState
  | Boot
  | Coordinator
  | DamageMark
  | FreeSpace
  | NodeConfig
  | RaftEngine
  | StateStore
  | Telemetry
> = Layer.effect(KeyExpiry, make)
