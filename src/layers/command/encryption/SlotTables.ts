/** Which KEKs open a cluster, for people and for programs (SPEC §18). */
import * as Data from "effect/Data"
import type { EncryptionStatus, SurveyedNode } from "../../../domain/api/AdminApi.ts"
import type { NodeName } from "../../../domain/Ids.ts"
import * as Output from "../Output.ts"

/** They are away, or behind. Nothing was removed. */
export class KekNotTakenIn extends Data.TaggedError("KekNotTakenIn")<{
  readonly nodes: ReadonlyArray<string>
}> {
  override get message() {
    return `the new KEK is in its slot, but ${this.nodes.join(", ")} may not have taken that in, so the old one stays; start these nodes, or remove them, and give the command again`
  }
}

export const jsonOf = (nodes: ReadonlyArray<SurveyedNode>) => {
  const kek = newestOf(nodes)
  return {
    slots: (kek?.slots ?? []).map((slot) => ({ ...slot, nodes: nodesOf(nodes, slot.name) })),
    waitsFor: waitsFor(nodes)
  }
}

export const textOf = (nodes: ReadonlyArray<SurveyedNode>): string => {
  const { slots, waitsFor } = jsonOf(nodes)
  if (slots.length === 0) return "the cluster has no data keys yet, and so nothing that a KEK opens"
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
  `${names.join(", ")} may still need a KEK from before: leave it there`

/** As the member has them that has applied most. */
const newestOf = (nodes: ReadonlyArray<SurveyedNode>) =>
  nodes
    .flatMap(({ status }) => (status?.kek === undefined ? [] : [status.kek]))
    .toSorted((a, b) => b.index - a.index)[0]

const nodesOf = (nodes: ReadonlyArray<SurveyedNode>, name: string) =>
  nodes.filter(({ status }) => status?.kek?.own === name).map(({ nodeName }) => nodeName)

/**
 * Who may still need what was there before that change; the newest that these nodes know, if none is given.
 */
export const waitsFor = (
  nodes: ReadonlyArray<SurveyedNode>,
  index: number = newestOf(nodes)?.index ?? 0
): ReadonlyArray<NodeName> =>
  nodes
    .filter(({ status }) => status === undefined || !isPast(status, index))
    .map(({ nodeName }) => nodeName)

/** A member that is behind knows of an earlier change, and is past that one. */
export const isPast = ({ kek }: EncryptionStatus, index: number): boolean =>
  kek !== undefined && kek.index >= index && kek.isPast
