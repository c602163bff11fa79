/** Test-only bugs in the capability gate (SPEC §14). */
import * as Effect from "effect/Effect"
import * as CapabilityGateLive from "../../src/layers/encryption/keys/CapabilityGateLive.ts"
import { CapabilityGate } from "../../src/services/encryption/CapabilityGate.ts"
import { Keystore } from "../../src/services/encryption/Keystore.ts"
import { AppliedState } from "../../src/services/replication/AppliedState.ts"
import { seen, swap } from "../support/SwappedLayers.ts"
import type * as Planted from "./Planted.ts"
import * as PlantedPrograms from "./PlantedPrograms.ts"
import { swapped } from "./PlantedServices.ts"

/** The gate checks only voters and ignores learners. */
const learnersLeftOut = swapped(() => {
  const node: { applied?: AppliedState["Service"] } = {}
  const isVoter = (nodeName: string) => {
    const { byId, configuration } = node.applied!.members
    return configuration.voters.some((id) => byId.get(id)?.nodeName === nodeName)
  }
  return [
    seen(AppliedState, (applied) => {
      node.applied = applied
    }),
    swap(CapabilityGate, (gate) => ({
      ...gate,
      check: Effect.flatMap(gate.survey, (nodes) =>
        CapabilityGateLive.unlessAble(nodes.filter(({ nodeName }) => isVoter(nodeName)))
      )
    }))
  ]
})

export const all: Readonly<Record<string, Planted.Bug>> = {
  gateLeavesLearnersOut: {
    ...learnersLeftOut,
    program: PlantedPrograms.learnerHasWrongKek,
    seed: 35
  },
  /** A node that lacks a key invents its proof, and the proof is accepted. */
  gateTakesAnyProof: {
    ...swapped(() => [
      swap(Keystore, (keystore) => ({
        ...keystore,
        prove: (_, keys) =>
          Effect.succeed(keys.map(({ id }) => ({ keyId: id, proof: Buffer.alloc(32) }))),
        proven: (_, keys) => Effect.succeed(new Set(keys.map(({ id }) => id)))
      }))
    ]),
    seed: 107
  }
}
