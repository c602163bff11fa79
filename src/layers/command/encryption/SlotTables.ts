/**
 * Formats the slots of a cluster as text and as JSON (SPEC §18).
 *
 * Proof: `test/layers/command/encryption/SlotTables.test.ts`.
 */
import type { SurveyedNode } from "../../../domain/server/api/AdminApi.ts"
import { newestOf, waitsFor } from "../../procedures/ChangeKek.ts"
import * as Output from "../Output.ts"

export const jsonOf = (nodes: ReadonlyArray<SurveyedNode>) => {
  const kek = newestOf(nodes)
  return {
    slots: (kek?.slots ?? []).map((slot) => ({ ...slot, nodes: nodesOf(nodes, slot.name) })),
    waitsFor: waitsFor(nodes)
  }
}

export const textOf = (nodes: ReadonlyArray<SurveyedNode>): string => {
  const { slots, waitsFor } = jsonOf(nodes)
  if (slots.length === 0)
    return "the cluster has no data keys yet, so it has no slots (a slot records one KEK)"
  const table = Output.columns([
    ["slot", "for", "last read by"],
    ...slots.map(({ kind, name, nodes }) => [
      name,
      kind === "node" ? "nodes" : "recovery",
      nodes.length === 0 ? "-" : nodes.join(", ")
    ])
  ])
  return waitsFor.length === 0 ? table : `${table}\n\n${stillNeeded(waitsFor)}`
}

export const stillNeeded = (names: ReadonlyArray<string>): string =>
  `${names.join(", ")} might still need an old KEK; do not delete it yet`

const nodesOf = (nodes: ReadonlyArray<SurveyedNode>, name: string) =>
  nodes.filter(({ status }) => status?.kek?.own === name).map(({ nodeName }) => nodeName)

type Names = ReadonlyArray<string>

/** The closing sentence of `slot add`. A member can start with the KEK only after it has applied the slot. */
export const additionText = (name: string, laggingMembers: Names): string =>
  laggingMembers.length === 0
    ? `nodes can now be started with the KEK in slot ${name}`
    : `the cluster has the KEK in slot ${name}`

/** The closing sentence of `slot remove`. */
export const removalText = (names: Names, removed: Names): string => {
  if (removed.length === 0) return "there is no such slot; it might have been removed already"
  const unknownNames = names.filter((name) => !removed.includes(name))
  const rest =
    unknownNames.length === 0 ? "" : `\nthere is no such slot: ${unknownNames.join(", ")}`
  return `removed: ${removed.join(", ")}; both data keys were rotated${rest}`
}

/** The closing sentence of `rotate-kek`. The data keys are rotated only when a slot is removed. */
export const replacementText = ({
  name,
  removed
}: {
  readonly name: string
  readonly removed: Names
}): string =>
  removed.length === 0
    ? `the cluster has the KEK in slot ${name}, and no previous KEK was left to remove`
    : `the KEK in slot ${name} has replaced the previous KEKs (${removed.join(", ")}), and both data keys were rotated`
