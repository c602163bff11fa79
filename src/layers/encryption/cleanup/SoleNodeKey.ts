/**
 * Replaces the plaintext `NODE-KEY` of an encrypted node without peers, at its start and in its scrub. A
 * member does that by itself (`NodeKeyChange`).
 * Proof: `test/layers/node/NodeProcedures.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { ScrubNotDone } from "../../../domain/encryption/scrub/Errors.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import { ClusterScrub } from "../../../services/encryption/ClusterScrub.ts"
import { BeginsSealed } from "../../../services/node/BeginsSealed.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"

export const layer: Layer.Layer<
  ClusterScrub,
  never,
  AppliedState | ClusterScrub | NodeIdentity | Boot | Sidecar
> = Layer.effect(
  ClusterScrub,
  Effect.gen(function* () {
    const applied = yield* AppliedState
    const scrub = yield* ClusterScrub
    const sidecar = yield* Sidecar
    const { nodeName } = yield* Boot
    const { sealing } = yield* NodeIdentity
    const seal = Effect.suspend(() => {
      if (sealing === undefined || applied.members.level < Level.sealedNodeKeys) return Effect.void
      const { clusterId, keys, storageEnvelopeIndex } = sidecar.state()
      if (storageEnvelopeIndex === 0) return Effect.void
      return Effect.mapError(
        sealing.seal(clusterId, keys[0]!.wrapped),
        ({ message: detail }) => new ScrubNotDone({ nodeName, reason: "disk", detail })
      )
    })
    if ((yield* BeginsSealed) !== false && sealing?.isPlaintext?.() === true) {
      yield* Effect.catch(seal, ({ detail }) =>
        Effect.logWarning(`could not seal this node's key: ${detail}`)
      )
    }
    return ClusterScrub.of({
      ...scrub,
      member: (id, options) => Effect.tap(scrub.member(id, options), seal)
    })
  })
)
