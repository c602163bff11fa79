/**
 * Transfers the leadership to a member with free space when the leader's disk is too full (SPEC §8).
 *
 * `domain/replication/engine/SpaceHandOver` makes the decisions. The leader asks other members whether they
 * have space. A member that does not answer cannot stop this node or delay a write.
 * Proof: `test/layers/membership/SpaceHandOver.test.ts`, `test/e2e/FullDisk.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type { MemberId } from "../../domain/Ids.ts"
import * as Decision from "../../domain/replication/engine/SpaceHandOver.ts"
import { Telemetry } from "../../services/base/Telemetry.ts"
import { QuiescenceBarrier } from "../../services/encryption/QuiescenceBarrier.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { MemberConnection } from "../../services/server/MemberConnection.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import * as MonotonicClock from "../base/runtime/MonotonicClock.ts"
import * as Periodic from "../base/runtime/Periodic.ts"
import * as Survey from "../base/runtime/Survey.ts"

const pollMillis = 1_000

const make = Effect.gen(function* () {
  const barrier = yield* QuiescenceBarrier
  const engine = yield* RaftEngine
  const space = yield* FreeSpace
  const telemetry = yield* Telemetry
  const askForRoom = yield* makeAskForRoom
  let memory = Decision.initial

  /**
   * Returns whether the disk is too full for any write, or the log is deleted. During a cutover the result is
   * always false, because a leadership transfer would disturb the cutover.
   */
  const isLow = (): boolean => {
    if (barrier.state().isClosed) return false
    if (telemetry.counters.isLogDeleted || space.reserve(0) !== undefined) return true
    space.release(0)
    return false
  }
  const check = Effect.gen(function* () {
    const nowMillis = yield* MonotonicClock.nowMillis
    const decision = Decision.look(memory, { status: engine.status(), isLow: isLow(), nowMillis })
    memory = decision.memory
    if (decision.asked.length === 0) return
    const answers = yield* askForRoom(decision.asked)
    const to = Decision.chosen(memory, answers)
    if (to === undefined) return
    memory = Decision.begun(memory, nowMillis)
    yield* engine.transferLeadership(to)
    telemetry.report({ _tag: "HandedOverForSpace", to, freeBytes: space.freeBytes() })
  })
  // After a failure this node stays the leader and keeps rejecting writes. A later check tries again, once
  // `Decision.pauseMillis` has passed.
  const checkOrLog = Effect.catch(check, (cause) =>
    Effect.logDebug("no member took over the leadership", cause)
  )
  yield* Periodic.every("hand-over for space", pollMillis, checkOrLog)
})

const makeAskForRoom = Effect.gen(function* () {
  const connection = yield* MemberConnection
  const { capabilityTimeoutMillis } = yield* NodeConfig
  const ask = (member: MemberId) => connection.ask(member, (node) => node.MemberRoom())
  return (members: ReadonlyArray<MemberId>): Effect.Effect<ReadonlyArray<Decision.Answer>> =>
    Effect.map(Survey.run(members, ask, capabilityTimeoutMillis), (replies) =>
      replies.map(({ answer, member }) => ({
        member,
        canLead: Result.getOrUndefined(answer)?.canLead
      }))
    )
})

export const layer: Layer.Layer<
  never,
  never,
  FreeSpace | MemberConnection | NodeConfig | QuiescenceBarrier | RaftEngine | Telemetry
> = Layer.effectDiscard(make)
