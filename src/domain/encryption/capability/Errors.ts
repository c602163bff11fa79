/**
 * The errors of the capability check, which tests whether every node can use encryption (SPEC §14).
 *
 * Proof: `test/layers/encryption/keys/CapabilityGate.test.ts`,
 * `test/layers/encryption/keys/SlotChange.test.ts`.
 */
import * as Schema from "effect/Schema"
import { NodeName } from "../../Ids.ts"
import * as ReadableError from "../../ReadableError.ts"
import { CapabilityReason, sentenceOf } from "./Reason.ts"

/** A node failed the capability check, or did not answer in time. The change was not made. */
export class CapabilityCheckFailed extends ReadableError.WithSchema<CapabilityCheckFailed>()(
  "CapabilityCheckFailed",
  {
    nodes: Schema.Array(Schema.Struct({ nodeName: NodeName, reason: CapabilityReason })),
    /** If the level was to rise: the level at which it stopped, which can be higher than before. */
    level: Schema.optionalKey(Schema.Int)
  }
) {
  override get message() {
    const details = this.nodes
      .map(({ nodeName, reason }) => `${nodeName}: ${sentenceOf(reason)}`)
      .join("; ")
    const outcome =
      this.level === undefined ? "nothing was proposed" : `the cluster stays at level ${this.level}`
    return `${outcome}, because some nodes failed the capability check (${details}); fix these nodes and try again`
  }
}

/**
 * A KEK's slot cannot be removed, because some nodes did not prove that they have one of the other KEKs.
 * These nodes might still need the slot. Nothing was proposed.
 */
export class SlotNeeded extends ReadableError.WithSchema<SlotNeeded>()("SlotNeeded", {
  nodes: Schema.Array(Schema.Struct({ nodeName: NodeName, reason: CapabilityReason })),
  /** True if the nodes run, but did not complete the previous change of keys in time. */
  isKeyChangePending: Schema.optionalKey(Schema.Boolean)
}) {
  override get message() {
    if (this.isKeyChangePending === true) {
      const names = this.nodes.map(({ nodeName }) => nodeName).join(", ")
      return `no slot was removed, because the previous change of keys has not ended on ${names}. Check the logs and the disk space of these nodes and of the leader, then try again`
    }
    const details = this.nodes.map(({ nodeName, reason }) => {
      if (reason._tag === "KekMissing") return `${nodeName}: its KEK source failed; see its log`
      const problem =
        reason._tag === "KeyNotHeld"
          ? "it has none of the KEKs that you are keeping"
          : sentenceOf(reason)
      return `${nodeName}: ${problem}`
    })
    return `no slot was removed, because some nodes might then be unable to restart (${details.join("; ")}). Make sure that each of these nodes is running and has a KEK that you are keeping, for example in its KEK file. Then try again`
  }
}
