/**
 * Holds up a rewrite before it takes the disk space that clients need (SPEC §18).
 *
 * Every member applies the steps, so one low disk is enough.
 * Proof: `test/layers/cleanup/Rewriter.test.ts`, `test/layers/procedures/RoomCheck.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { RewriteStatus } from "../../domain/api/AdminApi.ts"
import type { NodeName } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import { Boot } from "../../services/admission/Boot.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"

/** The rewrite stops this far above `freeBytesMin`. It is less than a scrub's spare space. */
const marginBytes = 48 * Limits.mebibyte

type Names = ReadonlyArray<NodeName>

export interface RewriteSpace {
  /** Returns the figures of this node's disk, if that disk is low. */
  readonly own: () => RewriteStatus["spaceLow"]
  /** Whether this node's disk is low now, or another member's was at the last `check`. */
  readonly isLow: () => boolean
  /** On the leader of a running rewrite, asks the other members, and logs the start of a wait. */
  readonly check: Effect.Effect<void>
  readonly watchOthers: (lowMembers: Effect.Effect<Names>) => void
}

export const make: Effect.Effect<
  RewriteSpace,
  never,
  AppliedState | Boot | FreeSpace | NodeConfig | RaftEngine
> = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const space = yield* FreeSpace
  const { nodeName } = yield* Boot
  const freeBytesMin = (yield* NodeConfig).freeBytesMin + marginBytes
  let askOthers: Effect.Effect<Names> = Effect.succeed([])
  let lowOthers: Names = []
  let wasLow = false
  const own = () => {
    const freeBytes = space.freeBytes()
    return freeBytes < freeBytesMin ? { freeBytes, freeBytesMin } : undefined
  }
  const check = Effect.gen(function* () {
    const isRunning = applied.resealing?.endedIndex === 0 && engine.intake()._tag === "Open"
    lowOthers = isRunning ? yield* askOthers : []
    const names = isRunning && own() !== undefined ? [nodeName, ...lowOthers] : lowOthers
    if (names.length > 0 && !wasLow) {
      yield* Effect.logWarning(`the rewrite waits for free disk space on ${names.join(", ")}`)
    }
    wasLow = names.length > 0
  })
  return {
    own,
    check,
    isLow: () => lowOthers.length > 0 || own() !== undefined,
    watchOthers: (ask) => {
      askOthers = ask
    }
  }
})
