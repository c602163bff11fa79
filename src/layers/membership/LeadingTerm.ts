/**
 * Returns the current term if this node is the leader and accepts proposals. Otherwise fails with the reason.
 * An administrative operation reads this term first, and proposes only in that term (SPEC §12, §13).
 * Proof: `test/layers/encryption/keys/EncryptionAdminLeader.test.ts`,
 * `test/layers/membership/ClusterAdmin.test.ts`.
 */
import * as Effect from "effect/Effect"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"

/** Builds an effect that reads the leader's term from the engine each time the effect runs. */
export const make = Effect.map(RaftEngine, (engine) =>
  Effect.suspend(() => {
    const intake = engine.intake()
    return intake._tag === "Open" ? Effect.succeed(intake.term) : Effect.fail(intake.reason)
  })
)
