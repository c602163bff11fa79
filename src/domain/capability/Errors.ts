/** The errors of the capability check, which tests whether every node can use encryption (SPEC §14). */
import * as Schema from "effect/Schema"
import { NodeName } from "../Ids.ts"
import { CapabilityReason, sentenceOf } from "./Reason.ts"

/** Some node cannot take part, or did not answer in time. Nothing was proposed. */
export class CapabilityCheckFailed extends Schema.TaggedError<CapabilityCheckFailed>()(
  "CapabilityCheckFailed",
  { nodes: Schema.Array(Schema.Struct({ nodeName: NodeName, reason: CapabilityReason })) }
) {
  override get message() {
    const details = this.nodes
      .map(({ nodeName, reason }) => `${nodeName}: ${sentenceOf(reason)}`)
      .join("; ")
    return `not every node can take part, nothing was proposed (${details}); mend these nodes and try again`
  }
}

/** These nodes did not prove that they have the KEK of a remaining slot. Nothing was proposed. */
export class SlotNeeded extends Schema.TaggedError<SlotNeeded>()("SlotNeeded", {
  nodes: Schema.Array(Schema.Struct({ nodeName: NodeName, reason: CapabilityReason }))
}) {
  override get message() {
    const details = this.nodes.map(({ nodeName, reason }) => {
      const problem =
        reason._tag === "KeyNotHeld"
          ? "its source of the KEK has one of a slot that is to go"
          : sentenceOf(reason)
      return `${nodeName}: ${problem}`
    })
    return `not every node could start again with the slots that would be left, so they stay (${details.join("; ")}); put a KEK that stays where these nodes take theirs from, and try again`
  }
}
