/**
 * Lets a standby find out whether it could take over, and whether it should (SPEC §25).
 *
 * Proof: `test/layers/replication/postgres/Takeover.test.ts`, `test/e2e/DatabaseDeployments.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { type Incarnation, NodeName } from "../../../domain/Ids.ts"
import { ampleBytesOf } from "../../../domain/replication/engine/SpaceBudget.ts"
import { StandbyUnfit } from "../../../domain/replication/postgres/Errors.ts"
import * as Seat from "../../../domain/replication/postgres/Seat.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { LevelLimit } from "../../../services/membership/LevelLimit.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { FreeSpace } from "../../../services/storage/FreeSpace.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"

export type Needs =
  | AppliedState
  | DamageMark
  | FreeSpace
  | Keystore
  | NodeConfig
  | Sidecar
  | StateStore

/** Returns the effect that gives the holder's current notice. Its probe follows the log's KEKs. */
export function of(node: Context.Context<Needs>): Effect.Effect<Seat.Notice> {
  const keystore = Context.get(node, Keystore)
  let drawn: { readonly beside: Uint8Array; readonly notice: Seat.Notice } | undefined
  return Effect.gen(function* () {
    const { level } = Context.get(node, AppliedState).members
    const { clusterId, keys } = Context.get(node, Sidecar).state()
    const offer = offerOf(node)
    const fields = { level, ...(offer && { offer }) }
    const beside = keys[0]?.wrapped
    if (beside === undefined) return fields
    if (drawn?.beside !== beside) {
      const { key, wrapped } = yield* keystore.drawFileKey(clusterId, beside)
      const probe = { id: key.id, clusterId, wrapped: Buffer.from(wrapped).toString("base64") }
      drawn = { beside, notice: { probe } }
    }
    return { ...drawn.notice, ...fields }
  }).pipe(Effect.orElseSucceed(() => ({})))
}

/** A full holder asks for more room than it would have without its cache, so the seat stays away. */
function offerOf(node: Context.Context<Needs>): Seat.Offer | undefined {
  const { fileBytes = () => 0, freeBytes, isLow } = Context.get(node, FreeSpace)
  const ampleBytes = ampleBytesOf(Context.get(node, NodeConfig))
  const isDamaged =
    Context.get(node, DamageMark).current() !== undefined ||
    Seat.isStuck(Context.get(node, StateStore).writeWaitMillis?.())
  // `isLow` alone also holds during a burst of large requests.
  if (!isDamaged && !(isLow() && freeBytes() < ampleBytes)) return undefined
  return { isDamaged, freeBytesMin: Math.ceil(fileBytes() + ampleBytes) }
}

/** Fails if this process could not take over from the holder that gave the notice. */
export const requireFit: (
  notice: Seat.Notice,
  keystore: Keystore["Service"]
) => Effect.Effect<void, StandbyUnfit> = Effect.fnUntraced(function* (
  { level = 0, probe },
  keystore
) {
  const levelMax = yield* LevelLimit
  if (level > levelMax) return yield* new StandbyUnfit({ reason: "level", level, levelMax })
  if (probe === undefined) return
  const { clusterId, id } = probe
  // The rule for a member's proof also holds for a standby, which may have to read its KEK source again.
  const incarnation = "0".repeat(32) as Incarnation
  const subject = {
    nonce: new Uint8Array(),
    clusterId,
    nodeName: NodeName.make("standby"),
    incarnation
  }
  const wrapped = Buffer.from(probe.wrapped, "base64")
  const proofs = yield* keystore.prove(subject, [{ id, clusterId, wrapped, purpose: "storage" }])
  if (proofs.length > 0) return
  return yield* new StandbyUnfit({
    reason: keystore.hasKek ? "wrongKek" : "noKek",
    level,
    levelMax
  })
})
