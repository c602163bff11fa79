/**
 * Rotates an active data key automatically once the key reaches its usage limit or age limit. This task runs
 * on the leader, and also records when each data key was created (SPEC §6, §18).
 *
 * Each proposed rotation includes the id of the key to replace, and takes effect only while that key is
 * active. So if several rotations race, only the first takes effect. A failure to generate a key never stops
 * the node.
 * Proof: `test/layers/encryption/AutoRotation.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Term } from "../../domain/Ids.ts"
import * as Level from "../../domain/level/Level.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { Sidecar } from "../../services/engine/Sidecar.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import * as Periodic from "../runtime/Periodic.ts"
import * as DekRotation from "./DekRotation.ts"

const checkIntervalMillis = 60_000

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const sidecar = yield* Sidecar
  const coordinator = yield* Coordinator
  const clock = yield* Clock.Clock
  const { keyAgeMaxMillis, keySealsMax } = yield* NodeConfig
  const { rotateDek } = yield* DekRotation.make
  const dateKeys = (term: Term) => {
    const keyIds = sidecar
      .state()
      .keys.map(({ id }) => id)
      .filter((id) => applied.keyDates?.has(id) !== true)
    return applied.members.level < Level.datedKeys || keyIds.length === 0
      ? Effect.void
      : coordinator.dateKeys({ keyIds, createdMillis: clock.currentTimeMillisUnsafe() }, { term })
  }
  let hasWarned = false
  const check = Effect.gen(function* () {
    const intake = engine.intake()
    if (intake._tag === "Shut") return
    if (keyAgeMaxMillis > 0 && !hasWarned && applied.members.level < Level.datedKeys) {
      hasWarned = true
      yield* Effect.logWarning(
        `cannot rotate data keys by age: this feature requires level ${Level.datedKeys}, and the cluster is at level ${applied.members.level}. Run \`sealog upgrade finish\` once every node runs this release`
      )
    }
    yield* dateKeys(intake.term)
    for (const purpose of ["storage", "raft"] as const) {
      const replaces = sidecar.state().active[purpose]
      if (replaces === 0) continue
      const count = applied.seals?.[purpose] ?? 0
      const now = clock.currentTimeMillisUnsafe()
      const ageMillis = now - (applied.keyDates?.get(replaces) ?? now)
      const isOld = keyAgeMaxMillis > 0 && ageMillis >= keyAgeMaxMillis
      if (isOld || count >= keySealsMax) yield* rotateDek({ purpose, replaces })
    }
  })
  /** Only an entry or the age of a key can change the result of a check. */
  const checkAndRest = Effect.suspend(() => {
    const nextEntry = engine.appliedBeyond(applied.position.index)
    return keyAgeMaxMillis > 0 ? check : Effect.andThen(check, nextEntry)
  })
  // A failure is only logged, because the next check retries.
  const checkOrWarn = Effect.catch(checkAndRest, (cause) =>
    Effect.logWarning("automatic key rotation failed; retrying in a minute", cause)
  )
  yield* Periodic.every("key rotation", checkIntervalMillis, checkOrWarn)
})

export const layer = Layer.effectDiscard(make)
