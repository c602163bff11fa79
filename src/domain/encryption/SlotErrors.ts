/** The reasons for rejecting a change to the key slots of a cluster (SPEC §18). */
import * as Schema from "effect/Schema"
import * as KeySlot from "./KeySlot.ts"

const reasons = {
  keyTaken: "the same KEK is in that slot already; give another one, or leave it",
  lastSlot: "no node could start any more; add a slot for another KEK first",
  nameTaken: "it has another KEK; choose another name, or remove that slot first",
  tooMany: `a cluster has ${KeySlot.countMax} slots at most; remove one first`,
  unsupported: "the nodes have a keystore of their own, which has no slots",
  unusable: "that is no public key; take the one that `sealog encryption slot add` makes of a KEK"
} as const

/** The slot change was rejected. Nothing was proposed. */
export class SlotRefused extends Schema.TaggedError<SlotRefused>()("SlotRefused", {
  /** The name of the conflicting slot, or of the requested slot. */
  slotName: KeySlot.SlotName,
  reason: Schema.Literals(Object.keys(reasons) as ReadonlyArray<keyof typeof reasons>)
}) {
  override get message() {
    return `slot ${this.slotName}: ${reasons[this.reason]}`
  }
}
